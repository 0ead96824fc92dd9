/* Fuzzes the Rego parser with modules, queries and terms. A printed module must
 * reparse to the same text, and every error must have a message and a valid
 * position. */
#include <assert.h>

#include "rego/rego.h"
#include "rego/syntax/parse.h"
#include "rego/syntax/print.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void
check_errors(const struct rego_errors *errors, enum err e)
{
	assert((errors->list.n == 0) == (e == OK));
	for (size_t i = 0; i < errors->list.n; i++) {
		assert(errors->list.items[i].code == REGO_PARSE || errors->limit_reached);
		assert(errors->list.items[i].text[0] != '\0');
		assert(errors->list.items[i].line_offset <= errors->list.items[i].line.len);
	}
}

/* Checks the print and parse round trip. Modules with imports are skipped,
 * because imports can enable keywords. The printed text need not parse, because
 * a word that starts a ref may be a keyword in some positions only. */
static void
check_round_trip(struct arena *arena, const struct ast_module *module)
{
	struct rego_errors errors = { .arena = arena };
	struct buf first = { 0 }, second = { 0 };
	struct ast_module *again;

	print_module(module, &first);
	if (module->n_imports == 0 && module->version == REGO_V1 &&
	    parse_module(arena, "again", buf_str(&first), REGO_V1, &again, &errors) == OK) {
		print_module(again, &second);
		assert(str_eq(buf_str(&first), buf_str(&second)));
	}
	buf_fini(&first);
	buf_fini(&second);
}

static void
check_module(struct arena *arena, struct str text, enum rego_version version)
{
	struct rego_errors errors = { .arena = arena };
	struct ast_module *module;
	struct buf out = { 0 };
	enum err e = parse_module(arena, "fuzz", text, version, &module, &errors);

	check_errors(&errors, e);
	if (e == OK)
		check_round_trip(arena, module);
	else
		rego_errors_format(&errors, &out);
	buf_fini(&out);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct str text = str_from((const char *)data, size);
	struct arena *arena = arena_new();
	struct rego_errors errors = { .arena = arena };
	struct ast_body body;
	struct value value;
	enum err e;

	check_module(arena, text, REGO_V1);
	check_module(arena, text, REGO_V0);
	e = parse_query(arena, "fuzz", text, REGO_V1, true, &body, &errors);
	check_errors(&errors, e);
	errors = (struct rego_errors){ .arena = arena };
	e = rego_parse_value(arena, text, &value, &errors);
	check_errors(&errors, e);
	arena_free(arena);
	return 0;
}
