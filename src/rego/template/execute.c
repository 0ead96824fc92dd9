/* strings.render_template: a tree-walking interpreter for Go templates. Numbers
 * in the data act as strings, like Go's json.Number; only literals in the
 * template are numeric. */
#include <stdarg.h>

#include "rego/builtin/sprintf.h"
#include "rego/template/internal.h"

/* A template value. Undefined means "no value". */
struct variable {
	struct str name;
	struct value v;
	bool number; /* numeric to the template */
};

struct runner {
	struct builtin_ctx *ctx;
	const struct template *template;
	struct sink *out;
	unsigned depth;
	VEC(struct variable) variables;
	enum builtin_status status;
};

/* The control flow after a list of actions. */
enum flow { FLOW_NEXT, FLOW_BREAK, FLOW_CONTINUE, FLOW_FAILED };

static PRINTF_LIKE(2, 3) bool fail(struct runner *r, const char *fmt, ...)
{
	char text[DIAG_TEXT_MAX / 2];
	va_list ap;

	va_start(ap, fmt);
	(void)vsnprintf(text, sizeof(text), fmt, ap);
	va_end(ap);
	r->status = builtin_fail(r->ctx, "template: template: executing \"template\": %s", text);
	return false;
}

static bool
charge_step(struct runner *r)
{
	if (r->out->full)
		r->status = builtin_memory_exceeded(r->ctx);
	else if (!builtin_charge_steps(r->ctx, TEMPLATE_WORK))
		r->status = BUILTIN_HALT;
	return r->status == BUILTIN_OK;
}

/* -- values ---------------------------------------------------------------- */

static struct variable
from_data(struct value v)
{
	/* Templates treat null as no value. */
	return (struct variable){ .v = v.tag == VALUE_NULL ? VALUE_UNDEF : v };
}

static struct variable
number(struct value v)
{
	return (struct variable){ .v = v, .number = true };
}

static struct variable
from_bool(bool b)
{
	return (struct variable){ .v = value_bool(b) };
}

/* Returns true for a string or a number from the data. */
static bool
is_string(const struct variable *x)
{
	return x->v.tag == VALUE_STRING || (value_is_number(x->v) && !x->number);
}

static bool
is_true(const struct variable *x)
{
	if (x->number)
		return value_cmp(x->v, value_int(0)) != 0;
	if (value_is_number(x->v))
		return true;
	return x->v.tag == VALUE_TRUE || (x->v.tag >= VALUE_STRING && x->v.len > 0);
}

static void print_value(struct sink *out, struct value v, bool inner);

static void
print_collection(struct sink *out, struct value v)
{
	size_t i;

	sink_c(out, v.tag == VALUE_OBJECT ? "map[" : "[");
	for (i = 0; i < v.len && !out->full; i++) {
		sink_c(out, i == 0 ? "" : " ");
		if (v.tag == VALUE_OBJECT) {
			print_value(out, v.pairs[i].key, true);
			sink_byte(out, ':');
		}
		print_value(out, v.tag == VALUE_OBJECT ? v.pairs[i].val : v.items[i], true);
	}
	sink_byte(out, ']');
}

/* Prints a value like Go's %v. */
static void
print_value(struct sink *out, struct value v, bool inner)
{
	char scratch[VALUE_NUMBER_TEXT];

	switch (v.tag) {
	case VALUE_UNDEFINED:
	case VALUE_NULL:
		sink_c(out, inner ? "<nil>" : "<no value>");
		break;
	case VALUE_FALSE:
		sink_c(out, "false");
		break;
	case VALUE_TRUE:
		sink_c(out, "true");
		break;
	case VALUE_INT:
	case VALUE_NUM:
		sink_str(out, value_number_text(v, scratch));
		break;
	case VALUE_STRING:
		sink_str(out, value_str(v));
		break;
	default:
		print_collection(out, v);
		break;
	}
}

static bool
end_text(struct runner *r, struct sink *sink, struct variable *ret)
{
	struct value v;

	r->status = sink_end(sink, &v);
	if (r->status == BUILTIN_OK)
		*ret = from_data(v);
	return r->status == BUILTIN_OK;
}

/* -- functions ------------------------------------------------------------- */

/* Returns a value's comparison class. Go compares only values of one class. */
static int
comparison_class(const struct variable *x)
{
	if (is_string(x))
		return 1;
	if (value_is_bool(x->v))
		return 2;
	if (x->number)
		return value_is_integral(x->v) ? 3 : 4;
	return 0;
}

static int
compare(const struct variable *a, const struct variable *b)
{
	char scratch_a[VALUE_NUMBER_TEXT], scratch_b[VALUE_NUMBER_TEXT];

	if (comparison_class(a) != 1)
		return value_cmp(a->v, b->v);
	return str_cmp(a->v.tag == VALUE_STRING ? value_str(a->v) :
						  value_number_text(a->v, scratch_a),
	    b->v.tag == VALUE_STRING ? value_str(b->v) : value_number_text(b->v, scratch_b));
}

static bool
equals(struct runner *r, const struct variable *a, const struct variable *b, bool *ret)
{
	if (!value_defined(a->v) || !value_defined(b->v)) {
		*ret = !value_defined(a->v) && !value_defined(b->v);
		return true;
	}
	if (comparison_class(a) == 0 || comparison_class(a) != comparison_class(b))
		return fail(r, "error calling eq: incompatible types for comparison");
	*ret = compare(a, b) == 0;
	return true;
}

static bool
call_comparison(struct runner *r, struct str name, const struct variable *args, size_t n,
    struct variable *ret)
{
	bool equal = false, eq = str_eq_c(name, "eq"), ne = str_eq_c(name, "ne");
	size_t i;
	int cmp;

	if (n < 2 || (!eq && n > 2))
		return fail(r, "wrong number of args for " STR_FMT, STR_ARG(name));
	if (eq || ne) {
		for (i = 1; i < n && !equal; i++)
			if (!equals(r, &args[0], &args[i], &equal))
				return false;
		*ret = from_bool(equal != ne);
		return true;
	}
	if (comparison_class(&args[0]) != comparison_class(&args[1]) ||
	    comparison_class(&args[0]) == 0 || comparison_class(&args[0]) == 2)
		return fail(r, "error calling " STR_FMT ": incompatible types for comparison",
		    STR_ARG(name));
	cmp = compare(&args[0], &args[1]);
	*ret = from_bool(name.p[0] == 'l' ? cmp < 0 + (name.p[1] == 'e') :
					    cmp > 0 - (name.p[1] == 'e'));
	return true;
}

static bool
call_len(struct runner *r, const struct variable *args, size_t n, struct variable *ret)
{
	char scratch[VALUE_NUMBER_TEXT];

	if (n != 1)
		return fail(r, "wrong number of args for len");
	if (args[0].v.tag >= VALUE_STRING)
		*ret = number(value_int(args[0].v.len));
	else if (is_string(&args[0]))
		*ret = number(value_int((int64_t)value_number_text(args[0].v, scratch).len));
	else
		return fail(r, "error calling len: len of that type");
	return true;
}

static bool
to_index(struct runner *r, const struct variable *x, size_t len, size_t *ret)
{
	if (!x->number || x->v.tag != VALUE_INT)
		return fail(r, "cannot index slice/array with that type");
	if (x->v.i < 0 || (uint64_t)x->v.i >= len)
		return fail(r, "index out of range: %lld", (long long)x->v.i);
	*ret = (size_t)x->v.i;
	return true;
}

static bool
call_index(struct runner *r, const struct variable *args, size_t n, struct variable *ret)
{
	struct variable at;
	const struct value *found;
	size_t i, k;

	if (n == 0)
		return fail(r, "wrong number of args for index");
	at = args[0];
	for (i = 1; i < n; i++) {
		if (at.v.tag == VALUE_OBJECT && is_string(&args[i])) {
			found = value_object_get(at.v, args[i].v);
			at = found == NULL ? from_data(VALUE_NIL) : from_data(*found);
		} else if (at.v.tag == VALUE_ARRAY) {
			if (!to_index(r, &args[i], at.v.len, &k))
				return false;
			at = from_data(at.v.items[k]);
		} else if (at.v.tag == VALUE_STRING) {
			if (!to_index(r, &args[i], at.v.len, &k))
				return false;
			at = number(value_int((unsigned char)at.v.text[k]));
		} else {
			return fail(r, "error calling index: can't index item");
		}
	}
	*ret = at;
	return true;
}

static bool
call_slice(struct runner *r, const struct variable *args, size_t n, struct variable *ret)
{
	struct value v;
	size_t from = 0, to;

	if (n == 0 || n > 3)
		return fail(r, "wrong number of args for slice");
	v = args[0].v;
	if (v.tag != VALUE_STRING && v.tag != VALUE_ARRAY)
		return fail(r, "error calling slice: can't slice item");
	to = v.len;
	if ((n > 1 && !to_index(r, &args[1], (size_t)v.len + 1, &from)) ||
	    (n > 2 && !to_index(r, &args[2], (size_t)v.len + 1, &to)))
		return false;
	if (from > to)
		return fail(r, "invalid slice index: %zu > %zu", from, to);
	*ret = from_data(v.tag == VALUE_ARRAY ? value_array(v.items + from, to - from) :
						value_string(str_from(v.text + from, to - from)));
	return true;
}

/* Implements print, which adds a space between two non-strings, and println,
 * which always adds one. */
static bool
call_print(struct runner *r, bool line, const struct variable *args, size_t n, struct variable *ret)
{
	struct sink sink;
	size_t i;

	sink_init(&sink, r->ctx);
	for (i = 0; i < n; i++) {
		if (i > 0 && (line || (!is_string(&args[i - 1]) && !is_string(&args[i]))))
			sink_byte(&sink, ' ');
		print_value(&sink, args[i].v, true);
	}
	sink_c(&sink, line ? "\n" : "");
	return end_text(r, &sink, ret);
}

static bool
call_printf(struct runner *r, const struct variable *args, size_t n, struct variable *ret)
{
	struct format_arg *operands;
	struct value v;

	if (n == 0 || args[0].v.tag != VALUE_STRING)
		return fail(r, "wrong type for value; expected string");
	if (!arena_room(r->ctx->arena, n * sizeof(*operands)) || !builtin_charge_steps(r->ctx, n)) {
		r->status = BUILTIN_HALT;
		return false;
	}
	operands = arena_array(r->ctx->arena, n, sizeof(*operands));
	for (size_t i = 1; i < n; i++)
		operands[i - 1] = args[i].number ?
		    format_arg_from_value(r->ctx, args[i].v) :
		    (struct format_arg){ .kind = FORMAT_JSON, .v = args[i].v };
	r->status = format_text(r->ctx, value_str(args[0].v), operands, n - 1, &v);
	*ret = from_data(v);
	return r->status == BUILTIN_OK;
}

/* Returns the HTML or JavaScript escape of a byte, or NULL if it needs none. */
static const char *
escape_byte(char c, bool html, char scratch[8])
{
	static const char special[] = "\"'&<>";
	static const char *const entities[] = { "&#34;", "&#39;", "&amp;", "&lt;", "&gt;" };
	const char *at = c == '\0' ? NULL : strchr(special, c);

	if (html)
		return c == '\0' ? "\xef\xbf\xbd" : at == NULL ? NULL : entities[at - special];
	if (c == '\\' || c == '\'' || c == '"') {
		(void)snprintf(scratch, 8, "\\%c", c);
		return scratch;
	}
	if (at == NULL && c != '=' && (unsigned char)c >= ' ')
		return NULL;
	(void)snprintf(scratch, 8, "\\u%04X", (unsigned)c);
	return scratch;
}

static bool
call_escape(struct runner *r, struct str name, const struct variable *args, size_t n,
    struct variable *ret)
{
	struct variable text, *shown;
	struct value encoded;
	struct sink sink;
	char scratch[8];
	const char *escape;
	size_t i;

	if (!arena_room(r->ctx->arena, n * sizeof(*shown))) {
		r->status = builtin_memory_exceeded(r->ctx);
		return false;
	}
	shown = arena_array(r->ctx->arena, n, sizeof(*shown));
	for (i = 0; i < n; i++)
		shown[i] = value_defined(args[i].v) ? args[i] :
						      from_data(value_string_c("<no value>"));
	if (!call_print(r, false, shown, n, &text))
		return false;
	if (name.p[0] == 'u') {
		r->status = builtin_urlquery_encode(r->ctx, &text.v, &encoded);
		*ret = from_data(encoded);
		return r->status == BUILTIN_OK;
	}
	sink_init(&sink, r->ctx);
	for (i = 0; i < text.v.len; i++) {
		escape = escape_byte(text.v.text[i], name.p[0] == 'h', scratch);
		if (escape != NULL)
			sink_c(&sink, escape);
		else
			sink_byte(&sink, text.v.text[i]);
	}
	return end_text(r, &sink, ret);
}

static bool
call(struct runner *r, struct str name, const struct variable *args, size_t n, struct variable *ret)
{
	if (str_eq_c(name, "len"))
		return call_len(r, args, n, ret);
	if (str_eq_c(name, "index"))
		return call_index(r, args, n, ret);
	if (str_eq_c(name, "slice"))
		return call_slice(r, args, n, ret);
	if (str_eq_c(name, "printf"))
		return call_printf(r, args, n, ret);
	if (str_eq_c(name, "print") || str_eq_c(name, "println"))
		return call_print(r, name.len > 5, args, n, ret);
	if (str_eq_c(name, "not")) {
		if (n != 1)
			return fail(r, "wrong number of args for not");
		*ret = from_bool(!is_true(&args[0]));
		return true;
	}
	if (name.len == 2 && name.p[0] != 'j')
		return call_comparison(r, name, args, n, ret);
	return call_escape(r, name, args, n, ret);
}

/* -- operands -------------------------------------------------------------- */

static bool evaluate(struct runner *r, const struct pipe *pipe, struct variable dot,
    struct variable *ret);

static bool
get_fields(struct runner *r, const struct operand *o, struct variable *v)
{
	const struct value *found;
	size_t i;

	for (i = 0; i < o->fields.n; i++) {
		struct str name = o->fields.items[i];

		if (!value_defined(v->v))
			return true;
		if (v->v.tag != VALUE_OBJECT)
			return fail(r, "can't evaluate field " STR_FMT " in type %s", STR_ARG(name),
			    value_type_name(v->v));
		found = value_object_get(v->v, value_string(name));
		if (found != NULL && found->tag == VALUE_NULL && i + 1 < o->fields.n)
			return fail(r, "nil data; no entry for key \"" STR_FMT "\"",
			    STR_ARG(o->fields.items[i + 1]));
		*v = from_data(found == NULL ? VALUE_UNDEF : *found);
	}
	return true;
}

static struct variable *
find_variable(struct runner *r, struct str name)
{
	size_t i = r->variables.n;

	while (i-- > 0)
		if (str_eq(r->variables.items[i].name, name))
			return &r->variables.items[i];
	return NULL;
}

static bool
get_operand(struct runner *r, const struct operand *o, struct variable dot, struct variable *ret)
{
	const struct variable *variable;

	*ret = dot;
	switch (o->kind) {
	case OPERAND_DOT:
		break;
	case OPERAND_VARIABLE:
		variable = find_variable(r, o->name);
		if (variable == NULL)
			return fail(r, "undefined variable \"$" STR_FMT "\"", STR_ARG(o->name));
		*ret = *variable;
		break;
	case OPERAND_LITERAL:
		*ret = value_is_number(o->literal) ? number(o->literal) : from_data(o->literal);
		break;
	case OPERAND_NIL:
		*ret = from_data(VALUE_UNDEF);
		break;
	case OPERAND_PIPE:
		if (!evaluate(r, o->pipe, dot, ret))
			return false;
		break;
	case OPERAND_FUNCTION:
		return call(r, o->name, NULL, 0, ret);
	}
	return get_fields(r, o, ret);
}

/* Implements `and` and `or` with short-circuit evaluation. */
static bool
call_lazily(struct runner *r, const struct command *command, struct variable dot,
    const struct variable *last, struct variable *ret)
{
	bool all = str_eq_c(command->operands.items[0].name, "and");
	size_t i, n = command->operands.n;

	if (n == 1 && last == NULL)
		return fail(r, "wrong number of args for %s", all ? "and" : "or");
	for (i = 1; i < n; i++) {
		if (!get_operand(r, &command->operands.items[i], dot, ret))
			return false;
		if (is_true(ret) != all)
			return true;
	}
	if (last != NULL)
		*ret = *last;
	return true;
}

/* Runs a command. `last` is the previous command's result in the pipeline, or NULL. */
static bool
run_command(struct runner *r, const struct command *command, struct variable dot,
    const struct variable *last, struct variable *ret)
{
	const struct operand *first = &command->operands.items[0];
	size_t n = command->operands.n, i, n_args = n - 1 + (last != NULL);
	struct variable *args;

	if (first->kind != OPERAND_FUNCTION) {
		if (last != NULL)
			return fail(r, "can't give argument to non-function");
		if (first->kind == OPERAND_NIL)
			return fail(r, "nil is not a command");
		return get_operand(r, first, dot, ret);
	}
	if (str_eq_c(first->name, "and") || str_eq_c(first->name, "or"))
		return call_lazily(r, command, dot, last, ret);
	if (!arena_room(r->ctx->arena, n_args * sizeof(*args))) {
		r->status = builtin_memory_exceeded(r->ctx);
		return false;
	}
	args = arena_array(r->ctx->arena, n_args + 1, sizeof(*args));
	for (i = 1; i < n; i++)
		if (!get_operand(r, &command->operands.items[i], dot, &args[i - 1]))
			return false;
	if (last != NULL)
		args[n - 1] = *last;
	return call(r, first->name, args, n_args, ret);
}

static void
set_variable(struct runner *r, struct str name, struct variable v)
{
	v.name = name;
	avec_push(r->ctx->arena, &r->variables, v);
}

static bool
evaluate(struct runner *r, const struct pipe *pipe, struct variable dot, struct variable *ret)
{
	struct variable v = { 0 }, last, *target;
	size_t i;

	if (!charge_step(r))
		return false;
	for (i = 0; i < pipe->commands.n; i++) {
		last = v;
		if (!run_command(r, &pipe->commands.items[i], dot, i == 0 ? NULL : &last, &v))
			return false;
	}
	for (i = 0; i < pipe->n_variables; i++) {
		target = pipe->assigns ? find_variable(r, pipe->variables[i]) : NULL;
		if (pipe->assigns && target == NULL)
			return fail(r, "undefined variable: $" STR_FMT,
			    STR_ARG(pipe->variables[i]));
		if (target == NULL) {
			set_variable(r, pipe->variables[i], v);
		} else {
			target->v = v.v;
			target->number = v.number;
		}
	}
	v.name = (struct str){ 0 };
	*ret = v;
	return true;
}

/* -- actions --------------------------------------------------------------- */

static enum flow run_list(struct runner *r, const struct action_list *list, struct variable dot);

/* Runs one iteration of a range with fresh variables. */
static enum flow
run_iteration(struct runner *r, const struct action *a, struct variable key, struct variable item)
{
	size_t mark = r->variables.n;
	unsigned n = a->pipe->n_variables;
	enum flow flow;

	if (!charge_step(r)) /* The body may be empty. */
		return FLOW_FAILED;
	if (n == 1)
		set_variable(r, a->pipe->variables[0], item);
	if (n == 2) {
		set_variable(r, a->pipe->variables[0], key);
		set_variable(r, a->pipe->variables[1], item);
	}
	flow = run_list(r, &a->body, item);
	r->variables.n = mark;
	return flow;
}

static enum flow
run_range(struct runner *r, const struct action *a, struct variable over, struct variable dot)
{
	bool count = over.number && over.v.tag == VALUE_INT;
	enum flow flow = FLOW_NEXT;
	struct variable key, item;
	int64_t i, n;

	if (value_defined(over.v) && !count && over.v.tag != VALUE_ARRAY &&
	    over.v.tag != VALUE_OBJECT) {
		(void)fail(r, "range can't iterate over that type");
		return FLOW_FAILED;
	}
	n = count ? over.v.i : value_defined(over.v) ? over.v.len : 0;
	for (i = 0; i < n && flow != FLOW_BREAK; i++) {
		key = number(value_int(i));
		item = key;
		if (over.v.tag == VALUE_ARRAY)
			item = from_data(over.v.items[i]);
		if (over.v.tag == VALUE_OBJECT) {
			key = from_data(over.v.pairs[i].key);
			item = from_data(over.v.pairs[i].val);
		}
		flow = run_iteration(r, a, key, item);
		if (flow == FLOW_FAILED)
			return flow;
	}
	return n > 0 ? FLOW_NEXT : run_list(r, &a->otherwise, dot);
}

static enum flow
run_template(struct runner *r, const struct action *a, struct variable dot)
{
	const struct action_list *list = map_get(&r->template->named, a->text);
	struct variable data = { 0 };
	size_t mark;
	enum flow flow;

	if (list == NULL) {
		(void)fail(r, "template \"" STR_FMT "\" not defined", STR_ARG(a->text));
		return FLOW_FAILED;
	}
	if (a->pipe != NULL && !evaluate(r, a->pipe, dot, &data))
		return FLOW_FAILED;
	mark = r->variables.n;
	set_variable(r, STR(""), data);
	flow = run_list(r, list, data);
	r->variables.n = mark;
	return flow;
}

static enum flow
run_action(struct runner *r, const struct action *a, struct variable dot)
{
	struct variable v;
	size_t mark = r->variables.n;
	enum flow flow = FLOW_NEXT;
	bool condition;

	switch (a->kind) {
	case ACTION_TEXT:
		sink_str(r->out, a->text);
		return FLOW_NEXT;
	case ACTION_BREAK:
		return FLOW_BREAK;
	case ACTION_CONTINUE:
		return FLOW_CONTINUE;
	case ACTION_TEMPLATE:
		return run_template(r, a, dot);
	default:
		break;
	}
	if (!evaluate(r, a->pipe, dot, &v))
		return FLOW_FAILED;
	if (a->kind == ACTION_PIPE) {
		if (a->pipe->n_variables == 0)
			print_value(r->out, v.v, false);
		return FLOW_NEXT;
	}
	if (a->kind == ACTION_RANGE) {
		flow = run_range(r, a, v, dot);
	} else {
		condition = is_true(&v);
		flow = run_list(r, condition ? &a->body : &a->otherwise,
		    condition && a->kind == ACTION_WITH ? v : dot);
	}
	r->variables.n = mark;
	return flow;
}

static enum flow
run_list(struct runner *r, const struct action_list *list, struct variable dot)
{
	enum flow flow = FLOW_NEXT;
	size_t i;

	if (++r->depth > TEMPLATE_DEPTH_MAX) {
		(void)fail(r, "exceeded maximum template depth (%d)", TEMPLATE_DEPTH_MAX);
		return FLOW_FAILED;
	}
	for (i = 0; i < list->all.n && flow == FLOW_NEXT; i++)
		flow = charge_step(r) ? run_action(r, &list->all.items[i], dot) : FLOW_FAILED;
	r->depth--;
	return flow;
}

enum builtin_status
template_run(struct builtin_ctx *ctx, const struct template *template, struct value data,
    struct sink *out)
{
	struct runner r = { .ctx = ctx, .template = template, .out = out };

	set_variable(&r, STR(""), from_data(data));
	(void)run_list(&r, &template->main, from_data(data));
	return r.status;
}

/* Converts the variables as OPA does, by parsing their Rego text as JSON. Sets,
 * non-string keys and Go-only escapes are therefore errors. */
static enum builtin_status
read_variables(struct builtin_ctx *ctx, struct value vars, struct value *ret)
{
	struct buf text = { 0 };
	enum builtin_status status;

	value_to_rego(vars, &text);
	status = builtin_read_json(ctx, buf_str(&text), ret);
	buf_fini(&text);
	return status;
}

enum builtin_status
builtin_strings_render_template(struct builtin_ctx *ctx, const struct value *args,
    struct value *ret)
{
	struct template template = { 0 };
	struct value text, vars, replace[3];
	struct sink sink;
	enum builtin_status status;

	if (!builtin_charge_value(ctx, args[1]))
		return builtin_memory_exceeded(ctx);
	sink_init(&sink, ctx);
	status = read_variables(ctx, args[1], &vars);
	if (status == BUILTIN_OK)
		status = template_parse(ctx, value_str(args[0]), &template);
	if (status == BUILTIN_OK)
		status = template_run(ctx, &template, vars, &sink);
	template_fini(&template);
	if (status != BUILTIN_OK) {
		sink_drop(&sink);
		return status;
	}
	status = sink_end(&sink, &text);
	if (status != BUILTIN_OK)
		return status;
	replace[0] = text;
	replace[1] = value_string_c("<no value>");
	replace[2] = value_string_c("<undefined>");
	return builtin_replace(ctx, replace, ret);
}
