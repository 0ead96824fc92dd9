/* Prints a module's abstract syntax tree as JSON, for OPA's policy API. */
#include "rego/tool/ast_dump.h"

#include "rego/syntax/ast_compare.h"
#include "rego/syntax/parse.h"
#include "rego/syntax/ast_dump.h"

enum err
tool_dump_ast(const struct rego_source *source, struct buf *out, struct rego_errors *errors)
{
	const struct ast_dump_options show = { 0 };
	struct ast_module *module;
	enum err e;

	e = parse_annotated(errors->arena, source->file, source->text, source->version, &module,
	    errors);
	if (e != OK)
		return e;
	ast_sort_module(errors->arena, module);
	(void)ast_dump_json(module, &show, out);
	return OK;
}
