/* Tracebacks: attaches the stack of queries, with variable values, to an
 * evaluation error. */
#include "base/ascii.h"
#include "rego/compile/var_set.h"
#include "rego/vm/internal.h"

enum { STACK_TEXT_MAX = 80 }; /* Characters per expression and per value. */

/* Collapses white space and truncates the text. */
static struct str
one_line(struct arena *arena, struct str text)
{
	struct buf out = { 0 };
	size_t n = 0, i = 0;
	bool space = false;

	while (i < text.len && ascii_is_space(text.p[i]))
		i++;
	while (i < text.len) {
		uint32_t rune;
		unsigned len = utf8_decode(text.p + i, text.len - i, &rune);

		if (ascii_is_space(text.p[i])) {
			space = true;
			i += len;
			continue;
		}
		if (n + space >= STACK_TEXT_MAX) {
			buf_add_c(&out, space && n < STACK_TEXT_MAX ? " ..." : "...");
			break;
		}
		if (space)
			buf_add_byte(&out, ' ');
		n += 1u + space;
		space = false;
		buf_add(&out, text.p + i, len);
		i += len;
	}
	return buf_move(arena, &out);
}

/* Returns true if the head's value depends only on the arguments. Only then
 * does OPA show it in the caller's expression. */
static bool
is_known_early(const struct ast_rule *rule, struct arena *arena)
{
	struct var_set args = { 0 }, vars = { 0 };

	if (rule == NULL || rule->head.value == NULL)
		return false;
	vars_collect_list(arena, &args, 0, &rule->head.args, 0);
	vars_collect_term(arena, &vars, 0, rule->head.value);
	return var_set_is_subset(&vars, &args);
}

/* Appends the value of a variable. Returns false if it has none or is too long. */
static bool
add_span(const struct vm *vm, const struct traced_query *query, const struct ir_span *span,
    struct buf *out)
{
	struct value v;
	size_t before = out->len;

	if (!span->is_output)
		v = frame_get(query->frame, span->operand);
	else if (vm->conflict != NULL && vm->conflict->func->kind == IR_FUNCTION &&
	    vm->traced->up == query && is_known_early(vm->traced->rule, vm->arena))
		v = vm->conflicting;
	else
		return false;
	if (!value_defined(v) || v.tag == VM_BUILDER_TAG)
		return false;
	if (value_total_size(v) > STACK_TEXT_MAX) /* Its text would be too long. */
		return false;
	value_to_rego(v, out);
	if (out->len - before <= STACK_TEXT_MAX)
		return true;
	out->len = before;
	return false;
}

static struct str
format_expr(const struct vm *vm, const struct traced_query *query, struct arena *arena)
{
	const struct ir_source_map *at = query->at;
	struct str text = at->loc->text, line;
	struct buf out = { 0 };
	size_t done = 0;

	for (uint32_t i = 0; i < at->n; i++) {
		const struct ir_span *span = &at->spans[i];
		size_t len = out.len;

		if (span->start < done)
			continue; /* The span is inside one that was substituted. */
		buf_add(&out, text.p + done, span->start - done);
		if (add_span(vm, query, span, &out))
			done = span->end;
		else
			out.len = len;
	}
	buf_add(&out, text.p + done, text.len - done);
	line = one_line(arena, buf_str(&out));
	buf_fini(&out);
	return line;
}

void
traceback_attach(const struct vm *vm, struct rego_errors *errors)
{
	const struct traced_query *query;
	struct rego_error *error;
	struct rego_frame *frames;
	size_t n = 0;

	if (vm->traced == NULL || errors->list.n == 0 || errors->limit_reached)
		return;
	for (query = vm->traced; query != NULL; query = query->up)
		n++;
	frames = arena_zalloc(errors->arena, n * sizeof(*frames));
	error = &vec_last(&errors->list);
	error->stack = frames;
	error->n_stack = n;
	for (query = vm->traced; query != NULL; query = query->up, frames++) {
		frames->query = query->number;
		if (query->at == NULL || query->at->loc->file == NULL)
			continue;
		frames->loc = *query->at->loc;
		frames->loc.file = arena_strdup(errors->arena, query->at->loc->file);
		frames->loc.text = (struct str){ 0 };
		frames->text = format_expr(vm, query, errors->arena);
	}
}
