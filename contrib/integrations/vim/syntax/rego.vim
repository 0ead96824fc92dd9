" Vim syntax highlighting for Rego v0, v1 and v2. To install it, copy
" contrib/integrations/vim/* to ~/.vim.
if exists("b:current_syntax")
	finish
endif

syntax case match

" Keywords. After a dot they are ordinary names, as in input.package.
syntax match regoName "\.\h\w*"
syntax keyword regoStatement package import default as
syntax keyword regoConditional if else
syntax keyword regoKeyword every in some not with and or
" `syntax keyword` would parse this word as one of its own arguments.
syntax match regoKeyword "\<contains\>"
syntax keyword regoConstant null
syntax keyword regoBoolean true false
syntax keyword regoRoot input data

" Function calls. The names of built-in functions may contain dots.
syntax match regoCall "\<\h\w*\%(\.\h\w*\)*\ze("

syntax match regoOperator ":=\|[=!<>]=\|[-=<>+*/%&|]"
syntax match regoNumber "\<\d\+\%(\.\d\+\)\?\%([eE][-+]\?\d\+\)\?\>"

syntax match regoEscape contained "\\\%([\"\\/bfnrt{]\|u\x\{4}\)"
syntax region regoString start=+"+ skip=+\\.+ end=+"\|$+ contains=regoEscape
syntax region regoRaw start=+`+ end=+`+

" Template strings, $"text {expression}". The braces contain Rego code.
syntax region regoInterpolation contained matchgroup=regoBrace start=+{+ end=+}+
	\ contains=@regoExpression
syntax region regoTemplate matchgroup=regoString start=+\$"+ skip=+\\.+
	\ end=+"\|$+ contains=regoEscape,regoInterpolation
syntax region regoTemplate matchgroup=regoString start=+\$`+ end=+`+
	\ contains=regoInterpolation
syntax cluster regoExpression contains=regoName,regoKeyword,regoConstant,
	\regoBoolean,regoRoot,regoCall,regoOperator,regoNumber,regoString,
	\regoRaw,regoTemplate

syntax keyword regoTodo contained XXX
syntax match regoMetadataKey contained
	\ "\%(^\s*#\s*\)\@<=\%(scope\|title\|description\|related_resources\|authors\|organizations\|schemas\|entrypoint\|custom\|compile\|labels\)\ze:"
syntax match regoComment "#.*$"
	\ contains=regoTodo,regoMetadataKey,@Spell
syntax match regoMetadata "^\s*#\s*METADATA\s*$"

highlight default link regoStatement Statement
highlight default link regoConditional Conditional
highlight default link regoKeyword Keyword
highlight default link regoConstant Constant
highlight default link regoBoolean Boolean
highlight default link regoRoot Identifier
highlight default link regoCall Function
highlight default link regoOperator Operator
highlight default link regoNumber Number
highlight default link regoString String
highlight default link regoTemplate String
highlight default link regoRaw String
highlight default link regoEscape SpecialChar
highlight default link regoBrace Delimiter
highlight default link regoTodo Todo
highlight default link regoMetadata PreProc
highlight default link regoMetadataKey PreProc
highlight default link regoComment Comment

let b:current_syntax = "rego"
