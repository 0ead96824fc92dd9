" Rego is laid out with tabs, as regent fmt writes it.
if exists("b:did_ftplugin")
	finish
endif
let b:did_ftplugin = 1

setlocal commentstring=#\ %s
setlocal comments=:#
setlocal noexpandtab shiftwidth=8 softtabstop=0
let b:undo_ftplugin = "setlocal commentstring< comments< expandtab<"
	\ . " shiftwidth< softtabstop<"

" :make checks the file, and the quickfix list goes to what is wrong.
if executable("regent")
	setlocal makeprg=regent\ check\ %:S
	setlocal errorformat=%f:%l:\ %m
	let b:undo_ftplugin .= " makeprg< errorformat<"
endif
