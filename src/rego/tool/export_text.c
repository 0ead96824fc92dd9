/* Constants, operands and statements as JSON. */
#include <stdarg.h>

#include "rego/syntax/visit.h"
#include "rego/tool/export_inner.h"

size_t
export_number(struct exporter *x, struct export_text *texts, struct str text)
{
	uintptr_t place = (uintptr_t)map_get(&texts->places, text);

	if (place != 0)
		return place - 1;
	text = str_from(arena_strndup(x->arena, text.p, text.len), text.len);
	avec_push(x->arena, &texts->list, text);
	(void)map_put(&texts->places, text, (void *)(uintptr_t)texts->list.n);
	return texts->list.n - 1;
}

void
export_stmt(struct exporter *x, const char *type, const char *fmt, ...)
{
	const struct ast_loc *loc = x->loc != NULL ? x->loc : &ast_nowhere;
	size_t file = loc->file == NULL ?
	    0 :
	    export_number(x, &x->files, str_from_c(loc->file));
	unsigned end = loc->col + (unsigned)loc->text.len;
	va_list ap;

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

/* A local that has the value. */
static uint32_t
make(struct exporter *x, struct value v)
{
	static const char *const add[] = {
		[VALUE_ARRAY] = "ArrayAppendStmt", [VALUE_SET] = "SetAddStmt"
	};
	uint32_t local = export_new(x);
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
		    export_number(x, &x->strings,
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
		    export_number(x, &x->strings, value_str(v)));
	if (value_is_bool(v))
		return v.tag == VALUE_TRUE ?
		    "{\"type\":\"bool\",\"value\":true}" :
		    "{\"type\":\"bool\",\"value\":false}";
	return export_local(x, make(x, v));
}

const char *
export_operand(struct exporter *x, ir_operand operand)
{
	return ir_is_constant(operand) ?
	    export_value(x, x->func->constants[~operand]) :
	    export_local(x, export_own(x, operand));
}

uint32_t
export_place(struct exporter *x, ir_operand operand)
{
	return ir_is_constant(operand) ? make(x, x->func->constants[~operand]) :
					 export_own(x, operand);
}

void
export_refuse(struct exporter *x, const char *why)
{
	if (!x->failed)
		rego_error_add(x->errors, REGO_COMPILE,
		    x->loc != NULL ? x->loc : x->func->loc,
		    "a plan cannot say "
		    "%s",
		    why);
	x->failed = true;
}
