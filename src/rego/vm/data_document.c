/* The `data` document: a cursor over base documents and virtual documents
 * (rules).
 *
 * A rule hides the base document at its path. Elsewhere both are visible:
 * iteration yields the base document's members first, and the full extent
 * merges both, with the base document taking precedence. A rule under a cursor
 * is evaluated lazily. */
#include "rego/vm/internal.h"

enum { INDEX_DIGITS_MAX = 18 }; /* Digits of an array index in a string. */

/* Parses an array index as a storage path allows it: "1", "01" or "+1". */
static bool
parse_array_index(struct str text, int64_t *ret)
{
	int64_t index = 0;
	size_t i = 0;
	bool minus;

	minus = text.len > 0 && text.p[0] == '-';
	if (text.len > 0 && (minus || text.p[0] == '+'))
		i++;
	if (i == text.len || text.len > INDEX_DIGITS_MAX)
		return false;
	for (; i < text.len; i++) {
		if (text.p[i] < '0' || text.p[i] > '9')
			return false;
		index = 10 * index + (text.p[i] - '0');
	}
	*ret = minus ? -index : index;
	return true;
}

struct value
doc_base_get(struct value base, struct value key)
{
	struct value found = value_get(base, key);
	char scratch[VALUE_NUMBER_TEXT];
	int64_t index;

	if (value_defined(found))
		return found;
	if (base.tag == VALUE_OBJECT && value_is_number(key))
		return value_get(base, value_string(value_number_text(key, scratch)));
	if (base.tag == VALUE_ARRAY && key.tag == VALUE_STRING &&
	    parse_array_index(value_str(key), &index))
		return value_get(base, value_int(index));
	return found;
}

struct value
doc_base_dot(const struct vm *vm, struct value base, struct value key)
{
	struct value found = doc_base_get(base, key);

	return vm->scope->merges == NULL ? found : with_scope_unmerge(vm, found);
}

struct cursor
doc_at(struct vm *vm, int32_t node)
{
	const struct ir_node *nodes = vm->program->nodes;
	struct cursor at;

	if (nodes[node].parent < 0)
		at.base = vm->scope->data;
	else /* The longest rule path bounds the recursion. */
		at.base = doc_base_dot(vm, doc_at(vm, nodes[node].parent).base, nodes[node].key);
	/* At the root, replacement is checked per child. */
	at.node = node != 0 && vm->scope->shadows != NULL && with_scope_overrides(vm, node) ?
	    IR_NODE_NONE :
	    node;
	return at;
}

/* Returns the rule under the cursor, or NULL. */
static const struct ir_func *
rule_at(const struct vm *vm, struct cursor at)
{
	return at.node >= 0 ? vm->program->nodes[at.node].func : NULL;
}

bool
doc_force(struct vm *vm, struct cursor *at)
{
	const struct ir_func *func = rule_at(vm, *at);

	if (func == NULL)
		return true;
	at->node = IR_NODE_VALUE;
	at->base = VALUE_UNDEF;
	return func->kind == IR_FUNCTION || vm_rule(vm, func, &at->base);
}

/* Looks up a key in a rule's value. For a partial rule, only that key is evaluated. */
static bool
rule_dot(struct vm *vm, const struct ir_func *func, struct value key, struct cursor *ret)
{
	struct value v = VALUE_UNDEF;

	if (func->kind == IR_PARTIAL) {
		if (!vm_rule_at_key(vm, func, key, &v))
			return false;
	} else if (func->kind != IR_FUNCTION && !vm_rule(vm, func, &v)) {
		return false;
	}
	ret->base = value_get(v, key);
	ret->node = IR_NODE_VALUE;
	return true;
}

bool
doc_dot(struct vm *vm, struct cursor at, struct value key, struct cursor *ret)
{
	const struct ir_func *func = rule_at(vm, at);
	struct cursor next = { .node = IR_NODE_NONE };

	if (func != NULL)
		return rule_dot(vm, func, key, ret);
	if (at.node == IR_NODE_VALUE) {
		next.base = value_get(at.base, key);
		next.node = IR_NODE_VALUE;
		*ret = next;
		return true;
	}
	if (at.node >= 0)
		next.node = ir_node_child(vm->program, at.node, key);
	if (next.node >= 0 && vm->scope->shadows != NULL && with_scope_overrides(vm, next.node))
		next.node = IR_NODE_NONE;
	if (rule_at(vm, next) == NULL)
		next.base = doc_base_dot(vm, at.base, key);
	*ret = next;
	return true;
}

/* Evaluates the rules below a node into an object. The longest rule path bounds
 * the recursion. */
static bool
rules_extent(struct vm *vm, int32_t node, struct value *ret)
{
	const struct ir_node *at = &vm->program->nodes[node];
	bool traced = vm->eval->trace != NULL;
	struct value_pair *pairs;
	size_t n = 0;

	if (!vm_reserve(vm, at->n_children * sizeof(*pairs)))
		return false;
	pairs = arena_array(vm->arena, at->n_children, sizeof(*pairs));
	for (uint32_t i = 0; i < at->n_children; i++) {
		int32_t id = at->children[i];
		const struct ir_node *child = &vm->program->nodes[id];
		struct value v = VALUE_UNDEF;

		if (child->hidden)
			continue;
		if (child->func == NULL) {
			if (!rules_extent(vm, id, &v))
				return false;
		} else if ((traced || child->func->kind != IR_FUNCTION) &&
		    (vm->scope->shadows == NULL || !with_scope_overrides(vm, id))) {
			if (traced ? !trace_rule_in_extent(vm, child->func, &v) :
				     !vm_rule(vm, child->func, &v))
				return false;
		}
		if (value_defined(v))
			pairs[n++] = (struct value_pair){ child->key, v };
	}
	*ret = value_object_from(pairs, n);
	return vm_check_value(vm, *ret);
}

struct value
doc_visible(struct vm *vm, struct cursor at)
{
	struct value base = at.base;
	struct value_pair *pairs;
	size_t n = 0;

	if (at.node != 0 || with_scope_overrides(vm, 0) || base.tag != VALUE_OBJECT ||
	    value_object_get_c(base, "system") == NULL)
		return base;
	pairs = arena_array(vm->arena, base.len, sizeof(*pairs));
	for (uint32_t i = 0; i < base.len; i++) {
		struct value key = base.pairs[i].key;

		if (key.tag != VALUE_STRING || !str_eq_c(value_str(key), "system"))
			pairs[n++] = base.pairs[i];
	}
	return value_object_from(pairs, n);
}

bool
doc_extent(struct vm *vm, struct cursor at, struct value *ret)
{
	struct value rules;

	if (!doc_force(vm, &at))
		return false;
	if (at.node < 0) {
		*ret = at.base;
		return true;
	}
	if (!rules_extent(vm, at.node, &rules))
		return false;
	at.base = doc_visible(vm, at);
	*ret = value_defined(at.base) ? value_merge(vm->arena, at.base, rules) : rules;
	return true;
}
