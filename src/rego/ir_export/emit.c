/* Emits the constants, operands and statements of OPA's IR as JSON. */
#include <stdarg.h>

#include "rego/syntax/visit.h"
#include "rego/ir_export/internal.h"

size_t
export_intern(struct exporter *x, struct export_string_table *texts,
    struct str text)
{
	uintptr_t entry = (uintptr_t)map_get(&texts->indexes, text);

	if (entry != 0)
		return entry - 1;
	text = str_from(arena_strndup(x->arena, text.p, text.len), text.len);
	avec_push(x->arena, &texts->list, text);
	(void)map_put(&texts->indexes, text, (void *)(uintptr_t)texts->list.n);
	return texts->list.n - 1;
}

void
export_stmt(struct exporter *x, const char *type, const char *fmt, ...)
{
	const struct ast_loc *loc = x->loc != NULL ? x->loc : &ast_no_location;
	size_t file = loc->file == NULL ?
	    0 :
	    export_intern(x, &x->files, str_from_c(loc->file));
	unsigned end = loc->col + (unsigned)loc->text.len;
	va_list ap;

	if (x->out->len > EXPORT_BYTES_MAX || arena_bytes(x->arena) > x->arena_max)
		export_fail(x, EXPORT_TOO_LARGE);
	if (x->failed)
		return;
	if (x->out->len > 0)
		buf_add_byte(x->out, ',');
	buf_printf(x->out, "{\"type\":\"%s\",\"stmt\":{", type);
	va_start(ap, fmt);
	buf_vprintf(x->out, fmt, ap);
	va_end(ap);
	buf_printf(x->out,
	    ",\"file\":%zu,\"col\":%u,\"row\":%u,\"end_col\":%u,"
	    "\"end_row\":%u}}",
	    file, loc->col, loc->row, end, loc->row);
}

const char *
export_local(struct exporter *x, uint32_t local)
{
	return arena_printf(x->arena, "{\"type\":\"local\",\"value\":%u}",
	    local);
}

uint32_t
export_value_to_local(struct exporter *x, struct value v)
{
	static const char *const add[] = {
		[VALUE_ARRAY] = "ArrayAppendStmt", [VALUE_SET] = "SetAddStmt"
	};
	uint32_t local = export_new_local(x);
	char scratch[VALUE_NUMBER_TEXT];

	if (v.tag == VALUE_NULL)
		export_stmt(x, "MakeNullStmt", "\"target\":%u", local);
	else if (v.tag == VALUE_INT)
		export_stmt(x, "MakeNumberIntStmt",
		    "\"value\":%lld,"
		    "\"target\":%u",
		    (long long)v.i, local);
	else if (v.tag == VALUE_NUM)
		export_stmt(x, "MakeNumberRefStmt",
		    "\"index\":%zu,"
		    "\"target\":%u",
		    export_intern(x, &x->strings,
			value_number_text(v, scratch)),
		    local);
	else if (v.tag == VALUE_ARRAY)
		export_stmt(x, "MakeArrayStmt",
		    "\"capacity\":%u,"
		    "\"target\":%u",
		    v.len, local);
	else if (value_is_collection(v))
		export_stmt(x,
		    v.tag == VALUE_SET ? "MakeSetStmt" : "MakeObjectStmt",
		    "\"target\":%u", local);
	else
		export_stmt(x, "AssignVarStmt", "\"source\":%s,\"target\":%u",
		    export_value(x, v), local);
	for (size_t i = 0; value_is_collection(v) && i < v.len; i++)
		if (v.tag == VALUE_OBJECT) {
			const char *key = export_value(x, v.pairs[i].key);

			export_stmt(x, "ObjectInsertStmt",
			    "\"key\":%s,"
			    "\"value\":%s,\"object\":%u",
			    key, export_value(x, v.pairs[i].val), local);
		} else {
			export_stmt(x, add[v.tag], "\"value\":%s,\"%s\":%u",
			    export_value(x, v.items[i]),
			    v.tag == VALUE_SET ? "set" : "array", local);
		}
	return local;
}

const char *
export_value(struct exporter *x, struct value v)
{
	if (v.tag == VALUE_STRING)
		return arena_printf(x->arena,
		    "{\"type\":\"string_index\","
		    "\"value\":%zu}",
		    export_intern(x, &x->strings, value_str(v)));
	if (value_is_bool(v))
		return v.tag == VALUE_TRUE ?
		    "{\"type\":\"bool\",\"value\":true}" :
		    "{\"type\":\"bool\",\"value\":false}";
	return export_local(x, export_value_to_local(x, v));
}

const char *
export_operand(struct exporter *x, ir_operand operand)
{
	return ir_is_constant(operand) ?
	    export_value(x, x->func->constants[~operand]) :
	    export_local(x, export_map_local(x, operand));
}

uint32_t
export_to_local(struct exporter *x, ir_operand operand)
{
	return ir_is_constant(operand) ?
	    export_value_to_local(x, x->func->constants[~operand]) :
	    export_map_local(x, operand);
}

void
export_fail(struct exporter *x, const char *reason)
{
	if (!x->failed)
		rego_error_add(x->errors, REGO_COMPILE,
		    x->loc != NULL || x->func == NULL ? x->loc : x->func->loc,
		    "cannot export plan: %s", reason);
	x->failed = true;
}

/* -- blocks ----------------------------------------------------------------- */

void
export_begin(struct exporter *x, struct export_capture *capture)
{
	*capture = (struct export_capture){ .parent = x->out };
	x->out = &capture->text;
}

const char *
export_end(struct exporter *x, struct export_capture *capture)
{
	const char *ret = arena_strdup(x->arena, buf_cstr(&capture->text));

	buf_fini(&capture->text);
	x->out = capture->parent;
	return ret;
}

void
export_block(struct exporter *x, const char *stmts)
{
	if (stmts[0] != '\0')
		export_stmt(x, "BlockStmt", "\"blocks\":[{\"stmts\":[%s]}]", stmts);
}

void
export_end_block(struct exporter *x, struct export_capture *capture)
{
	export_block(x, export_end(x, capture));
}

/* -- common statements -- */

void
export_reset(struct exporter *x, uint32_t local)
{
	export_stmt(x, "ResetLocalStmt", "\"target\":%u", local);
}

void
export_defined(struct exporter *x, uint32_t local)
{
	export_stmt(x, "IsDefinedStmt", "\"source\":%u", local);
}

void
export_undefined(struct exporter *x, uint32_t local)
{
	export_stmt(x, "IsUndefinedStmt", "\"source\":%u", local);
}

void
export_equal(struct exporter *x, const char *a, const char *b)
{
	export_stmt(x, "EqualStmt", "\"a\":%s,\"b\":%s", a, b);
}

void
export_assign(struct exporter *x, uint32_t from, uint32_t to)
{
	export_stmt(x, "AssignVarStmt", "\"source\":%s,\"target\":%u",
	    export_local(x, from), to);
}

void
export_copy(struct exporter *x, uint32_t from, uint32_t to)
{
	struct export_capture block;

	export_reset(x, to);
	export_begin(x, &block);
	export_defined(x, from);
	export_assign(x, from, to);
	export_end_block(x, &block);
}

void
export_dot(struct exporter *x, uint32_t source, const char *key, uint32_t target)
{
	export_stmt(x, "DotStmt", "\"source\":%s,\"key\":%s,\"target\":%u",
	    export_local(x, source), key, target);
}

void
export_append(struct exporter *x, const char *value, uint32_t array)
{
	export_stmt(x, "ArrayAppendStmt", "\"value\":%s,\"array\":%u", value, array);
}

void
export_insert(struct exporter *x, const char *key, uint32_t value,
    uint32_t object)
{
	export_stmt(x, "ObjectInsertStmt", "\"key\":%s,\"value\":%s,\"object\":%u",
	    key, export_local(x, value), object);
}

void
export_scan(struct exporter *x, uint32_t source, uint32_t key, uint32_t value,
    const char *stmts)
{
	export_stmt(x, "ScanStmt",
	    "\"source\":%u,\"key\":%u,\"value\":%u,\"block\":{\"stmts\":[%s]}",
	    source, key, value, stmts);
}
