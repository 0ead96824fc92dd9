" Vim file type plugin for Rego. It indents with tabs, as `regent fmt` does.
if exists("b:did_ftplugin")
	finish
endif
let b:did_ftplugin = 1

setlocal commentstring=#\ %s
setlocal comments=:#
setlocal noexpandtab shiftwidth=8 softtabstop=0
let b:undo_ftplugin = "setlocal commentstring< comments< expandtab<"
	\ . " shiftwidth< softtabstop<"

" :make runs `regent check` and fills the quickfix list with the errors.
if executable("regent")
	setlocal makeprg=regent\ check\ %:S
	setlocal errorformat=%f:%l:\ %m
	let b:undo_ftplugin .= " makeprg< errorformat<"
endif
