/* Runs IR_TRACE statements and emits the trace events of rego/plan/trace.h.
 *
 * Events follow the order of OPA's topdown evaluator, which continues the
 * caller inside a rule's solution. Here the rule returns first, so its events
 * after the result are deferred until the calling expression is finished. */
#include <assert.h>

#include "rego/vm/internal.h"

/* The expression being evaluated. */
struct traced_expr {
	const struct ast_expr *expr;
	bool passed;
};

static void
emit_event(struct vm *vm, struct trace_event event)
{
	if (vm->eval->trace != NULL)
		vm->eval->trace->event(vm->eval->trace->ctx, &event);
}

static struct trace_event
new_event(const struct vm *vm, enum trace_op op, const struct ir_mark *mark)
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
		.rule = mark->ast_rule,
		.message = "",
	};
}

/* Emits the event of a trace statement, with the defined variables. */
static void
emit_mark_event(struct vm *vm, const struct frame *frame, enum trace_op op,
    const struct ir_stmt *stmt, const char *message)
{
	struct trace_event event = new_event(vm, op, stmt->mark);
	struct trace_var vars[IR_TRACE_VARS_MAX];
	bool with_vars = vm->eval->trace != NULL && vm->eval->trace->vars;

	event.message = message;
	if (stmt->mark->kind == IR_MARK_EXPR || stmt->mark->kind == IR_MARK_NEXT)
		event.node = TRACE_NODE_EXPR;
	for (unsigned i = 0; with_vars && i < stmt->n_args; i++) {
		struct value v = frame_get(frame, stmt->args[i]);

		if (value_defined(v) && v.tag != VM_BUILDER_TAG)
			vars[event.n_vars++] = (struct trace_var){ stmt->mark->vars[i],
				stmt->mark->raw[i], v };
	}
	event.vars = vars;
	emit_event(vm, event);
}

static void
emit_marker(struct vm *vm, enum trace_op op)
{
	emit_event(vm, (struct trace_event){ .op = op, .message = "" });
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

/* OPA's rule index */

/* Reads an indexed document. Returns false for an argument if the function is
 * not being called. */
static bool
index_value(struct vm *vm, const struct ir_index_ref *ref, const struct value *args,
    struct value *ret)
{
	struct value v;

	if (ref->arg >= 0) {
		if (args != NULL)
			*ret = args[ref->arg];
		return args != NULL;
	}
	v = ref->data ? vm->scope->data : vm->scope->input;
	for (uint32_t i = 0; i < ref->n && value_defined(v); i++)
		v = ref->data ? doc_base_dot(vm, v, ref->path[i]) : value_get(v, ref->path[i]);
	*ret = v;
	return true;
}

static bool
has_prefix_or_suffix(struct value text, struct value affix, bool prefix)
{
	return text.tag == VALUE_STRING &&
	    (prefix ? str_starts_with : str_ends_with)(value_str(text), value_str(affix));
}

/* Matches a value against a pattern, in which undefined and collection elements
 * are wildcards. */
static bool
matches_pattern(struct value v, struct value pattern)
{
	if (pattern.tag != VALUE_ARRAY)
		return value_is_collection(pattern) || value_eq(v, pattern);
	if (v.tag != VALUE_ARRAY || v.len != pattern.len)
		return false;
	for (uint32_t i = 0; i < v.len; i++)
		if (value_defined(pattern.items[i]) && !value_is_collection(pattern.items[i]) &&
		    !value_eq(v.items[i], pattern.items[i]))
			return false;
	return true;
}

static bool
matches_glob(struct value v, const struct ir_index_condition *condition)
{
	struct value pattern = condition->value;
	struct str part;
	uint32_t i = 0;

	if (v.tag != VALUE_STRING)
		return matches_pattern(v, pattern);
	for (size_t at = 0; index_next_part(value_str(v), condition->text, &at, &part); i++)
		if (i == pattern.len ||
		    (value_defined(pattern.items[i]) && !str_eq(value_str(pattern.items[i]), part)))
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
		return matches_pattern(v, condition->value);
	case IR_INDEX_GLOB:
		return matches_glob(v, condition);
	case IR_INDEX_MEMBER:
	case IR_INDEX_PREFIX:
	case IR_INDEX_SUFFIX:
		break;
	}
	found = condition->test != IR_INDEX_MEMBER &&
	    has_prefix_or_suffix(v, condition->value, prefix);
	for (uint32_t i = 0; value_is_collection(v) && !found && i < v.len; i++) {
		struct value item = v.tag == VALUE_OBJECT ? v.pairs[i].val : v.items[i];

		found = condition->test == IR_INDEX_MEMBER ?
		    value_eq(item, condition->value) :
		    has_prefix_or_suffix(item, condition->value, prefix);
	}
	return found;
}

/* Returns true if the rule is a candidate. The conditions on one document are
 * alternatives. */
static bool
index_holds(struct vm *vm, const struct ir_index_rule *rule, const struct value *args)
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

/* Returns true if the function is called as a condition, without an output operand. */
static bool
is_test(const struct vm *vm, const struct ir_func *func)
{
	const struct ast_expr *expr = vm->expr != NULL ? vm->expr->expr : NULL;

	return func->kind == IR_FUNCTION && expr != NULL && expr->kind == EXPR_CALL &&
	    expr->call.n == func->n_args + 1;
}

void
trace_index(struct vm *vm, struct frame *frame, const struct value *args)
{
	const struct ir_index *index = frame->func->index;
	struct value common = VALUE_UNDEF;
	uint32_t n_groups = 0, group = UINT32_MAX;
	struct trace_event event = { .op = TRACE_INDEX,
		.node = TRACE_NODE_EXPR,
		.query = vm->query,
		.parent = vm->query_parent,
		.loc = vm->expr_loc };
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
	event.message = arena_printf(vm->arena, "(matched %u rule%s%s)", n_groups,
	    n_groups == 1 ? "" : "s",
	    frame->early || (n_groups == 0 && !no_early_exit(vm)) ? ", early exit" : "");
	emit_event(vm, event);
}

void
trace_value(struct vm *vm, const struct ir_func *func, struct value value)
{
	emit_event(vm,
	    (struct trace_event){
		.op = TRACE_VALUE, .message = "", .text = str_from_c(func->name), .value = value });
}

void
trace_leave(struct vm *vm)
{
	emit_marker(vm, TRACE_HOLD_END);
}

bool
trace_rule_in_extent(struct vm *vm, const struct ir_func *func, struct value *ret)
{
	bool ok;

	if (func->kind == IR_FUNCTION) {
		trace_index(vm, &(struct frame){ .func = func }, NULL);
		return true;
	}
	emit_marker(vm, TRACE_DETACHED);
	ok = vm_rule(vm, func, ret);
	emit_marker(vm, TRACE_RELEASE);
	return ok;
}

/* Functions */

enum { TRACED_CALLS = 16384 }; /* Hash table buckets. */

/* A memoized call of a traced function. Unlike the bounded cache in call.c, it
 * must match OPA's behavior: calls with equal arguments run once if they have a
 * result. */
struct traced_call {
	struct traced_call *next;
	const struct ir_func *func;
	const struct with_scope *scope;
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
trace_call(struct vm *vm, const struct ir_func *func, const struct value *args, struct value *ret)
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
		if (call->hash != hash || call->func != func || call->scope != vm->scope ||
		    !traced_equal(call, args))
			continue;
		trace_index(vm, &(struct frame){ .func = func }, args);
		*ret = call->result;
		return true;
	}
	if (!vm_enter(vm, func, args, ret))
		return false;
	if (!value_defined(*ret))
		return true;
	call = arena_alloc(vm->arena, sizeof(*call) + func->n_args * sizeof(call->args[0]));
	*call = (struct traced_call){ *slot, func, vm->scope, hash, *ret };
	for (uint32_t i = 0; i < func->n_args; i++)
		call->args[i] = args[i];
	*slot = call;
	return true;
}

/* Statements */

static int
trace_enter(struct vm *vm, struct frame *frame, const struct ir_stmt *stmt)
{
	const struct ir_mark *mark = stmt->mark;
	uint64_t query = vm->query, parent = vm->query_parent;
	const struct ast_loc *loc = vm->expr_loc;
	struct traced_query own = { .up = vm->traced, .frame = frame, .rule = mark->ast_rule };
	int status;

	if (mark->node == TRACE_NODE_RULE && frame->matched != NULL &&
	    mark->rule != (uint32_t)IR_INDEX_NONE && !frame->matched[mark->rule])
		return 0;
	vm->query_parent = query;
	vm->query = own.number = vm->n_queries++;
	vm->traced = &own;
	emit_mark_event(vm, frame, TRACE_ENTER, stmt, "");
	status = vm_exec(vm, frame, stmt->block);
	vm->traced = own.up;
	vm->query = query;
	vm->query_parent = parent;
	vm->expr_loc = loc;
	return status;
}

static int
trace_expr(struct vm *vm, struct frame *frame, const struct ir_stmt *stmt)
{
	struct traced_expr *outer = vm->expr, own = { stmt->mark->expr, false };
	const struct ast_loc *loc = vm->expr_loc;
	const struct ir_source_map *before = vm->traced->at;
	int status;

	vm->expr = &own;
	vm->expr_loc = stmt->mark->loc;
	vm->traced->at = &stmt->mark->place;
	emit_mark_event(vm, frame, TRACE_EVAL, stmt, "");
	status = vm_exec(vm, frame, stmt->block);
	vm->traced->at = before;
	if (status == VM_HALT)
		return status;
	emit_marker(vm,
	    status == VM_RETURN || (status != 0 && vm->traced->early) ? TRACE_RELEASE_EARLY :
									TRACE_RELEASE);
	if (!own.passed)
		emit_mark_event(vm, frame, TRACE_FAIL, stmt, "");
	vm->expr = outer;
	vm->expr_loc = loc;
	return status;
}

static int
trace_next(struct vm *vm, struct frame *frame, const struct ir_stmt *stmt)
{
	struct traced_expr *own = vm->expr;
	const struct ast_loc *loc = vm->expr_loc;
	int status;

	own->passed = true;
	status = vm_exec(vm, frame, stmt->block);
	if (status == VM_HALT)
		return status;
	vm->expr = own;
	vm->expr_loc = loc;
	if (!stmt->mark->silent)
		emit_mark_event(vm, frame, TRACE_REDO, stmt, "");
	return status;
}

/* Runs a head match, which emits an event only if it fails. */
static int
trace_head(struct vm *vm, struct frame *frame, const struct ir_stmt *stmt)
{
	struct traced_expr *outer = vm->expr, own = { 0 };
	int status;

	vm->expr = &own;
	status = vm_exec(vm, frame, stmt->block);
	if (status != VM_HALT && !own.passed)
		emit_mark_event(vm, frame, TRACE_FAIL, stmt, "");
	vm->expr = outer;
	return status;
}

static int
trace_exit(struct vm *vm, struct frame *frame, const struct ir_stmt *stmt)
{
	const struct ir_mark *mark = stmt->mark;
	bool early = mark->early || (mark->is_result && frame->early);
	int status;

	vm->traced->early |= early;
	emit_mark_event(vm, frame, TRACE_EXIT, stmt, early ? "early" : "");
	status = vm_exec(vm, frame, stmt->block);
	if (status == VM_HALT)
		return status;
	if (mark->is_result && !frame->held) {
		emit_event(vm,
		    (struct trace_event){ .op = TRACE_HOLD,
			.parent = vm->query_parent,
			.text = mark->text,
			.message = "",
			.value = frame_get(frame, stmt->a) });
		frame->held = true;
	}
	if (!frame->is_test || frame_get(frame, stmt->a).tag != VALUE_FALSE)
		emit_mark_event(vm, frame, TRACE_REDO, stmt, "");
	if (status == 0 && mark->is_result && early && !mark->is_default) {
		frame->result = frame_get(frame, stmt->a);
		return VM_RETURN;
	}
	return status;
}

static void
load_every_element(struct frame *frame, const struct ir_stmt *stmt, struct value domain, uint32_t i)
{
	struct value *locals = frame->locals;

	if (domain.tag == VALUE_OBJECT) {
		locals[stmt->target] = domain.pairs[i].key;
		locals[stmt->b] = domain.pairs[i].val;
	} else {
		locals[stmt->b] = domain.items[i];
		locals[stmt->target] = domain.tag == VALUE_ARRAY ? value_int(i) : domain.items[i];
	}
}

static int
trace_every_stmt(struct vm *vm, struct frame *frame, const struct ir_stmt *stmt)
{
	struct value domain = frame_get(frame, stmt->a);
	uint64_t query = vm->query, parent = vm->query_parent;
	struct traced_query own = { .up = vm->traced, .frame = frame, .at = &stmt->mark->domain };
	struct trace_event event;
	bool all = true;
	int status = 1;

	if (!value_is_collection(domain)) {
		/* OPA reports the failure of the expression twice. */
		emit_mark_event(vm, frame, TRACE_FAIL, stmt, "");
		return 1;
	}
	vm->query_parent = query;
	vm->query = own.number = vm->n_queries++;
	own.up->at = &stmt->mark->place;
	emit_mark_event(vm, frame, TRACE_ENTER, stmt, "");
	event = new_event(vm, TRACE_EVAL, stmt->mark);
	event.text = stmt->mark->generator;
	event.expr = NULL;
	event.index = 0;
	emit_event(vm, event);
	for (uint32_t i = 0; i < domain.len; i++) {
		load_every_element(frame, stmt, domain, i);
		if (all) {
			vm->traced = &own;
			status = vm_exec(vm, frame, stmt->block);
			vm->traced = own.up;
			if (status == VM_HALT)
				return status;
			all = status == 1;
			emit_mark_event(vm, frame, TRACE_REDO, stmt, "");
		}
		event.op = TRACE_REDO;
		emit_event(vm, event);
		if (!vm_step(vm))
			return VM_HALT;
	}
	emit_marker(vm, TRACE_RELEASE);
	if (all) {
		emit_marker(vm, TRACE_HOLD);
		emit_mark_event(vm, frame, TRACE_EXIT, stmt, "");
		emit_marker(vm, TRACE_HOLD_END);
	} else {
		emit_mark_event(vm, frame, TRACE_FAIL, stmt, "");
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
		event = new_event(vm, TRACE_NOTE, stmt->mark);
		if (text.tag == VALUE_STRING)
			event.message = arena_strndup(vm->arena, value_str(text).p,
			    value_str(text).len);
		emit_event(vm, event);
		break;
	}
	return 0;
}
