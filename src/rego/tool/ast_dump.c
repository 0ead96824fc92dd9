/* Prints a module's abstract syntax tree as text or JSON, for `regent parse`. */
#include "rego/tool/ast_dump.h"

#include "rego/syntax/ast_compare.h"
#include "rego/syntax/parse.h"
#include "rego/syntax/ast_dump.h"
#include "rego/tool/result_format.h"

enum err
tool_dump_ast(const struct rego_source *source, const struct tool_ast_options *options,
    struct buf *out, struct rego_errors *errors)
{
	const struct ast_dump_options show = { .locations = options->locations,
		.no_comments = options->no_comments };
	struct ast_module *module;
	struct buf json = { 0 };
	enum err e;

	e = parse_annotated(errors->arena, source->file, source->text, source->version, &module,
	    errors);
	if (e != OK)
		return e;
	ast_sort_module(errors->arena, module);
	if (options->json) {
		IGNORE_RESULT(ast_dump_json(module, &show, &json));
		if (options->compact) {
			buf_add_str(out, buf_str(&json));
		} else {
			report_indent(buf_str(&json), out);
			buf_add_byte(out, '\n');
		}
	} else {
		ast_dump_tree(module, &show, out);
	}
	buf_fini(&json);
	return OK;
}
