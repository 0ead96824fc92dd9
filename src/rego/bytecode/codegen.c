/* Bytecode generation: flattens IR blocks into instructions and jumps, with
 * instruction selection. Fuses a statement with the test of its result
 * (superinstructions), and assigns inline cache entries. */
#include <assert.h>

#include "rego/bytecode/peephole.h"
#include "rego/bytecode/rule_index.h"
#include "rego/bytecode/const_regex.h"

/* The use count and memoization slot of a document path. */
struct path {
	unsigned uses;
	int32_t slot;
};

/* A jump target that is resolved later. */
typedef int32_t label;

struct codegen {
	struct arena *arena;
	struct map *paths; /* Keyed by root and keys; NULL disables memoization. */
	struct pattern_set *patterns; /* The policy's regexes, or NULL. */
	const struct ir_func *func;
	struct draft draft; /* Its jumps still refer to labels. */
	VEC(int32_t) label_positions; /* The position of each label. */
	VEC(label) ends; /* The ends of the open blocks, innermost last. */
	unsigned loops; /* The loop nesting depth. */
	uint32_t first_state; /* The first local of the outermost loop's state. */
	uint32_t *reads; /* From use_counts_compute(). */
	uint32_t n_key_caches; /* Inline cache entries assigned so far. */
};

/* Document paths */

/* Returns true if memoizing the path pays off. Two input keys are as fast to
 * look up as the memo. */
static bool
is_long_path(const struct ir_stmt *stmt)
{
	return (stmt->op == IR_INPUT && stmt->n_args > 2) ||
	    (stmt->op == IR_DATA && stmt->n_args > 0);
}

/* Counts the uses of each path; a use that can repeat counts twice. IR_NEST_MAX
 * bounds the recursion. */
static void
count_paths(struct codegen *m, const struct ir_block *block, unsigned uses)
{
	struct buf name = { 0 };

	for (uint32_t i = 0; i < block->n; i++) {
		const struct ir_stmt *stmt = &block->stmts[i];
		struct path *path;

		if (stmt->block != NULL)
			count_paths(m, stmt->block, stmt->op == IR_SCAN ? 2 : uses);
		if (!is_long_path(stmt))
			continue;
		index_name_path(m->func, stmt, &name);
		path = map_get(m->paths, buf_str(&name));
		if (path == NULL) {
			path = arena_zalloc(m->arena, sizeof(*path));
			map_put(m->paths,
			    str_from(arena_strndup(m->arena, name.data, name.len), name.len), path);
		}
		path->uses += uses;
	}
	buf_fini(&name);
}

static int32_t
get_memo_slot(const struct codegen *m, const struct ir_stmt *stmt)
{
	struct buf name = { 0 };
	const struct path *path;

	if (m->paths == NULL || !is_long_path(stmt))
		return CODE_NO_SLOT;
	index_name_path(m->func, stmt, &name);
	path = map_get(m->paths, buf_str(&name));
	buf_fini(&name);
	return path != NULL ? path->slot : CODE_NO_SLOT; /* An index may use uncounted paths. */
}

/* Instructions */

static label
new_label(struct codegen *m)
{
	vec_push(&m->label_positions, -1);
	return (label)m->label_positions.n - 1;
}

static void
place(struct codegen *m, label at)
{
	m->label_positions.items[at] = (int32_t)m->draft.instrs.n;
}

/* Returns the label that a break of `n` levels jumps to. */
static label
break_label(const struct codegen *m, uint32_t n)
{
	return m->ends.items[n < m->ends.n ? m->ends.n - 1 - n : 0];
}

/* Adds an instruction for a statement. */
static struct code_instr *
add(struct codegen *m, enum code_op op, const struct ir_stmt *stmt)
{
	vec_push(&m->draft.instrs,
	    ((struct code_instr){ .op = (uint8_t)op,
		.target = stmt->target,
		.a = stmt->a,
		.b = stmt->b,
		.fail = break_label(m, 0),
		.stmt = stmt }));
	return &vec_last(&m->draft.instrs);
}

static void
add_jump(struct codegen *m, const struct ir_stmt *stmt, label to)
{
	add(m, CODE_JUMP, stmt)->fail = to;
}

/* Adds a statement for the IR interpreter, followed by a jump table: a break of
 * n levels takes the n-th jump. */
static void
add_plain(struct codegen *m, const struct ir_stmt *stmt)
{
	uint32_t jumps = stmt->block != NULL ? (uint32_t)m->ends.n : 0;
	label after = new_label(m);

	add(m, CODE_PLAIN, stmt)->n = after;
	for (uint32_t n = 1; n <= jumps; n++)
		add_jump(m, stmt, break_label(m, n));
	place(m, after);
}

/* Builtins */

static void
add_builtin(struct codegen *m, const struct ir_stmt *stmt)
{
	const struct intrinsic *intrinsic = intrinsic_find(stmt);
	struct code_instr *instr = add(m, CODE_BUILTIN, stmt);

	if (intrinsic != NULL) {
		instr->op = (uint8_t)intrinsic->op;
		instr->mode = intrinsic->mode;
		instr->a = stmt->args[0];
		instr->b = stmt->n_args > 1 ? stmt->args[1] : 0;
	} else if (m->patterns != NULL && intrinsic_is_standard(stmt->builtin)) {
		patterns_add(m->patterns, m->func, stmt);
	}
}

/* Fuses the test for false into the instruction. */
static void
mark_tested(struct codegen *m, struct code_instr *instr)
{
	instr->test = true;
	if (instr->op == CODE_COMPARE && m->reads[instr->target] == 1 &&
	    !ir_is_constant(instr->a) && ir_is_constant(instr->b) &&
	    value_is_number(m->func->constants[~instr->b]))
		instr->op = CODE_BOUND;
}

/* Literals */

/* Returns a copy of an object statement with its keys sorted, or NULL unless
 * the keys are distinct constants. */
static const struct ir_stmt *
sort_keys(struct codegen *m, const struct ir_stmt *stmt)
{
	const struct value *constants = m->func->constants;
	struct ir_stmt *sorted = arena_memdup(m->arena, stmt, sizeof(*stmt));
	ir_operand *args = arena_memdup(m->arena, stmt->args, stmt->n_args * sizeof(*args));

	for (unsigned i = 0; i < stmt->n_args; i += 2) {
		ir_operand key = args[i], value = args[i + 1];
		unsigned at = i;
		int order = 1;

		if (!ir_is_constant(key))
			return NULL;
		for (; at > 0; at -= 2) {
			order = value_cmp(constants[~key], constants[~args[at - 2]]);
			if (order >= 0)
				break;
			args[at] = args[at - 2];
			args[at + 1] = args[at - 1];
		}
		if (order == 0)
			return NULL;
		args[at] = key;
		args[at + 1] = value;
	}
	sorted->args = args;
	return sorted;
}

/* Statements */

static void add_block(struct codegen *m, const struct ir_block *block);

/* Counts the statements of a block, excluding loop bodies. */
static uint32_t
count_stmts(const struct ir_block *block)
{
	uint32_t n = block->n;

	for (uint32_t i = 0; i < block->n; i++)
		if (block->stmts[i].block != NULL && block->stmts[i].op != IR_SCAN)
			n += count_stmts(block->stmts[i].block);
	return n;
}

static uint8_t
block_fuel(const struct ir_block *block)
{
	return (uint8_t)MIN(1 + count_stmts(block) / CODE_STATEMENTS, (uint32_t)CODE_STEPS_MAX);
}

static void
add_scan(struct codegen *m, const struct ir_stmt *stmt)
{
	uint32_t state = m->first_state + m->loops * CODE_LOOP_LOCALS;
	label body = new_label(m), after = new_label(m);
	struct code_instr *instr = add(m, CODE_SCAN, stmt);

	instr->n = (int32_t)state;
	instr->mode = m->reads[stmt->target] > 0;
	instr->fail = after;
	m->draft.n_locals = MAX(m->draft.n_locals, state + CODE_LOOP_LOCALS);
	m->loops++;
	place(m, body);
	add_block(m, stmt->block);
	m->loops--;
	instr = add(m, CODE_TURN, stmt);
	instr->n = (int32_t)state;
	instr->mode = m->reads[stmt->target] > 0;
	instr->count = block_fuel(stmt->block);
	instr->fail = body;
	place(m, after);
}

static void
add_object(struct codegen *m, const struct ir_stmt *stmt)
{
	const struct ir_stmt *sorted = sort_keys(m, stmt);

	if (sorted != NULL)
		add(m, CODE_MAKE_OBJECT, sorted);
	else
		add_plain(m, stmt);
}

/* Finds the instruction that has the same fields as the statement. */
static bool
find_same(enum ir_op op, enum code_op *ret)
{
	static const struct {
		enum ir_op ir;
		enum code_op code;
	} same[] = {
		{ IR_RETURN, CODE_RETURN },
		{ IR_RESULT, CODE_ROW },
		{ IR_DOT, CODE_DOT },
		{ IR_NOT_FALSE, CODE_NOT_FALSE },
		{ IR_IS_DEFINED, CODE_IS_DEFINED },
		{ IR_IS_UNDEFINED, CODE_IS_UNDEFINED },
		{ IR_RESET, CODE_RESET },
		{ IR_ASSIGN, CODE_ASSIGN },
		{ IR_ASSIGN_ONCE, CODE_ASSIGN_ONCE },
		{ IR_MAKE_ARRAY, CODE_MAKE_ARRAY },
		{ IR_BEGIN_ARRAY, CODE_BEGIN },
		{ IR_BEGIN_SET, CODE_BEGIN },
		{ IR_BEGIN_OBJECT, CODE_BEGIN },
		{ IR_APPEND, CODE_APPEND },
		{ IR_INSERT, CODE_INSERT },
		{ IR_FINISH, CODE_FINISH },
		{ IR_DATA_DOT, CODE_DATA_DOT },
	};

	for (size_t i = 0; i < ARRAY_LEN(same); i++) {
		if (same[i].ir == op) {
			*ret = same[i].code;
			return true;
		}
	}
	return false;
}

static void
add_path(struct codegen *m, const struct ir_stmt *stmt)
{
	struct code_instr *instr = add(m, stmt->op == IR_INPUT ? CODE_INPUT : CODE_DATA, stmt);
	struct value key = stmt->op == IR_INPUT && stmt->n_args == 1 ?
	    m->func->constants[~stmt->args[0]] :
	    VALUE_UNDEF;

	instr->n = get_memo_slot(m, stmt);
	if (key.tag != VALUE_STRING || key.len < 2 || key.len > 16)
		return;
	instr->op = key.len < 4 ? CODE_FIELD_2 : key.len < 8 ? CODE_FIELD_4 : CODE_FIELD_8;
	instr->a = stmt->args[0];
}

static void
add_equal(struct codegen *m, const struct ir_stmt *stmt)
{
	struct code_instr *instr = add(m, CODE_EQUAL, stmt);
	ir_operand local = MAX(stmt->a, stmt->b), text = MIN(stmt->a, stmt->b);

	if (ir_is_constant(local) || !ir_is_constant(text) ||
	    m->func->constants[~text].tag != VALUE_STRING)
		return;
	instr->op = CODE_IS_TEXT;
	instr->a = local;
	instr->b = text;
}

static void
add_stmt(struct codegen *m, const struct ir_stmt *stmt)
{
	enum code_op op;

	switch ((enum ir_op)stmt->op) {
	case IR_BLOCK:
	case IR_NOT: /* A break leaves both in the same way. */
		add_block(m, stmt->block);
		break;
	case IR_BREAK:
		add_jump(m, stmt, break_label(m, stmt->n));
		break;
	case IR_SCAN:
		add_scan(m, stmt);
		break;
	case IR_INPUT:
	case IR_DATA:
		add_path(m, stmt);
		break;
	case IR_CALL:
		add(m, stmt->n_args == 0 ? CODE_RULE : CODE_CALL, stmt);
		break;
	case IR_CALL_BUILTIN:
		if ((stmt->builtin->flags & BUILTIN_VOID) != 0)
			add_plain(m, stmt);
		else
			add_builtin(m, stmt);
		break;
	case IR_EQUAL:
		add_equal(m, stmt);
		break;
	case IR_MAKE_OBJECT:
		add_object(m, stmt);
		break;
	default:
		if (find_same((enum ir_op)stmt->op, &op))
			add(m, op, stmt);
		else
			add_plain(m, stmt);
		break;
	}
}

/* Returns true if the next statement tests this call's result for false. */
static bool
is_tested(const struct ir_stmt *stmt, const struct ir_stmt *next)
{
	return (stmt->op == IR_CALL || stmt->op == IR_CALL_BUILTIN) && next->op == IR_NOT_FALSE &&
	    next->a == stmt->target;
}

/* Adds a statement, fused with the next one if that tests its result. Returns
 * the number of statements used. */
static uint32_t
add_tested(struct codegen *m, const struct ir_stmt *stmts, uint32_t n)
{
	add_stmt(m, stmts);
	if (n == 1 || !is_tested(&stmts[0], &stmts[1]))
		return 1;
	mark_tested(m, &vec_last(&m->draft.instrs));
	return 2;
}

/* Fast paths */

/* Adds the `n_cut` statements that the most recent instruction skips on success
 * and falls back to otherwise. Returns the number of statements used. */
static uint32_t
add_fallback(struct codegen *m, const struct ir_stmt *stmts, uint32_t n_cut, uint32_t n)
{
	struct code_instr *cut = &vec_last(&m->draft.instrs);
	label after = new_label(m);
	uint32_t i = 0;

	cut->n = after;
	cut->target = stmts[n_cut - 1].target;
	cut->test = n_cut < n && is_tested(&stmts[n_cut - 1], &stmts[n_cut]);
	while (i < n_cut)
		i += add_tested(m, stmts + i, n - i);
	place(m, after);
	return i;
}

/* Adds a fast path for min or max of an array literal that avoids building the
 * array. Returns the number of statements used, or 0. */
static uint32_t
add_extreme(struct codegen *m, const struct ir_stmt *stmts, uint32_t n)
{
	const struct intrinsic *intrinsic = n > 1 && stmts->op == IR_MAKE_ARRAY ?
	    intrinsic_find(&stmts[1]) :
	    NULL;
	struct code_instr *instr;

	if (intrinsic == NULL || intrinsic->op != CODE_EXTREME ||
	    stmts[1].args[0] != stmts->target || m->reads[stmts->target] != 1 ||
	    stmts->n_args == 0 || stmts->n_args > CODE_FEW)
		return 0;
	instr = add(m, stmts->n_args == 2 ? CODE_EITHER : CODE_EXTREME_OF, stmts);
	instr->mode = intrinsic->mode;
	instr->a = stmts->args[0];
	instr->b = stmts->args[stmts->n_args - 1];
	return add_fallback(m, stmts, 2, n);
}

/* Adds the floating-point fast path for a product. It reads the factors first,
 * and falls back to the statements if one is undefined, because an earlier one
 * may raise an error. */
static uint32_t
add_product(struct codegen *m, const struct ir_stmt *stmts, uint32_t n)
{
	struct product product;
	struct code_instr *instr;
	struct ir_stmt *factors;
	label exact;

	if (!product_find(stmts, n, m->reads, &product))
		return 0;
	exact = new_label(m);
	for (uint32_t i = 0; i < product.n_stmts; i++) {
		if (!product_stmt_is_read(&stmts[i]))
			continue;
		add_stmt(m, &stmts[i]);
		vec_last(&m->draft.instrs).fail = exact;
	}
	factors = arena_alloc(m->arena, sizeof(*factors));
	*factors = (struct ir_stmt){ .op = IR_MAKE_ARRAY,
		.n_args = (uint16_t)product.n,
		.args = arena_memdup(m->arena, product.factors,
		    product.n * sizeof(*product.factors)),
		.target = stmts[product.n_stmts - 1].target,
		.loc = stmts->loc };
	instr = add(m, product.op, factors);
	instr->mode = product.mode;
	instr->count = (uint8_t)product.n_above;
	place(m, exact);
	return add_fallback(m, stmts, product.n_stmts, n);
}

/* Blocks */

/* Adds the indexed rule blocks of a function. Each continues with the next
 * candidate. */
static void
add_rules(struct codegen *m)
{
	static const struct ir_stmt empty_stmt;
	const struct ir_stmt *blocks = m->func->body->stmts + m->draft.index->first;
	const struct ir_stmt *path = m->draft.index->path;
	struct code_instr *instr = add(m, CODE_CHOOSE, path != NULL ? path : &empty_stmt);
	int32_t lists = (int32_t)m->func->n_locals;

	instr->mode = path == NULL;
	instr->n = path != NULL ? get_memo_slot(m, path) : CODE_NO_SLOT;
	instr->a = m->draft.index->argument;
	instr->b = lists;
	for (uint32_t i = 0; i < m->draft.index->n; i++) {
		m->draft.index->offsets[i] = (int32_t)m->draft.instrs.n;
		add_block(m, blocks[i].block);
		add(m, CODE_OTHER, &empty_stmt)->b = lists;
	}
	m->draft.index->offsets[m->draft.index->n] = (int32_t)m->draft.instrs.n;
}

/* IR_NEST_MAX bounds the recursion. */
static void
add_block(struct codegen *m, const struct ir_block *block)
{
	label end = new_label(m);

	vec_push(&m->ends, end);
	for (uint32_t i = 0, n; i < block->n; i += n) {
		const struct code_index *index = m->draft.index;
		const struct ir_stmt *stmts = block->stmts + i;

		if (index != NULL && block == m->func->body && i == index->first) {
			add_rules(m);
			n = index->n;
			continue;
		}
		n = add_extreme(m, stmts, block->n - i);
		if (n == 0)
			n = add_product(m, stmts, block->n - i);
		if (n == 0)
			n = add_tested(m, stmts, block->n - i);
	}
	place(m, end);
	m->ends.n--;
}

/* Functions */

/* Marks the locals that may be read before they are assigned; only those need
 * initialization. A return at the `end` of the function may read an undefined
 * local, but other returns cannot. IR_NEST_MAX bounds the recursion. */
static void
mark_unset(const struct ir_block *block, bool end, bool *unset)
{
	for (uint32_t i = 0; i < block->n; i++) {
		const struct ir_stmt *stmt = &block->stmts[i];

		if (stmt->block != NULL)
			mark_unset(stmt->block, false, unset);
		if (stmt->op == IR_ASSIGN_ONCE)
			unset[stmt->target] = true;
		if ((stmt->op == IR_IS_DEFINED || stmt->op == IR_IS_UNDEFINED ||
			(end && stmt->op == IR_RETURN)) &&
		    !ir_is_constant(stmt->a))
			unset[stmt->a] = true;
	}
}

static void
add_resets(struct codegen *m)
{
	bool *unset = mem_calloc(m->func->n_locals, sizeof(*unset));

	mark_unset(m->func->body, true, unset);
	for (uint32_t i = m->func->n_args; i < m->func->n_locals; i++) {
		struct ir_stmt *stmt;

		if (!unset[i])
			continue;
		stmt = arena_zalloc(m->arena, sizeof(*stmt));
		stmt->op = IR_RESET;
		stmt->target = (int32_t)i;
		add(m, CODE_RESET, stmt);
	}
	mem_free(unset);
}

/* Assigns inline cache entries to an instruction that looks up keys. */
static void
assign_key_caches(struct codegen *m, struct code_instr *instr)
{
	int32_t place = (int32_t)(m->n_key_caches % CODE_KEY_CACHE_SIZE);

	switch ((enum code_op)instr->op) {
	case CODE_INPUT:
		instr->a = place;
		break;
	case CODE_CHOOSE:
		if (!instr->mode)
			instr->a = place;
		break;
	case CODE_FIELD_2:
	case CODE_FIELD_4:
	case CODE_FIELD_8:
	case CODE_DOT:
	case CODE_GET:
		instr->n = place;
		break;
	default:
		return;
	}
	m->n_key_caches += MAX(instr->stmt->n_args, 1);
}

/* Resolves an instruction's labels and converts its operands to byte offsets. */
static void
resolve_instr(struct codegen *m, struct code_instr *instr)
{
	const int32_t local = (int32_t)sizeof(struct value);

	instr->fail = m->label_positions.items[instr->fail];
	if (code_skips(instr))
		instr->n = m->label_positions.items[instr->n];
	instr->target *= local;
	instr->a *= local;
	instr->b *= local;
	if (instr->op == CODE_SCAN || instr->op == CODE_TURN)
		instr->n *= local;
	assign_key_caches(m, instr);
}

bool
code_is_short(const struct code *code)
{
	for (size_t i = 0; i < code->n; i++)
		switch ((enum code_op)code->instrs[i].op) {
		case CODE_PLAIN:
		case CODE_SCAN:
		case CODE_RULE:
		case CODE_CALL:
		case CODE_BUILTIN:
			return false;
		default:
			break;
		}
	return code->n <= CODE_SHORT_MAX;
}

/* Returns the rule whose value is the query's only result, or NULL. */
static const struct ir_func *
find_queried_rule(const struct ir_func *query)
{
	const struct ir_stmt *call = query->body->stmts, *row = call + 1;

	return query->body->n == 2 && call->op == IR_CALL && call->n_args == 0 &&
		row->op == IR_RESULT && row->n_args == 1 && row->args[0] == call->target ?
	    call->func :
	    NULL;
}

static void
generate_func(struct codegen *m, struct ir_func *func)
{
	static const struct ir_stmt empty_stmt;
	struct code *code = arena_alloc(m->arena, sizeof(*code));
	label end;

	m->func = func;
	m->draft.index = index_build(func, m->arena);
	m->first_state = func->n_locals + (m->draft.index != NULL ? CODE_LISTS_LOCALS : 0);
	m->draft.n_args = func->n_args;
	m->draft.n_locals = m->first_state;
	m->draft.instrs.n = m->label_positions.n = 0;
	m->reads = use_counts_compute(func);
	end = new_label(m);
	vec_push(&m->ends, end);
	add_resets(m);
	add_block(m, func->body);
	place(m, end);
	add(m, CODE_END, &empty_stmt);
	m->ends.n--;
	for (size_t i = 0; i < m->draft.instrs.n; i++)
		resolve_instr(m, &m->draft.instrs.items[i]);
	*code = (struct code){
		.steps = m->draft.index != NULL ? 1 : block_fuel(func->body),
		.constants = code_reverse_constants(m->arena, func->constants, func->n_constants),
		.n_constants = func->n_constants,
		.rule = func->kind == IR_QUERY ? find_queried_rule(func) : NULL,
		.inlined = code,
	};
	draft_finish(&m->draft, m->arena, code);
	code->is_short = func->kind == IR_FUNCTION && code_is_short(code);
	func->code = code;
	mem_free(m->reads);
}

static void
codegen_fini(struct codegen *m)
{
	assert(m->ends.n == 0);
	vec_fini(&m->draft.instrs);
	vec_fini(&m->label_positions);
	vec_fini(&m->ends);
}

void
code_generate(struct ir_program *program, struct arena *arena)
{
	struct pattern_set patterns = { .patterns = &program->patterns };
	struct map paths = { 0 };
	struct codegen m = { .arena = arena, .paths = &paths, .patterns = &patterns };
	const struct map_entry *entry;

	for (size_t i = 0; i < program->n_funcs; i++) {
		const struct ir_func *func = program->funcs[i];

		m.func = func;
		if (!func->cold)
			count_paths(&m, func->body, func->n_args > 0 ? 2 : 1);
	}
	for (size_t i = 0; (entry = map_next(&paths, &i)) != NULL;) {
		struct path *path = entry->data;

		path->slot = path->uses > 1 ? (int32_t)program->n_slots++ : CODE_NO_SLOT;
	}
	for (size_t i = 0; i < program->n_funcs; i++)
		if (!program->funcs[i]->cold)
			generate_func(&m, program->funcs[i]);
	codegen_fini(&m);
	map_fini(&paths);
	inline_rules_all(program, arena);
}

void
code_generate_query(struct ir_func *query, struct arena *arena)
{
	struct codegen m = { .arena = arena };
	const struct ir_func *rule = find_queried_rule(query);

	if (rule == NULL || !rule->cold)
		generate_func(&m, query);
	codegen_fini(&m);
}

void
code_free(struct ir_program *program)
{
	patterns_free(&program->patterns);
}
