/* From our statements to OPA's.
 *
 * Most have a counterpart. Engines do not agree on all that OPA's statements mean, so a plan
 * keeps to what they do agree on:
 *
 * There is no BreakStmt: it must not leave a loop, and rego-cpp leaves too much by it. A
 * break sets a local, which everything behind it on the way out looks at.
 *
 * rego-cpp has one frame for all functions. So no two of them share a local, each resets
 * those that it takes for undefined, and a `with` replaces the input and the data in their
 * own locals. It also goes on behind a call without a result, so that is tested.
 *
 * What a rule has said is remembered within one WithStmt: the way back to the world around
 * is another one. */
#include <assert.h>

#include "rego/tool/export_inner.h"

enum { LEVELS_MAX = IR_NEST_MAX + 1, WORLDS_MAX = 64, NO_LOCAL = 0 };

/* Locals with the documents as they are outside of a `with`. */
struct around {
	uint32_t input, data;
};

struct walk {
	struct exporter *x;
	uint32_t left[LEVELS_MAX]; /* set where a break leaves that block; or NO_LOCAL */
	size_t n;
	struct around worlds[WORLDS_MAX]; /* of each `with` */
	size_t n_worlds;
	uint32_t ret; /* what the function returns */
	bool returned; /* before its end */
	bool *asked; /* by our locals: it matters that there is no value yet */
	uint8_t *builds; /* by our locals: what was begun there */
	int32_t *cursors; /* the same: the node of the rule tree */
};

static void write_block(struct walk *w, const struct ir_block *block);

/* -- blocks ----------------------------------------------------------------- */

static const char *
take(struct exporter *x, struct buf *text)
{
	const char *ret = arena_strndup(x->arena, buf_str(text).p, text->len);

	buf_fini(text);
	return ret;
}

/* Statements that were written aside become a block, behind which it goes on. */
static void
add_block(struct exporter *x, const char *text)
{
	export_stmt(x, "BlockStmt", "\"blocks\":[{\"stmts\":[%s]}]", text);
}

static void
write_reset(struct exporter *x, uint32_t local)
{
	export_stmt(x, "ResetLocalStmt", "\"target\":%u", local);
}

static void
write_true(struct exporter *x, uint32_t local)
{
	export_stmt(x, "AssignVarStmt", "\"source\":%s,\"target\":%u",
	    export_value(x, value_bool(true)), local);
}

/* The block's statements. */
static const char *
inner(struct walk *w, const struct ir_block *block)
{
	struct exporter *x = w->x;
	struct buf text = { 0 }, *around = x->out;
	const struct ast_loc *loc = x->loc;

	if (w->n + 1 >= LEVELS_MAX) {
		export_refuse(x, "so many blocks in blocks");
		return "";
	}
	w->left[w->n++] = NO_LOCAL;
	x->out = &text;
	write_block(w, block);
	w->n--;
	x->out = around;
	x->loc = loc;
	return take(x, &text);
}

static void
look_at(struct walk *w, size_t level)
{
	export_stmt(w->x, "IsUndefinedStmt", "\"source\":%u", w->left[level]);
}

/* Before a block that may be left by a break: so far it is not. */
static void
begin_level(struct walk *w, size_t level)
{
	if (w->left[level] != NO_LOCAL)
		write_reset(w->x, w->left[level]);
}

/* Behind a block: if one around it was left, this one is left as well. */
static void
follow_breaks(struct walk *w)
{
	for (size_t i = 0; i < w->n; i++)
		if (w->left[i] != NO_LOCAL)
			look_at(w, i);
}

static void
write_break(struct walk *w, unsigned n)
{
	size_t last = w->n - 1, to = last - MIN(n, last);

	if (w->left[to] == NO_LOCAL)
		w->left[to] = export_new(w->x);
	write_true(w->x, w->left[to]);
	look_at(w, to);
}

/* What inner() has just written, or what stands around that. */
static void
write_inner(struct walk *w, const char *text)
{
	begin_level(w, w->n);
	add_block(w->x, text);
	follow_breaks(w);
}

static void
write_scan(struct walk *w, const struct ir_stmt *s)
{
	struct exporter *x = w->x;
	uint32_t source = export_place(x, s->a);
	const char *text = inner(w, s->block);
	struct buf before = { 0 }, *around = x->out;

	/* No element is looked at once the loop was left. */
	x->out = &before;
	begin_level(w, w->n);
	follow_breaks(w);
	x->out = around;
	export_stmt(x, "ScanStmt",
	    "\"source\":%u,\"key\":%u,\"value\":%u,"
	    "\"block\":{\"stmts\":[%s%s%s]}",
	    source, export_own(x, s->target),
	    export_own(x, s->b), buf_cstr(&before),
	    before.len > 0 && text[0] != '\0' ? "," : "", text);
	buf_fini(&before);
	follow_breaks(w);
}

/* -- worlds ----------------------------------------------------------------- */

/* Also where there is no value. */
static void
write_copy(struct exporter *x, uint32_t from, uint32_t to)
{
	struct buf text = { 0 }, *around = x->out;

	write_reset(x, to);
	x->out = &text;
	export_stmt(x, "IsDefinedStmt", "\"source\":%u", from);
	export_stmt(x, "AssignVarStmt", "\"source\":%s,\"target\":%u",
	    export_local(x, from), to);
	x->out = around;
	add_block(x, take(x, &text));
}

static void
write_replaced(struct exporter *x, uint32_t document, const char *path,
    const char *value, const char *block)
{
	export_stmt(x, "WithStmt",
	    "\"local\":%u,\"path\":[%s],\"value\":%s,"
	    "\"block\":{\"stmts\":[%s]}",
	    document, path, value, block);
}

/* The rest of the `with`s, and then the block in all of them. */
static const char *
write_targets(struct walk *w, const struct ir_stmt *s, uint32_t i)
{
	struct exporter *x = w->x;
	const struct ir_with_target *t = s->with->targets + i;
	struct buf text = { 0 }, path = { 0 }, *around = x->out;
	const char *block, *value;

	if (i == s->with->n)
		return inner(w, s->block);
	if (t->kind == IR_WITH_MOCK ||
	    (t->kind == IR_WITH_DATA && t->node >= 0)) {
		export_refuse(x, "a `with` that replaces rules or functions");
		return "";
	}
	x->out = &text;
	value = export_operand(x, t->value);
	for (uint32_t k = 0; k < t->n_path; k++)
		buf_printf(&path, "%s%zu", k > 0 ? "," : "",
		    export_number(x, &x->strings, value_str(t->path[k])));
	block = write_targets(w, s, i + 1);
	write_replaced(x, t->kind == IR_WITH_INPUT ? EXPORT_INPUT : EXPORT_DATA,
	    take(x, &path), value, block);
	x->out = around;
	return take(x, &text);
}

static void
write_with(struct walk *w, const struct ir_stmt *s)
{
	struct exporter *x = w->x;
	struct around world;
	const char *text;

	if (w->n_worlds == WORLDS_MAX || s->with->bad_path) {
		export_refuse(x, "this `with`");
		return;
	}
	world.input = export_new(x);
	world.data = export_new(x);
	write_copy(x, EXPORT_INPUT, world.input);
	write_copy(x, EXPORT_DATA, world.data);
	w->worlds[w->n_worlds++] = world;
	text = write_targets(w, s, 0);
	w->n_worlds--;
	write_inner(w, text);
}

/* There may be no input, and a WithStmt needs a value: it gets any, and then the right one. */
static void
write_restore(struct walk *w, const struct ir_stmt *s)
{
	struct exporter *x = w->x;
	const struct around world = w->worlds[--w->n_worlds];
	const char *block = inner(w, s->block);
	struct buf text = { 0 }, *around = x->out;

	w->worlds[w->n_worlds++] = world;
	x->out = &text;
	write_copy(x, world.input, EXPORT_INPUT);
	write_replaced(x, EXPORT_DATA, "", export_local(x, world.data), block);
	block = take(x, &text);
	write_replaced(x, EXPORT_INPUT, "", export_value(x, value_bool(true)),
	    block);
	x->out = around;
	write_inner(w, take(x, &text));
}

/* -- calls and documents ------------------------------------------------------ */

void
export_call(struct exporter *x, const struct ir_func *func, const char *args,
    uint32_t result)
{
	struct buf name = { 0 };
	size_t i = 0;

	while (i < x->funcs.n && x->funcs.items[i] != func)
		i++;
	if (i == x->funcs.n)
		avec_push(x->arena, &x->funcs, func);
	value_to_json(value_string_c(arena_printf(x->arena, "g0.%s",
			  func->name)),
	    0, &name);
	export_stmt(x, "CallStmt",
	    "\"func\":%s,\"args\":[%s,%s%s%s],"
	    "\"result\":%u",
	    buf_cstr(&name), export_local(x, EXPORT_INPUT),
	    export_local(x, EXPORT_DATA), args[0] != '\0' ? "," : "", args,
	    result);
	export_stmt(x, "IsDefinedStmt", "\"source\":%u", result);
	buf_fini(&name);
}

static const char *
operands(struct exporter *x, const struct ir_stmt *s)
{
	struct buf text = { 0 };

	for (uint32_t i = 0; i < s->n_args; i++)
		buf_printf(&text, "%s%s", i > 0 ? "," : "",
		    export_operand(x, s->args[i]));
	return take(x, &text);
}

/* What has one thing under a key is asked for all, and the key is looked up in that. */
static void
write_call(struct exporter *x, const struct ir_stmt *s)
{
	const struct ir_func *func = s->func;
	uint32_t target = export_own(x, s->target);

	if (func->kind == IR_KEYED)
		export_call(x, func->whole, "", target);
	else
		export_call(x, func, operands(x, s), target);
}

static void
write_builtin(struct exporter *x, const struct ir_stmt *s)
{
	size_t i = 0;

	while (i < x->builtins.n && x->builtins.items[i] != s->builtin)
		i++;
	if (i == x->builtins.n)
		avec_push(x->arena, &x->builtins, s->builtin);
	export_stmt(x, "CallStmt",
	    "\"func\":\"%s\",\"args\":[%s],\"result\":%u", s->builtin->name,
	    operands(x, s), export_own(x, s->target));
	export_stmt(x, "IsDefinedStmt", "\"source\":%u",
	    export_own(x, s->target));
}

/* A document, or what it has under the operands. */
static void
write_document(struct exporter *x, uint32_t document, const struct ir_stmt *s)
{
	uint32_t target = export_own(x, s->target);

	if (s->n_args == 0) {
		export_stmt(x, "IsDefinedStmt", "\"source\":%u", document);
		export_stmt(x, "AssignVarStmt", "\"source\":%s,\"target\":%u",
		    export_local(x, document), target);
	}
	for (uint32_t i = 0; i < s->n_args; i++) {
		const char *key = export_operand(x, s->args[i]);

		export_stmt(x, "DotStmt",
		    "\"source\":%s,\"key\":%s,"
		    "\"target\":%u",
		    export_local(x, i == 0 ? document : target), key, target);
	}
}

/* The base document below a node, merged into what its rules say: where both have
 * a value, it wins. */
static void
add_base(struct exporter *x, int32_t node, uint32_t whole)
{
	struct buf text = { 0 }, *around = x->out;
	VEC(struct value) path = { 0 };
	uint32_t base = export_new(x);

	x->out = &text;
	export_stmt(x, "AssignVarStmt", "\"source\":%s,\"target\":%u",
	    export_local(x, EXPORT_DATA), base);
	for (int32_t at = node; at > 0; at = x->program->nodes[at].parent)
		avec_push(x->arena, &path, x->program->nodes[at].key);
	while (path.n > 0) {
		const char *key = export_value(x, vec_pop(&path));

		export_stmt(x, "DotStmt",
		    "\"source\":%s,\"key\":%s,"
		    "\"target\":%u",
		    export_local(x, base), key, base);
	}
	export_stmt(x, "IsObjectStmt", "\"source\":%s", export_local(x, base));
	export_stmt(x, "ObjectMergeStmt", "\"a\":%u,\"b\":%u,\"target\":%u",
	    base, whole, whole);
	x->out = around;
	add_block(x, take(x, &text));
}

/* As deep as the rule tree. */
uint32_t
export_extent(struct exporter *x, int32_t node)
{
	const struct ir_node *n = &x->program->nodes[node];
	uint32_t whole = export_new(x);

	export_stmt(x, "MakeObjectStmt", "\"target\":%u", whole);
	for (uint32_t i = 0; i < n->n_children; i++) {
		const struct ir_node *child =
		    &x->program->nodes[n->children[i]];
		struct buf text = { 0 }, *around = x->out;
		uint32_t value;

		if (child->hidden ||
		    (child->func != NULL && child->func->kind == IR_FUNCTION))
			continue;
		x->out = &text;
		if (child->func != NULL) {
			value = export_new(x);
			export_call(x, child->func, "", value);
		} else {
			value = export_extent(x, n->children[i]);
		}
		export_stmt(x, "ObjectInsertStmt",
		    "\"key\":%s,\"value\":%s,"
		    "\"object\":%u",
		    export_value(x, child->key), export_local(x, value), whole);
		x->out = around;
		add_block(x, take(x, &text));
	}
	add_base(x, node, whole);
	return whole;
}

/* -- tests and collections ---------------------------------------------------- */

/* An array, an object or a set: three blocks, of which one must go on. */
static void
write_is_collection(struct exporter *x, const char *source)
{
	static const char *const kinds[] = { "IsArrayStmt", "IsObjectStmt",
		"IsSetStmt" };
	struct buf text = { 0 }, *around = x->out;
	uint32_t is = export_new(x);

	write_reset(x, is);
	for (size_t i = 0; i < ARRAY_LEN(kinds); i++) {
		x->out = &text;
		export_stmt(x, kinds[i], "\"source\":%s", source);
		write_true(x, is);
		x->out = around;
		add_block(x, take(x, &text));
	}
	export_stmt(x, "IsDefinedStmt", "\"source\":%u", is);
}

static void
write_size(struct exporter *x, const struct ir_stmt *s, const char *kind)
{
	const char *source = export_operand(x, s->a);
	uint32_t length = export_new(x);
	const char *wanted = export_value(x, value_int(s->n));

	export_stmt(x, kind, "\"source\":%s", source);
	export_stmt(x, "LenStmt", "\"source\":%s,\"target\":%u", source,
	    length);
	export_stmt(x, "EqualStmt", "\"a\":%s,\"b\":%s",
	    export_local(x, length), wanted);
}

static void
write_collection(struct exporter *x, const struct ir_stmt *s)
{
	uint32_t target = export_new(x);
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
			export_stmt(x, "ArrayAppendStmt",
			    "\"value\":%s,"
			    "\"array\":%u",
			    first, target);
	}
	export_stmt(x, "AssignVarStmt", "\"source\":%s,\"target\":%u",
	    export_local(x, target), export_own(x, s->target));
}

static void
write_builder(struct walk *w, const struct ir_stmt *s)
{
	struct exporter *x = w->x;
	uint32_t target = export_own(x, s->target);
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
		export_stmt(x, "ArrayAppendStmt", "\"value\":%s,\"array\":%u",
		    a, target);
}

/* -- statements --------------------------------------------------------------- */

static void
write_comparison(struct exporter *x, const struct ir_stmt *s)
{
	const char *a = export_operand(x, s->a);

	if (s->op == IR_EQUAL)
		export_stmt(x, "EqualStmt", "\"a\":%s,\"b\":%s", a,
		    export_operand(x, s->b));
	else if (s->op == IR_NOT_FALSE)
		export_stmt(x, "NotEqualStmt", "\"a\":%s,\"b\":%s", a,
		    export_value(x, value_bool(false)));
	else
		export_stmt(x, "DotStmt",
		    "\"source\":%s,\"key\":%s,"
		    "\"target\":%u",
		    a, export_operand(x, s->b),
		    export_own(x, s->target));
}

static void
write_assignment(struct walk *w, const struct ir_stmt *s)
{
	struct exporter *x = w->x;
	uint32_t target = export_own(x, s->target);

	/* A rule that has said enough goes on here: it will say nothing else. */
	if (s->op == IR_RETURN) {
		target = w->ret;
		w->returned = true;
	}
	if (s->op == IR_RETURN && !ir_is_constant(s->a) &&
	    export_own(x, s->a) == target)
		return; /* the end */
	export_stmt(x,
	    s->op == IR_ASSIGN || s->op == IR_FINISH ? "AssignVarStmt" :
						       "AssignVarOnceStmt",
	    "\"source\":%s,\"target\":%u", export_operand(x, s->a), target);
}

/* Those that make a value, and those that nothing stands for. */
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
	case IR_DOC:
		w->cursors[s->target] = s->node;
		break;
	case IR_DOC_VALUE:
		if (w->cursors[s->a] != IR_NODE_NONE) {
			export_stmt(x, "AssignVarStmt",
			    "\"source\":%s,"
			    "\"target\":%u",
			    export_local(x, export_extent(x, w->cursors[s->a])),
			    export_own(x, s->target));
			break;
		}
		/* fall through */
	default:
		export_refuse(x, "a variable among the names of rules");
	}
}

static void
note_asked(struct walk *w, const struct ir_stmt *s)
{
	if (s->op == IR_ASSIGN_ONCE)
		w->asked[s->target] = true;
	if ((s->op == IR_IS_DEFINED || s->op == IR_IS_UNDEFINED) &&
	    !ir_is_constant(s->a))
		w->asked[s->a] = true;
}

static void
write_stmt(struct walk *w, const struct ir_stmt *s)
{
	struct exporter *x = w->x;

	if (s->loc != NULL)
		x->loc = s->loc;
	note_asked(w, s);
	switch ((enum ir_op)s->op) {
	case IR_BLOCK:
	case IR_NOT:
		write_inner(w, inner(w, s->block));
		break;
	case IR_BREAK:
		write_break(w, s->n);
		break;
	case IR_SCAN:
		write_scan(w, s);
		break;
	case IR_WITH:
		write_with(w, s);
		break;
	case IR_RESTORE:
		write_restore(w, s);
		break;
	case IR_CALL:
		write_call(x, s);
		break;
	case IR_CALL_BUILTIN:
		write_builtin(x, s);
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
		export_stmt(x, "IsDefinedStmt", "\"source\":%u",
		    export_place(x, s->a));
		break;
	case IR_IS_UNDEFINED:
		export_stmt(x, "IsUndefinedStmt", "\"source\":%u",
		    export_place(x, s->a));
		if (w->returned) /* an else, or what does not matter any more */
			export_stmt(x, "IsUndefinedStmt", "\"source\":%u",
			    w->ret);
		break;
	case IR_RESET:
		write_reset(x, export_own(x, s->target));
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

/* The last statement returns a local, or a constant where nothing came before. */
void
export_body(struct exporter *x, uint32_t *ret)
{
	struct walk w = { .x = x, .n = 1 };
	const struct ir_block *body = x->func->body;
	const struct ir_stmt *last = &body->stmts[body->n - 1];
	uint32_t n = x->func->n_locals + 1;
	struct buf text = { 0 }, *around = x->out;

	assert(last->op == IR_RETURN);
	x->first = x->n_locals;
	x->n_locals += x->func->n_locals;
	w.asked = arena_zalloc(x->arena, n * sizeof(*w.asked));
	w.builds = arena_zalloc(x->arena, n);
	w.cursors = arena_array(x->arena, n, sizeof(*w.cursors));
	for (uint32_t i = 0; i < n; i++)
		w.cursors[i] = IR_NODE_NONE;
	w.ret = ir_is_constant(last->a) || (uint32_t)last->a < x->func->n_args ?
	    export_new(x) :
	    export_own(x, last->a);
	x->out = &text;
	write_block(&w, body);
	x->out = around;
	write_reset(x, w.ret);
	for (uint32_t i = x->func->n_args; i < n; i++)
		if (w.asked[i] && x->first + i != w.ret)
			write_reset(x, x->first + i);
	begin_level(&w, 0);
	add_block(x, take(x, &text));
	*ret = w.ret;
}
