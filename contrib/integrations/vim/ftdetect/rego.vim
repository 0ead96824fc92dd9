autocmd BufNewFile,BufRead *.rego setfiletype rego
