/* Driver that reports compile errors for differential testing against OPA.
 * Reads one request per line:
 *
 *     {"modules": [TEXT, ...], "version": 0 | 1 | 2, "strict": BOOL}
 *
 * Writes one line with the list of errors, each with code, file, row, col and
 * text. The modules are named 0.rego, 1.rego and so on.
 * tests/bench/groups/opa_errors.go is the counterpart for OPA, and
 * differ_compile_errors.py generates the requests and compares the results. */
#include "rego/rego.h"
#include "json_lines.h"

enum { LINE_MAX_BYTES = 16 << 20, MODULES_MAX = 64 };

static bool
flag(struct value request, const char *name)
{
	const struct value *v = value_object_get_c(request, name);

	return v != NULL && v->tag == VALUE_TRUE;
}

static void
add_string(const char *name, struct str text, struct buf *out)
{
	buf_printf(out, "\"%s\":", name);
	value_to_json(value_string(text), JSON_COMPACT, out);
}

static void
add_error(const struct rego_error *error, struct buf *out)
{
	struct buf text = { 0 };

	buf_add_c(&text, error->text);
	if (error->details != NULL)
		buf_printf(&text, "\n%s", error->details);
	if (error->line.p != NULL) {
		size_t tabs = 0;

		while (tabs < error->line.len && error->line.p[tabs] == '\t')
			tabs++;
		buf_add_byte(&text, '\n');
		buf_add(&text, error->line.p + tabs, error->line.len - tabs);
		buf_printf(&text, "\n%*s^", (int)(MAX(error->line_offset, tabs) - tabs), "");
	}
	buf_add_byte(out, '{');
	add_string("code", str_from_c(rego_code_text(error->code)), out);
	buf_add_byte(out, ',');
	add_string("file", str_from_c(error->loc.file == NULL ? "" : error->loc.file), out);
	buf_printf(out, ",\"row\":%u,\"col\":%u,", error->loc.row, error->loc.col);
	add_string("text", buf_str(&text), out);
	buf_add_byte(out, '}');
	buf_fini(&text);
}

static void
diagnose(struct arena *arena, struct value request, struct buf *out)
{
	const struct value *modules = value_object_get_c(request, "modules");
	const struct value *version = value_object_get_c(request, "version");
	struct rego_options options = { .strict = flag(request, "strict"), .print = true };
	struct rego_errors errors = { .arena = arena };
	struct rego_source sources[MODULES_MAX] = { 0 };
	struct rego_policy *policy = NULL;
	size_t n = 0;

	if (modules == NULL || modules->tag != VALUE_ARRAY || version == NULL ||
	    version->tag != VALUE_INT)
		return;
	for (; n < modules->len && n < MODULES_MAX; n++) {
		sources[n].file = arena_printf(arena, "%zu.rego", n);
		sources[n].text = value_str(modules->items[n]);
		sources[n].version = (enum rego_version)version->i;
	}
	if (rego_compile(sources, n, &options, &policy, &errors) == OK)
		rego_policy_unref(policy);
	buf_add_byte(out, '[');
	for (size_t i = 0; i < errors.list.n; i++) {
		if (i > 0)
			buf_add_byte(out, ',');
		add_error(&errors.list.items[i], out);
	}
	buf_add_c(out, "]\n");
}

int
main(void)
{
	return serve_json_lines(LINE_MAX_BYTES, diagnose);
}
