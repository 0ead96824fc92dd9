/* Telling what is done: the statements IR_TRACE, see rego/plan/trace.h.
 *
 * The order of events is that of OPA's topdown, which goes on with the
 * caller inside of a rule's solution; here the rule returns first, so what it
 * does after its result is held until the caller's expression is done. */
#include <assert.h>

#include "rego/vm/internal.h"

/* The expression that is evaluated now. */
struct traced_expr {
	const struct ast_expr *expr;
	bool passed;
};

static void
tell(struct vm *vm, struct trace_event event)
{
	if (vm->eval->trace != NULL)
		vm->eval->trace->event(vm->eval->trace->ctx, &event);
}

static struct trace_event
event_of(const struct vm *vm, enum trace_op op, const struct ir_mark *mark)
{
	return (struct trace_event){
		.op = op,
		.node = mark->node,
		.query = vm->query,
		.parent = vm->query_parent,
		.text = mark->text,
		.loc = mark->loc,
		.expr = mark->expr,
		.index = mark->position,
		.body = mark->body,
		.rule = mark->of,
		.message = "",
	};
}

/* With the variables that have values. */
static void
tell_mark(struct vm *vm, const struct frame *frame, enum trace_op op,
    const struct ir_stmt *stmt, const char *message)
{
	struct trace_event event = event_of(vm, op, stmt->mark);
	struct trace_var vars[IR_TRACE_VARS_MAX];
	bool with_vars = vm->eval->trace != NULL && vm->eval->trace->vars;

	event.message = message;
	if (stmt->mark->kind == IR_MARK_EXPR ||
	    stmt->mark->kind == IR_MARK_NEXT)
		event.node = TRACE_NODE_EXPR;
	for (unsigned i = 0; with_vars && i < stmt->n_args; i++) {
		struct value v = frame_get(frame, stmt->args[i]);

		if (value_defined(v) && v.tag != VM_BUILDER_TAG)
			vars[event.n_vars++] = (struct trace_var){
				stmt->mark->vars[i], stmt->mark->raw[i], v };
	}
	event.vars = vars;
	tell(vm, event);
}

static void
tell_order(struct vm *vm, enum trace_op op)
{
	tell(vm, (struct trace_event){ .op = op, .message = "" });
}

static bool
no_index(const struct vm *vm)
{
	return vm->eval->trace != NULL && vm->eval->trace->no_index;
}

static bool
no_early_exit(const struct vm *vm)
{
	return vm->eval->trace != NULL && vm->eval->trace->no_early_exit;
}

/* -- the index ------------------------------------------------------------ */

/* False where it is not known: a function may be looked at without a call. */
static bool
index_value(struct vm *vm, const struct ir_index_ref *ref,
    const struct value *args, struct value *ret)
{
	struct value v;

	if (ref->arg >= 0) {
		if (args != NULL)
			*ret = args[ref->arg];
		return args != NULL;
	}
	v = ref->data ? vm->world->data : vm->world->input;
	for (uint32_t i = 0; i < ref->n && value_defined(v); i++)
		v = ref->data ? doc_base_dot(vm, v, ref->path[i]) :
				value_get(v, ref->path[i]);
	*ret = v;
	return true;
}

static bool
is_at_end(struct value text, struct value affix, bool prefix)
{
	return text.tag == VALUE_STRING &&
	    (prefix ? str_starts_with : str_ends_with)(value_str(text),
		value_str(affix));
}

/* Elements that are undefined, or hold others, may be anything. */
static bool
fits_pattern(struct value v, struct value pattern)
{
	if (pattern.tag != VALUE_ARRAY)
		return value_is_collection(pattern) || value_eq(v, pattern);
	if (v.tag != VALUE_ARRAY || v.len != pattern.len)
		return false;
	for (uint32_t i = 0; i < v.len; i++)
		if (value_defined(pattern.items[i]) &&
		    !value_is_collection(pattern.items[i]) &&
		    !value_eq(v.items[i], pattern.items[i]))
			return false;
	return true;
}

static bool
fits_glob(struct value v, const struct ir_index_condition *condition)
{
	struct value pattern = condition->value;
	struct str part;
	uint32_t i = 0;

	if (v.tag != VALUE_STRING)
		return fits_pattern(v, pattern);
	for (size_t at = 0; index_next_part(value_str(v), condition->text, &at,
	    &part); i++)
		if (i == pattern.len || (value_defined(pattern.items[i]) &&
			!str_eq(value_str(pattern.items[i]), part)))
			return false;
	return i == pattern.len;
}

static bool
condition_holds(const struct ir_index_condition *condition, struct value v)
{
	bool prefix = condition->test == IR_INDEX_PREFIX, found;

	switch (condition->test) {
	case IR_INDEX_DEFINED:
		return true;
	case IR_INDEX_EQUAL:
		return fits_pattern(v, condition->value);
	case IR_INDEX_GLOB:
		return fits_glob(v, condition);
	case IR_INDEX_MEMBER:
	case IR_INDEX_PREFIX:
	case IR_INDEX_SUFFIX:
		break;
	}
	found = condition->test != IR_INDEX_MEMBER &&
	    is_at_end(v, condition->value, prefix);
	for (uint32_t i = 0; value_is_collection(v) && !found && i < v.len;
	     i++) {
		struct value item = v.tag == VALUE_OBJECT ? v.pairs[i].val :
							    v.items[i];

		found = condition->test == IR_INDEX_MEMBER ?
		    value_eq(item, condition->value) :
		    is_at_end(item, condition->value, prefix);
	}
	return found;
}

/* All conditions on one document are alternatives. */
static bool
index_holds(struct vm *vm, const struct ir_index_rule *rule,
    const struct value *args)
{
	for (uint32_t i = 0; i < rule->n_conditions; i++) {
		const struct ir_index_condition *c = &rule->conditions[i];
		struct value v;
		bool holds = false;

		if (c->document != i || !index_value(vm, &c->ref, args, &v))
			continue;
		if (!value_defined(v))
			return false;
		for (uint32_t k = i; !holds && k < rule->n_conditions; k++)
			holds = rule->conditions[k].document == c->document &&
			    condition_holds(&rule->conditions[k], v);
		if (!holds)
			return false;
	}
	return true;
}

/* Is the function called to see if it holds, or for its value? */
static bool
is_test(const struct vm *vm, const struct ir_func *func)
{
	const struct ast_expr *expr = vm->expr != NULL ? vm->expr->expr : NULL;

	return func->kind == IR_FUNCTION && expr != NULL &&
	    expr->kind == EXPR_CALL && expr->call.n == func->n_args + 1;
}

void
trace_index(struct vm *vm, struct frame *frame, const struct value *args)
{
	const struct ir_index *index = frame->func->index;
	struct value common = VALUE_UNDEF;
	uint32_t n_groups = 0, group = UINT32_MAX;
	struct trace_event event = { .op = TRACE_INDEX,
		.node = TRACE_NODE_EXPR, .query = vm->query,
		.parent = vm->query_parent, .loc = vm->expr_loc };
	bool *matched;

	if (index == NULL)
		return;
	frame->is_test = is_test(vm, frame->func);
	matched = arena_zalloc(vm->arena, index->n + 1);
	frame->early = index->single && !no_early_exit(vm);
	for (uint32_t i = 0; i < index->n; i++) {
		const struct ir_index_rule *rule = &index->rules[i];

		matched[i] = no_index(vm) || index_holds(vm, rule, args);
		if (!matched[i])
			continue;
		n_groups += rule->group != group;
		group = rule->group;
		frame->early = frame->early && rule->constant &&
		    (!value_defined(common) || value_eq(common, rule->value));
		common = rule->value;
	}
	frame->matched = matched;
	event.text = str_from_c(frame->func->name);
	event.message = arena_printf(vm->arena, "(matched %u rule%s%s)",
	    n_groups, n_groups == 1 ? "" : "s",
	    frame->early || (n_groups == 0 && !no_early_exit(vm)) ?
	    ", early exit" : "");
	tell(vm, event);
}

void
trace_value(struct vm *vm, const struct ir_func *func, struct value value)
{
	tell(vm, (struct trace_event){ .op = TRACE_VALUE, .message = "",
		.text = str_from_c(func->name), .value = value });
}

void
trace_leave(struct vm *vm)
{
	tell_order(vm, TRACE_HOLD_END);
}

bool
trace_rule_apart(struct vm *vm, const struct ir_func *func, struct value *ret)
{
	bool ok;

	if (func->kind == IR_FUNCTION) {
		trace_index(vm, &(struct frame){ .func = func }, NULL);
		return true;
	}
	tell_order(vm, TRACE_APART);
	ok = vm_rule(vm, func, ret);
	tell_order(vm, TRACE_RELEASE);
	return ok;
}

/* -- functions ------------------------------------------------------------ */

enum { TRACED_CALLS = 16384 }; /* slots of their table */

/* A call of a traced function. Other calls are remembered as long as there is room,
 * and by where their arguments are; here it is told what was done, so that it
 * must be what OPA does: equal calls are one, if they had a result. */
struct traced_call {
	struct traced_call *next;
	const struct ir_func *func;
	const struct world *world;
	uint64_t hash;
	struct value result;
	struct value args[];
};

static bool
traced_equal(const struct traced_call *call, const struct value *args)
{
	for (uint32_t i = 0; i < call->func->n_args; i++)
		if (!value_eq(call->args[i], args[i]))
			return false;
	return true;
}

bool
trace_call(struct vm *vm, const struct ir_func *func, const struct value *args,
    struct value *ret)
{
	struct traced_call **slot, *call;
	uint64_t hash = func->id;

	for (uint32_t i = 0; i < func->n_args; i++)
		hash = hash * 31 + value_hash(args[i]);
	if (vm->traced_calls == NULL)
		vm->traced_calls = arena_zalloc(vm->arena,
		    TRACED_CALLS * sizeof(struct traced_call *));
	slot = &vm->traced_calls[hash % TRACED_CALLS];
	for (call = *slot; call != NULL; call = call->next) {
		if (!vm_step(vm))
			return false;
		if (call->hash != hash || call->func != func ||
		    call->world != vm->world || !traced_equal(call, args))
			continue;
		trace_index(vm, &(struct frame){ .func = func }, args);
		*ret = call->result;
		return true;
	}
	if (!vm_enter(vm, func, args, ret))
		return false;
	if (!value_defined(*ret))
		return true;
	call = arena_alloc(vm->arena,
	    sizeof(*call) + func->n_args * sizeof(call->args[0]));
	*call = (struct traced_call){ *slot, func, vm->world, hash, *ret };
	for (uint32_t i = 0; i < func->n_args; i++)
		call->args[i] = args[i];
	*slot = call;
	return true;
}

/* -- statements ----------------------------------------------------------- */

static int
trace_enter(struct vm *vm, struct frame *frame, const struct ir_stmt *stmt)
{
	const struct ir_mark *mark = stmt->mark;
	uint64_t query = vm->query, parent = vm->query_parent;
	const struct ast_loc *loc = vm->expr_loc;
	struct traced_query own = { .up = vm->traced, .frame = frame,
		.rule = mark->of };
	int how;

	if (mark->node == TRACE_NODE_RULE && frame->matched != NULL &&
	    mark->rule != (uint32_t)IR_INDEX_NONE &&
	    !frame->matched[mark->rule])
		return 0;
	vm->query_parent = query;
	vm->query = own.number = vm->n_queries++;
	vm->traced = &own;
	tell_mark(vm, frame, TRACE_ENTER, stmt, "");
	how = vm_exec(vm, frame, stmt->block);
	vm->traced = own.up;
	vm->query = query;
	vm->query_parent = parent;
	vm->expr_loc = loc;
	return how;
}

static int
trace_expr(struct vm *vm, struct frame *frame, const struct ir_stmt *stmt)
{
	struct traced_expr *outer = vm->expr, own = { stmt->mark->expr, false };
	const struct ast_loc *loc = vm->expr_loc;
	const struct ir_place *before = vm->traced->at;
	int how;

	vm->expr = &own;
	vm->expr_loc = stmt->mark->loc;
	vm->traced->at = &stmt->mark->place;
	tell_mark(vm, frame, TRACE_EVAL, stmt, "");
	how = vm_exec(vm, frame, stmt->block);
	vm->traced->at = before;
	if (how == VM_HALT)
		return how;
	tell_order(vm, how == VM_RETURN || (how != 0 && vm->traced->early) ?
		TRACE_RELEASE_EARLY : TRACE_RELEASE);
	if (!own.passed)
		tell_mark(vm, frame, TRACE_FAIL, stmt, "");
	vm->expr = outer;
	vm->expr_loc = loc;
	return how;
}

static int
trace_next(struct vm *vm, struct frame *frame, const struct ir_stmt *stmt)
{
	struct traced_expr *own = vm->expr;
	const struct ast_loc *loc = vm->expr_loc;
	int how;

	own->passed = true;
	how = vm_exec(vm, frame, stmt->block);
	if (how == VM_HALT)
		return how;
	vm->expr = own;
	vm->expr_loc = loc;
	if (!stmt->mark->silent)
		tell_mark(vm, frame, TRACE_REDO, stmt, "");
	return how;
}

/* Told only where the head does not fit. */
static int
trace_head(struct vm *vm, struct frame *frame, const struct ir_stmt *stmt)
{
	struct traced_expr *outer = vm->expr, own = { 0 };
	int how;

	vm->expr = &own;
	how = vm_exec(vm, frame, stmt->block);
	if (how != VM_HALT && !own.passed)
		tell_mark(vm, frame, TRACE_FAIL, stmt, "");
	vm->expr = outer;
	return how;
}

static int
trace_exit(struct vm *vm, struct frame *frame, const struct ir_stmt *stmt)
{
	const struct ir_mark *mark = stmt->mark;
	bool early = mark->early || (mark->holds && frame->early);
	int how;

	vm->traced->early |= early;
	tell_mark(vm, frame, TRACE_EXIT, stmt, early ? "early" : "");
	how = vm_exec(vm, frame, stmt->block);
	if (how == VM_HALT)
		return how;
	if (mark->holds && !frame->held) {
		tell(vm, (struct trace_event){ .op = TRACE_HOLD,
			.parent = vm->query_parent,
			.text = mark->text, .message = "",
			.value = frame_get(frame, stmt->a) });
		frame->held = true;
	}
	if (!frame->is_test || frame_get(frame, stmt->a).tag != VALUE_FALSE)
		tell_mark(vm, frame, TRACE_REDO, stmt, "");
	if (how == 0 && mark->holds && early && !mark->is_default) {
		frame->result = frame_get(frame, stmt->a);
		return VM_RETURN;
	}
	return how;
}

static void
every_turn(struct frame *frame, const struct ir_stmt *stmt, struct value domain,
    uint32_t i)
{
	struct value *locals = frame->locals;

	if (domain.tag == VALUE_OBJECT) {
		locals[stmt->target] = domain.pairs[i].key;
		locals[stmt->b] = domain.pairs[i].val;
	} else {
		locals[stmt->b] = domain.items[i];
		locals[stmt->target] = domain.tag == VALUE_ARRAY ?
		    value_int(i) : domain.items[i];
	}
}

static int
trace_every_stmt(struct vm *vm, struct frame *frame, const struct ir_stmt *stmt)
{
	struct value domain = frame_get(frame, stmt->a);
	uint64_t query = vm->query, parent = vm->query_parent;
	struct traced_query own = { .up = vm->traced, .frame = frame,
		.at = &stmt->mark->domain };
	struct trace_event event;
	bool all = true;
	int how = 1;

	if (!value_is_collection(domain)) {
		/* As of the expression, which opa tells once more. */
		tell_mark(vm, frame, TRACE_FAIL, stmt, "");
		return 1;
	}
	vm->query_parent = query;
	vm->query = own.number = vm->n_queries++;
	own.up->at = &stmt->mark->place;
	tell_mark(vm, frame, TRACE_ENTER, stmt, "");
	event = event_of(vm, TRACE_EVAL, stmt->mark);
	event.text = stmt->mark->generator;
	event.expr = NULL;
	event.index = 0;
	tell(vm, event);
	for (uint32_t i = 0; i < domain.len; i++) {
		every_turn(frame, stmt, domain, i);
		if (all) {
			vm->traced = &own;
			how = vm_exec(vm, frame, stmt->block);
			vm->traced = own.up;
			if (how == VM_HALT)
				return how;
			all = how == 1;
			tell_mark(vm, frame, TRACE_REDO, stmt, "");
		}
		event.op = TRACE_REDO;
		tell(vm, event);
		if (!vm_step(vm))
			return VM_HALT;
	}
	tell_order(vm, TRACE_RELEASE);
	if (all) {
		tell_order(vm, TRACE_HOLD);
		tell_mark(vm, frame, TRACE_EXIT, stmt, "");
		tell_order(vm, TRACE_HOLD_END);
	} else {
		tell_mark(vm, frame, TRACE_FAIL, stmt, "");
	}
	vm->query = query;
	vm->query_parent = parent;
	return all ? 0 : 1;
}

int
vm_trace(struct vm *vm, struct frame *frame, const struct ir_stmt *stmt)
{
	struct trace_event event;
	struct value text;

	switch (stmt->mark->kind) {
	case IR_MARK_ENTER:
		return trace_enter(vm, frame, stmt);
	case IR_MARK_EXIT:
		return trace_exit(vm, frame, stmt);
	case IR_MARK_EXPR:
		return trace_expr(vm, frame, stmt);
	case IR_MARK_NEXT:
		return trace_next(vm, frame, stmt);
	case IR_MARK_HEAD:
		return trace_head(vm, frame, stmt);
	case IR_MARK_EVERY:
		return trace_every_stmt(vm, frame, stmt);
	case IR_MARK_NOTE:
		text = frame_get(frame, stmt->a);
		event = event_of(vm, TRACE_NOTE, stmt->mark);
		if (text.tag == VALUE_STRING)
			event.message = arena_strndup(vm->arena,
			    value_str(text).p, value_str(text).len);
		tell(vm, event);
		break;
	}
	return 0;
}
