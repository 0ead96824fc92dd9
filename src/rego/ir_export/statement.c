/* Lowers the statements of Regent's IR to OPA's IR.
 *
 * Most statements have a direct counterpart. Evaluators disagree on the meaning
 * of some of OPA's statements, so the plan uses only the behavior that they
 * share:
 * - BreakStmt is not used, because it must not leave a loop and rego-cpp exits
 *   too many blocks. A break sets a flag, which every enclosing block tests on
 *   the way out.
 * - rego-cpp has one frame for all functions. Functions therefore never share a
 *   local, each resets the locals that it expects to be undefined, and `with`
 *   replaces input and data in their own locals.
 * - rego-cpp continues after a call without a result, so every result is
 *   tested.
 * - Rule values are cached per WithStmt, so returning to the enclosing scope
 *   needs another WithStmt. */
#include <assert.h>

#include "rego/ir_export/internal.h"

enum { LEVELS_MAX = IR_NEST_MAX + 1, SCOPES_MAX = 64, NO_LOCAL = 0 };
enum { TARGETS_MAX = 256 }; /* per `with` statement */

/* The state outside of a `with`. */
struct outer_scope {
	uint32_t input, data; /* locals that save the documents */
	const struct export_context *setting;
	const uint32_t *values;
};

struct walk {
	struct exporter *x;
	uint32_t break_flags[LEVELS_MAX]; /* per block: the flag that a break sets, or NO_LOCAL */
	size_t n;
	struct outer_scope scopes[SCOPES_MAX]; /* one per enclosing `with` */
	size_t n_scopes;
	uint32_t ret; /* the local that the function returns */
	bool returned; /* the function has an early return */
	bool *needs_reset; /* per source local: it must start out undefined */
	uint8_t *builds; /* per source local: the IR_BEGIN_* operation that created it */
};

static void write_block(struct walk *w, const struct ir_block *block);

/* -- blocks ----------------------------------------------------------------- */

static void
write_true(struct exporter *x, uint32_t local)
{
	export_stmt(x, "AssignVarStmt", "\"source\":%s,\"target\":%u",
	    export_value(x, value_bool(true)), local);
}

/* Exports a nested block and returns its statements. */
static const char *
export_nested(struct walk *w, const struct ir_block *block)
{
	struct exporter *x = w->x;
	const struct ast_loc *loc = x->loc;
	struct export_capture capture;

	if (w->n + 1 >= LEVELS_MAX) {
		export_fail(x, "blocks are nested too deeply");
		return "";
	}
	w->break_flags[w->n++] = NO_LOCAL;
	export_begin(x, &capture);
	write_block(w, block);
	w->n--;
	x->loc = loc;
	return export_end(x, &capture);
}

static void
check_break_flag(struct walk *w, size_t level)
{
	export_undefined(w->x, w->break_flags[level]);
}

/* Clears the break flag before a block. */
static void
begin_level(struct walk *w, size_t level)
{
	if (w->break_flags[level] != NO_LOCAL)
		export_reset(w->x, w->break_flags[level]);
}

/* Emits the tests that leave the current block if a break has left an enclosing one. */
static void
follow_breaks(struct walk *w)
{
	for (size_t i = 0; i < w->n; i++)
		if (w->break_flags[i] != NO_LOCAL)
			check_break_flag(w, i);
}

static void
write_break(struct walk *w, unsigned n)
{
	size_t last = w->n - 1, to = last - MIN(n, last);

	if (w->break_flags[to] == NO_LOCAL)
		w->break_flags[to] = export_new_local(w->x);
	write_true(w->x, w->break_flags[to]);
	check_break_flag(w, to);
}

/* Emits the statements from export_nested(), possibly wrapped, as a block with
 * break handling. */
static void
write_nested(struct walk *w, const char *text)
{
	begin_level(w, w->n);
	export_block(w->x, text);
	follow_breaks(w);
}

/* Emits a loop. Each iteration starts with the statements `first`. */
static void
write_loop(struct walk *w, const struct ir_stmt *s, uint32_t source, uint32_t key,
    uint32_t value, const char *first)
{
	struct exporter *x = w->x;
	const char *parts[] = { first, export_nested(w, s->block) };
	struct export_capture iteration;

	/* Skip the remaining elements after a break. */
	export_begin(x, &iteration);
	begin_level(w, w->n);
	follow_breaks(w);
	for (size_t i = 0; i < ARRAY_LEN(parts); i++)
		buf_printf(x->out, "%s%s",
		    x->out->len > 0 && parts[i][0] != '\0' ? "," : "", parts[i]);
	export_scan(x, source, key, value, export_end(x, &iteration));
	follow_breaks(w);
}

static void
write_scan(struct walk *w, const struct ir_stmt *s)
{
	struct exporter *x = w->x;

	write_loop(w, s, export_to_local(x, s->a), export_map_local(x, s->target),
	    export_map_local(x, s->b), "");
}

static void
write_cursor_scan(struct walk *w, const struct ir_stmt *s)
{
	struct exporter *x = w->x;
	uint32_t keys = export_cursor_keys(x, s->a);
	struct export_capture step;

	export_begin(x, &step);
	export_cursor_step(x, s->a, s->target, s->b);
	write_loop(w, s, keys, export_new_local(x), export_map_local(x, s->target),
	    export_end(x, &step));
}

/* -- `with` scopes -- */

static void
write_replaced(struct exporter *x, uint32_t document, const char *path,
    const char *value, const char *block)
{
	export_stmt(x, "WithStmt",
	    "\"local\":%u,\"path\":[%s],\"value\":%s,"
	    "\"block\":{\"stmts\":[%s]}",
	    document, path, value, block);
}

/* Returns a target's path as a list of string indexes. */
static const char *
target_path(struct exporter *x, const struct ir_with_target *t)
{
	struct export_capture path;

	export_begin(x, &path);
	for (uint32_t i = 0; i < t->n_path; i++)
		buf_printf(x->out, "%s%zu", i > 0 ? "," : "",
		    export_intern(x, &x->strings, value_str(t->path[i])));
	return export_end(x, &path);
}

/* Nests one WithStmt for each document target from index `i` on, with the block
 * innermost. TARGETS_MAX bounds the recursion. */
static const char *
write_targets(struct walk *w, const struct ir_stmt *s, uint32_t i)
{
	struct exporter *x = w->x;
	const struct ir_with_target *t = s->with->targets + i;
	struct export_capture capture;
	const char *block, *value;

	if (i == s->with->n)
		return export_nested(w, s->block);
	if (t->kind == IR_WITH_MOCK)
		return write_targets(w, s, i + 1);
	export_begin(x, &capture);
	value = export_operand(x, t->value);
	block = write_targets(w, s, i + 1);
	write_replaced(x, t->kind == IR_WITH_INPUT ? EXPORT_INPUT : EXPORT_DATA,
	    target_path(x, t), value, block);
	return export_end(x, &capture);
}

static void
write_with(struct walk *w, const struct ir_stmt *s)
{
	struct exporter *x = w->x;
	struct outer_scope scope = { .setting = x->context, .values = x->values };
	const char *text;

	if (w->n_scopes == SCOPES_MAX || s->with->n > TARGETS_MAX ||
	    s->with->bad_path) {
		export_fail(x, "a `with` modifier is nested too deeply, has "
		    "too many targets or has an unsupported path");
		return;
	}
	scope.input = export_new_local(x);
	scope.data = export_new_local(x);
	export_copy(x, EXPORT_INPUT, scope.input);
	export_copy(x, EXPORT_DATA, scope.data);
	for (uint32_t i = 0; i < s->with->n; i++)
		export_replace(x, &s->with->targets[i]);
	w->scopes[w->n_scopes++] = scope;
	text = write_targets(w, s, 0);
	w->n_scopes--;
	x->context = scope.setting;
	x->values = scope.values;
	write_nested(w, text);
}

/* Exports a block in the context outside of the innermost `with`. */
static const char *
export_restored(struct walk *w, const struct ir_block *block)
{
	struct exporter *x = w->x;
	const struct export_context *context = x->context;
	const uint32_t *values = x->values;
	const struct outer_scope scope = w->scopes[--w->n_scopes];
	const char *text;

	x->context = scope.setting;
	x->values = scope.values;
	text = export_nested(w, block);
	x->context = context;
	x->values = values;
	w->scopes[w->n_scopes++] = scope;
	return text;
}

/* Runs a block with the enclosing input and data. A WithStmt needs a value but
 * the input may be undefined, so the input is first set to a placeholder and
 * then overwritten. */
static void
write_restore(struct walk *w, const struct ir_stmt *s)
{
	struct exporter *x = w->x;
	const char *block = export_restored(w, s->block);
	const struct outer_scope *scope = &w->scopes[w->n_scopes - 1];
	struct export_capture capture;

	export_begin(x, &capture);
	export_copy(x, scope->input, EXPORT_INPUT);
	write_replaced(x, EXPORT_DATA, "", export_local(x, scope->data), block);
	block = export_end(x, &capture);
	export_begin(x, &capture);
	write_replaced(x, EXPORT_INPUT, "", export_value(x, value_bool(true)),
	    block);
	write_nested(w, export_end(x, &capture));
}

/* -- documents -------------------------------------------------------------- */

/* Loads a root document, or the value at the path that the statement's
 * arguments give. */
static void
write_document(struct exporter *x, uint32_t document, const struct ir_stmt *s)
{
	uint32_t target = export_map_local(x, s->target);

	if (s->n_args == 0) {
		export_defined(x, document);
		export_assign(x, document, target);
	}
	for (uint32_t i = 0; i < s->n_args; i++)
		export_dot(x, i == 0 ? document : target,
		    export_operand(x, s->args[i]), target);
}

/* -- type tests and collections -- */

/* Tests for an array, object or set with three blocks, one of which must succeed. */
static void
write_is_collection(struct exporter *x, const char *source)
{
	static const char *const kinds[] = { "IsArrayStmt", "IsObjectStmt",
		"IsSetStmt" };
	uint32_t matched = export_new_local(x);

	export_reset(x, matched);
	for (size_t i = 0; i < ARRAY_LEN(kinds); i++) {
		struct export_capture block;

		export_begin(x, &block);
		export_stmt(x, kinds[i], "\"source\":%s", source);
		write_true(x, matched);
		export_end_block(x, &block);
	}
	export_defined(x, matched);
}

static void
write_size(struct exporter *x, const struct ir_stmt *s, const char *kind)
{
	const char *source = export_operand(x, s->a);
	uint32_t length = export_new_local(x);
	const char *wanted = export_value(x, value_int(s->n));

	export_stmt(x, kind, "\"source\":%s", source);
	export_stmt(x, "LenStmt", "\"source\":%s,\"target\":%u", source,
	    length);
	export_equal(x, export_local(x, length), wanted);
}

static void
write_collection(struct exporter *x, const struct ir_stmt *s)
{
	uint32_t target = export_new_local(x);
	uint32_t step = s->op == IR_MAKE_OBJECT ? 2 : 1;

	if (s->op == IR_MAKE_ARRAY)
		export_stmt(x, "MakeArrayStmt", "\"capacity\":%u,\"target\":%u",
		    s->n_args, target);
	else
		export_stmt(x,
		    s->op == IR_MAKE_SET ? "MakeSetStmt" : "MakeObjectStmt",
		    "\"target\":%u", target);
	for (uint32_t i = 0; i + step <= s->n_args; i += step) {
		const char *first = export_operand(x, s->args[i]);

		if (s->op == IR_MAKE_OBJECT)
			export_stmt(x, "ObjectInsertStmt",
			    "\"key\":%s,"
			    "\"value\":%s,\"object\":%u",
			    first, export_operand(x, s->args[i + 1]), target);
		else if (s->op == IR_MAKE_SET)
			export_stmt(x, "SetAddStmt", "\"value\":%s,\"set\":%u",
			    first, target);
		else
			export_append(x, first, target);
	}
	export_assign(x, target, export_map_local(x, s->target));
}

static void
write_builder(struct walk *w, const struct ir_stmt *s)
{
	struct exporter *x = w->x;
	uint32_t target = export_map_local(x, s->target);
	const char *a;

	if (s->op == IR_BEGIN_ARRAY || s->op == IR_BEGIN_SET ||
	    s->op == IR_BEGIN_OBJECT) {
		w->builds[s->target] = s->op;
		if (s->op == IR_BEGIN_ARRAY)
			export_stmt(x, "MakeArrayStmt",
			    "\"capacity\":0,"
			    "\"target\":%u",
			    target);
		else
			export_stmt(x,
			    s->op == IR_BEGIN_SET ? "MakeSetStmt" :
						    "MakeObjectStmt",
			    "\"target\":%u", target);
		return;
	}
	a = export_operand(x, s->a);
	if (s->op == IR_INSERT)
		export_stmt(x, "ObjectInsertOnceStmt",
		    "\"key\":%s,\"value\":%s,"
		    "\"object\":%u",
		    a, export_operand(x, s->b), target);
	else if (w->builds[s->target] == IR_BEGIN_SET)
		export_stmt(x, "SetAddStmt", "\"value\":%s,\"set\":%u", a,
		    target);
	else
		export_append(x, a, target);
}

/* -- statements --------------------------------------------------------------- */

static void
write_comparison(struct exporter *x, const struct ir_stmt *s)
{
	const char *a = export_operand(x, s->a);

	if (s->op == IR_EQUAL)
		export_equal(x, a, export_operand(x, s->b));
	else if (s->op == IR_NOT_FALSE)
		export_stmt(x, "NotEqualStmt", "\"a\":%s,\"b\":%s", a,
		    export_value(x, value_bool(false)));
	else
		export_stmt(x, "DotStmt",
		    "\"source\":%s,\"key\":%s,"
		    "\"target\":%u",
		    a, export_operand(x, s->b),
		    export_map_local(x, s->target));
}

static void
write_assignment(struct walk *w, const struct ir_stmt *s)
{
	struct exporter *x = w->x;
	uint32_t target = export_map_local(x, s->target);

	/* Execution continues after an early return, which is safe because the
	 * rule cannot produce another value. */
	if (s->op == IR_RETURN) {
		target = w->ret;
		w->returned = true;
	}
	if (s->op == IR_RETURN && !ir_is_constant(s->a) &&
	    export_map_local(x, s->a) == target)
		return; /* the final return */
	export_stmt(x,
	    s->op == IR_ASSIGN || s->op == IR_FINISH ? "AssignVarStmt" :
						       "AssignVarOnceStmt",
	    "\"source\":%s,\"target\":%u", export_operand(x, s->a), target);
}

/* Exports the statements that produce a value, and fails on those without a
 * counterpart. */
static void
write_value(struct walk *w, const struct ir_stmt *s)
{
	struct exporter *x = w->x;

	switch ((enum ir_op)s->op) {
	case IR_IS_ARRAY_OF:
		write_size(x, s, "IsArrayStmt");
		break;
	case IR_IS_OBJECT_OF:
		write_size(x, s, "IsObjectStmt");
		break;
	case IR_ASSIGN:
	case IR_ASSIGN_ONCE:
	case IR_FINISH:
	case IR_RETURN:
		write_assignment(w, s);
		break;
	case IR_MAKE_ARRAY:
	case IR_MAKE_SET:
	case IR_MAKE_OBJECT:
		write_collection(x, s);
		break;
	case IR_BEGIN_ARRAY:
	case IR_BEGIN_SET:
	case IR_BEGIN_OBJECT:
	case IR_APPEND:
	case IR_INSERT:
		write_builder(w, s);
		break;
	case IR_BEGIN_TREE:
		export_tree_begin(x, s);
		break;
	case IR_INSERT_PATH:
	case IR_INSERT_SET:
		export_tree_insert(x, s);
		break;
	case IR_DOC:
		export_cursor_begin(x, s);
		break;
	case IR_DOC_DOT:
		export_cursor_step(x, s->a, s->b, s->target);
		break;
	case IR_DOC_VALUE:
		export_cursor_value(x, s);
		break;
	default: /* Statements for queries, indexes and traces cannot be exported. */
		export_fail(x,
		    arena_printf(x->arena, "unsupported statement %s",
			ir_op_name((enum ir_op)s->op)));
	}
}

static void
mark_needs_reset(struct walk *w, const struct ir_stmt *s)
{
	if (s->op == IR_ASSIGN_ONCE)
		w->needs_reset[s->target] = true;
	if ((s->op == IR_IS_DEFINED || s->op == IR_IS_UNDEFINED) &&
	    !ir_is_constant(s->a))
		w->needs_reset[s->a] = true;
}

static void
write_stmt(struct walk *w, const struct ir_stmt *s)
{
	struct exporter *x = w->x;

	if (s->loc != NULL)
		x->loc = s->loc;
	mark_needs_reset(w, s);
	switch ((enum ir_op)s->op) {
	case IR_BLOCK:
	case IR_NOT:
		write_nested(w, export_nested(w, s->block));
		break;
	case IR_BREAK:
		write_break(w, s->n);
		break;
	case IR_SCAN:
		write_scan(w, s);
		break;
	case IR_DOC_SCAN:
		write_cursor_scan(w, s);
		break;
	case IR_WITH:
		write_with(w, s);
		break;
	case IR_RESTORE:
		write_restore(w, s);
		break;
	case IR_CALL:
	case IR_CALL_BUILTIN:
		export_call(x, s);
		break;
	case IR_INPUT:
		write_document(x, EXPORT_INPUT, s);
		break;
	case IR_DATA:
		write_document(x, EXPORT_DATA, s);
		break;
	case IR_DOT:
	case IR_DATA_DOT:
	case IR_EQUAL:
	case IR_NOT_FALSE:
		write_comparison(x, s);
		break;
	case IR_IS_DEFINED:
		export_defined(x, export_to_local(x, s->a));
		break;
	case IR_IS_UNDEFINED:
		export_undefined(x, export_to_local(x, s->a));
		if (w->returned) /* Skip else branches and dead code after a return. */
			export_undefined(x, w->ret);
		break;
	case IR_RESET:
		export_reset(x, export_map_local(x, s->target));
		break;
	case IR_IS_COLLECTION:
		write_is_collection(x, export_operand(x, s->a));
		break;
	default:
		write_value(w, s);
	}
}

static void
write_block(struct walk *w, const struct ir_block *block)
{
	for (uint32_t i = 0; i < block->n && !w->x->failed; i++)
		write_stmt(w, &block->stmts[i]);
}

/* The last statement returns a local, or a constant if the body is otherwise empty. */
void
export_body(struct exporter *x, uint32_t *ret)
{
	struct walk w = { .x = x, .n = 1 };
	const struct ir_block *body = x->func->body;
	const struct ir_stmt *last = &body->stmts[body->n - 1];
	uint32_t n = x->func->n_locals + 1;
	struct export_capture capture;
	const char *text;

	assert(last->op == IR_RETURN);
	x->first = x->n_locals;
	x->n_locals += x->func->n_locals;
	w.needs_reset = arena_zalloc(x->arena, n * sizeof(*w.needs_reset));
	w.builds = arena_zalloc(x->arena, n);
	x->cursors = arena_array(x->arena, n, sizeof(*x->cursors));
	w.ret = ir_is_constant(last->a) || (uint32_t)last->a < x->func->n_args ?
	    export_new_local(x) :
	    export_map_local(x, last->a);
	export_begin(x, &capture);
	write_block(&w, body);
	text = export_end(x, &capture);
	export_reset(x, w.ret);
	for (uint32_t i = x->func->n_args; i < n; i++)
		if (w.needs_reset[i] && x->first + i != w.ret)
			export_reset(x, x->first + i);
	begin_level(&w, 0);
	export_block(x, text);
	*ret = w.ret;
}
