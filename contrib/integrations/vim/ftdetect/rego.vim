" Vim file type detection for Rego.
autocmd BufNewFile,BufRead *.rego setfiletype rego
