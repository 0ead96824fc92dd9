/* IR statement metadata, and lookups in the rule tree. */
#include "rego/plan/ir.h"

#include <assert.h>

struct op_info {
	const char *name, *fields;
};

static const struct op_info op_infos[] = {
#define X(name, fields, text) { #name, fields },
#include "rego/plan/ir.def"
#undef X
};

const char *
ir_op_name(enum ir_op op)
{
	assert(op < ARRAY_LEN(op_infos));
	return op_infos[op].name;
}

const char *
ir_op_fields(enum ir_op op)
{
	assert(op < ARRAY_LEN(op_infos));
	return op_infos[op].fields;
}

int32_t
ir_node_child(const struct ir_program *program, int32_t node, struct value key)
{
	const struct ir_node *at = &program->nodes[node];
	uint32_t low = 0, high = at->n_children;

	for (uint32_t middle = (uint32_t)search_hint_index(at->hints, key, high); low < high;
	    middle = low + (high - low) / 2) {
		int32_t child = at->children[middle];
		int order = value_key_cmp(program->nodes[child].key, key);

		if (order == 0)
			return child;
		if (order < 0)
			low = middle + 1;
		else
			high = middle;
	}
	return IR_NODE_NONE;
}
