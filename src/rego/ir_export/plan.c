/* Exports a plan in OPA's IR: one block per entrypoint, the functions reachable
 * from them, and the static tables. */
#include "rego/syntax/parse.h"
#include "rego/tool/capabilities.h"
#include "rego/ir_export/internal.h"

/* Removes the next part from a path such as "a/b" and stores it in `ret`.
 * Returns false at the end. */
static bool
next_part(struct str *path, struct str *ret)
{
	size_t len = 0;

	while (path->len > 0 && path->p[0] == '/')
		*path = str_from(path->p + 1, path->len - 1);
	while (len < path->len && path->p[len] != '/')
		len++;
	*ret = str_from(path->p, len);
	*path = str_from(path->p + len, path->len - len);
	return len > 0;
}

/* Returns the node of an entrypoint, or IR_NODE_NONE. If the path continues
 * below a rule, `*ret_rest` is the remainder. */
static int32_t
find_entry(const struct ir_program *program, struct str path, struct str *ret_rest)
{
	int32_t node = 0;
	struct str part;

	while (node >= 0 && program->nodes[node].func == NULL &&
	    next_part(&path, &part))
		node = ir_node_child(program, node, value_string(part));
	*ret_rest = path;
	return node;
}

/* Writes the {"name", "blocks"} object of an entrypoint. Its single result has
 * the document's value in the member `result`. */
static void
write_plan(struct exporter *x, const char *entry, struct buf *out)
{
	struct str rest, key;
	int32_t node = find_entry(x->program, str_from_c(entry), &rest);
	const struct ir_func *func = node < 0 ? NULL :
						x->program->nodes[node].func;
	struct buf text = { 0 };
	uint32_t value, result;

	if (node < 0 || (func != NULL && func->kind == IR_FUNCTION)) {
		rego_error_add(x->errors, REGO_OK, NULL, "entrypoint %s %s",
		    entry,
		    node < 0 ? "does not refer to a rule or policy "
			       "decision" :
			       "is a function");
		x->failed = true;
		return;
	}
	x->out = &text;
	x->loc = NULL;
	if (func != NULL)
		export_rule(x, func, value = export_new_local(x));
	else
		value = export_extent(x, node);
	while (next_part(&rest, &key))
		export_dot(x, value, export_value(x, value_string(key)), value);
	result = export_value_to_local(x, value_object_from(NULL, 0));
	export_insert(x, export_value(x, value_string_c("result")), value, result);
	export_stmt(x, "ResultSetAddStmt", "\"value\":%u", result);
	buf_add_c(out, "{\"name\":");
	value_to_json(value_string_c(entry), 0, out);
	buf_printf(out, ",\"blocks\":[{\"stmts\":[%s]}]}", buf_cstr(&text));
	buf_fini(&text);
}

/* Writes a function's path, such as ["g0","authz","allow"], without the closing
 * bracket. */
static void
write_path(const struct exporter *x, int32_t node, struct buf *out)
{
	if (node <= 0) {
		buf_printf(out, "[\"g%u\"", export_context_number(x->context));
		return;
	}
	write_path(x, x->program->nodes[node].parent, out);
	buf_add_byte(out, ',');
	value_to_json(x->program->nodes[node].key, 0, out);
}

static void
write_func(struct exporter *x, struct export_func callee, struct buf *out)
{
	const struct ir_func *func = callee.func;
	uint32_t n_values = export_n_values(callee.context), ret = 0;
	uint32_t *values = arena_array(x->arena, n_values, sizeof(*values));
	struct buf text = { 0 };

	for (uint32_t i = 0; i < n_values; i++)
		values[i] = export_new_local(x);
	x->func = func;
	x->loc = func->loc;
	x->context = callee.context;
	x->values = values;
	x->out = &text;
	export_body(x, &ret);
	buf_add_c(out, "{\"name\":");
	value_to_json(value_string_c(callee.name), 0, out);
	buf_add_c(out, ",\"params\":[0,1");
	for (uint32_t i = 0; i < func->n_args; i++)
		buf_printf(out, ",%u", x->first + i);
	for (uint32_t i = 0; i < n_values; i++)
		buf_printf(out, ",%u", values[i]);
	buf_printf(out,
	    "],\"return\":%u,\"blocks\":[{\"stmts\":[%s]},"
	    "{\"stmts\":[",
	    ret, buf_cstr(&text));
	buf_clear(&text);
	export_stmt(x, "ReturnLocalStmt", "\"source\":%u", ret);
	buf_printf(out, "%s]}],\"path\":", buf_cstr(&text));
	write_path(x, func->node, out);
	buf_add_c(out, "]}");
	buf_fini(&text);
}

static void
write_texts(const struct export_string_table *texts, const char *name,
    struct buf *out)
{
	buf_printf(out, "\"%s\":[", name);
	for (size_t i = 0; i < texts->list.n; i++) {
		buf_add_c(out, i > 0 ? ",{\"value\":" : "{\"value\":");
		value_to_json(value_string(texts->list.items[i]), 0, out);
		buf_add_byte(out, '}');
	}
	buf_add_byte(out, ']');
}

static void
write_static(struct exporter *x, struct buf *out)
{
	buf_add_c(out, "{\"static\":{");
	write_texts(&x->strings, "strings", out);
	buf_add_c(out, ",\"builtin_funcs\":[");
	for (size_t i = 0; i < x->builtins.n; i++) {
		const struct builtin *builtin = x->builtins.items[i];

		buf_printf(out,
		    "%s{\"name\":\"%s\",\"decl\":", i > 0 ? "," : "",
		    builtin->name);
		value_to_json(tool_builtin_decl(x->arena, builtin), 0, out);
		buf_add_byte(out, '}');
	}
	buf_add_c(out, "],");
	write_texts(&x->files, "files", out);
	buf_add_byte(out, '}');
}

static void
export_all(struct exporter *x, const char *const *entries, size_t n,
    struct buf *out)
{
	struct buf plans = { 0 }, funcs = { 0 };

	for (size_t i = 0; i < n && !x->failed; i++) {
		buf_add_c(&plans, i > 0 ? "," : "");
		write_plan(x, entries[i], &plans);
	}
	/* Exporting a function may queue further functions. */
	for (size_t i = 0; i < x->funcs.n && !x->failed; i++) {
		buf_add_c(&funcs, i > 0 ? "," : "");
		write_func(x, x->funcs.items[i], &funcs);
		if (funcs.len > EXPORT_BYTES_MAX)
			export_fail(x, EXPORT_TOO_LARGE);
	}
	if (!x->failed) {
		write_static(x, out);
		buf_printf(out, ",\"plans\":{\"plans\":[%s]},",
		    buf_cstr(&plans));
		buf_printf(out, "\"funcs\":{\"funcs\":[%s]}}",
		    buf_cstr(&funcs));
	}
	buf_fini(&plans);
	buf_fini(&funcs);
}

enum err
tool_export_plan(const struct rego_source *sources, size_t n,
    const struct rego_options *options, const char *const *entries,
    size_t n_entries, struct buf *out, struct rego_errors *errors)
{
	struct arena *arena = errors->arena;
	struct ast_module **modules = arena_array(arena, n, sizeof(*modules));
	struct exporter x = { .arena = arena, .errors = errors,
		.n_locals = EXPORT_FIRST };
	struct compiled *compiled;
	struct plan plan;
	enum err e = OK;

	for (size_t i = 0; i < n && e == OK; i++)
		e = parse_annotated(arena, sources[i].file, sources[i].text,
		    sources[i].version, &modules[i], errors);
	if (e == OK)
		e = compile_modules(arena, modules, n, options, &compiled,
		    errors);
	if (e == OK)
		e = plan_init(&plan, compiled, errors);
	if (e != OK)
		return e;
	x.program = &plan.program;
	x.arena_max = arena_bytes(arena) + EXPORT_MEMORY_MAX;
	export_all(&x, entries, n_entries, out);
	map_fini(&x.strings.indexes);
	map_fini(&x.files.indexes);
	map_fini(&x.names.indexes);
	return x.failed ? ERR_SYNTAX : OK;
}
