/* Tests the VM on hand-written IR: its statements and each resource limit. */
#include <pthread.h>

#include "rego/vm/vm.h"
#include "unit/harness.h"

/* Hand-written programs */

#define BLOCK(...) \
	(&(struct ir_block){ \
	    (struct ir_stmt[]){ __VA_ARGS__ }, ARRAY_LEN(((struct ir_stmt[]){ __VA_ARGS__ })) })
#define C(i) (~(i)) /* The operand of constant i. */
#define ARGS(...) \
	.args = (ir_operand[]){ __VA_ARGS__ }, .n_args = ARRAY_LEN(((ir_operand[]){ __VA_ARGS__ }))

static struct value many_items[2000];

/* Returns an array of 2,000 numbers. */
static struct value
many(void)
{
	for (size_t i = 0; i < ARRAY_LEN(many_items); i++)
		many_items[i] = value_int((int64_t)i);
	return value_array(many_items, ARRAY_LEN(many_items));
}

static struct value constants[4];

static struct ir_func
new_func(enum ir_func_kind kind, struct ir_block *body)
{
	constants[0] = value_int(1);
	constants[1] = value_int(2);
	constants[2] = many();
	constants[3] = value_string_c("k");
	return (struct ir_func){ .kind = kind,
		.node = -1,
		.name = "data.t.f",
		.n_locals = 16,
		.constants = constants,
		.n_constants = ARRAY_LEN(constants),
		.body = body };
}

struct run {
	struct arena *arena;
	struct rego_errors errors;
	struct vm_rows rows;
	enum err e;
};

static const struct ir_node root = { .parent = -1, .end = 1 };

static struct run
run_with(const struct ir_program *program, struct ir_block *body, const struct rego_eval *eval)
{
	static const struct rego_eval none;
	struct ir_func func = new_func(IR_QUERY, body);
	struct ir_program plain = { .nodes = &root, .n_nodes = 1 };
	struct run run = { .arena = arena_new() };

	run.errors.arena = run.arena;
	run.e = vm_run(program != NULL ? program : &plain, &func, eval != NULL ? eval : &none,
	    run.arena, &run.rows, &run.errors);
	return run;
}

static void
assert_rows(struct ir_block *body, const char *want)
{
	struct run run = run_with(NULL, body, NULL);
	struct buf out = { 0 };

	assert_int_equal(run.e, OK);
	for (size_t i = 0; i < run.rows.list.n; i++) {
		if (i > 0)
			buf_add_c(&out, "; ");
		value_to_rego(value_array(run.rows.list.items[i].values, run.rows.list.items[i].n),
		    &out);
	}
	assert_string_equal(buf_cstr(&out), want);
	buf_fini(&out);
	arena_free(run.arena);
}

static void
assert_fails(struct run run, enum err e, const char *text)
{
	assert_int_equal(run.e, e);
	assert_int_equal(run.errors.list.n, 1);
	assert_non_null(strstr(run.errors.list.items[0].text, text));
	arena_free(run.arena);
}

/* Statements */

TEST(a_failing_statement_skips_the_rest_of_its_block_only)
{
	assert_rows(BLOCK({ .op = IR_BLOCK,
			      .block = BLOCK({ .op = IR_EQUAL, .a = C(0), .b = C(1) },
				  { .op = IR_RESULT, ARGS(C(0)) }) },
			{ .op = IR_RESULT, ARGS(C(1)) }),
	    "[2]");
}

TEST(a_break_leaves_the_blocks_it_counts)
{
	assert_rows(BLOCK({ .op = IR_BLOCK,
			      .block = BLOCK({ .op = IR_BLOCK,
						 .block = BLOCK({ .op = IR_BREAK, .n = 1 }) },
				  { .op = IR_RESULT, ARGS(C(0)) }) },
			{ .op = IR_RESULT, ARGS(C(1)) }),
	    "[2]");
}

TEST(a_not_fails_when_its_end_is_reached)
{
	assert_rows(BLOCK({ .op = IR_NOT,
			      .block = BLOCK({ .op = IR_EQUAL, .a = C(0), .b = C(1) },
				  { .op = IR_BREAK, .n = 1 }) },
			{ .op = IR_RESULT, ARGS(C(0)) },
			{ .op = IR_NOT, .block = BLOCK({ .op = IR_BREAK, .n = 1 }) },
			{ .op = IR_RESULT, ARGS(C(1)) }),
	    "[1]");
}

TEST(a_break_out_of_a_loop_inside_of_a_not_makes_it_fail)
{
	assert_rows(BLOCK({ .op = IR_NOT,
			      .block = BLOCK({ .op = IR_SCAN,
				  .a = C(2),
				  .target = 0,
				  .b = 1,
				  .block = BLOCK({ .op = IR_EQUAL, .a = 1, .b = C(1) },
				      { .op = IR_BREAK, .n = 2 }) }) },
			{ .op = IR_RESULT, ARGS(C(1)) }),
	    "");
}

TEST(built_set_is_sorted_and_deduplicated)
{
	assert_rows(BLOCK({ .op = IR_BEGIN_SET, .target = 0 },
			{ .op = IR_APPEND, .a = C(1), .target = 0 },
			{ .op = IR_APPEND, .a = C(0), .target = 0 },
			{ .op = IR_APPEND, .a = C(1), .target = 0 },
			{ .op = IR_FINISH, .a = 0, .target = 1 }, { .op = IR_RESULT, ARGS(1) }),
	    "[{1, 2}]");
}

TEST(a_tree_holds_objects_of_objects)
{
	assert_rows(BLOCK({ .op = IR_BEGIN_TREE, .target = 0 },
			{ .op = IR_INSERT_PATH, .a = C(0), ARGS(C(3), C(1)), .target = 0 },
			{ .op = IR_INSERT_SET, .a = C(1), ARGS(C(3), C(0)), .target = 0 },
			{ .op = IR_INSERT_SET, .a = C(0), ARGS(C(3), C(0)), .target = 0 },
			{ .op = IR_INSERT_SET, .a = C(1), ARGS(C(3), C(0)), .target = 0 },
			{ .op = IR_FINISH, .a = 0, .target = 1 }, { .op = IR_RESULT, ARGS(1) }),
	    "[{\"k\": {1: {1, 2}, 2: 1}}]");
}

TEST(a_value_and_a_longer_path_in_a_tree_are_a_conflict)
{
	struct run run = run_with(NULL,
	    BLOCK({ .op = IR_BEGIN_TREE, .target = 0 },
		{ .op = IR_INSERT_PATH, .a = C(0), ARGS(C(3)), .target = 0 },
		{ .op = IR_INSERT_PATH, .a = C(0), ARGS(C(3), C(1)), .target = 0 },
		{ .op = IR_FINISH, .a = 0, .target = 1 }),
	    NULL);

	assert_fails(run, ERR_EVAL, "object keys must be unique");
}

TEST(a_second_value_for_one_key_is_a_conflict)
{
	struct run run = run_with(NULL,
	    BLOCK({ .op = IR_BEGIN_OBJECT, .target = 0 },
		{ .op = IR_INSERT, .a = C(3), .b = C(0), .target = 0 },
		{ .op = IR_INSERT, .a = C(3), .b = C(1), .target = 0 },
		{ .op = IR_FINISH, .a = 0, .target = 1 }),
	    NULL);

	assert_fails(run, ERR_EVAL, "object keys must be unique");
}

TEST(a_second_result_is_a_conflict_that_names_the_rule)
{
	struct run run = run_with(NULL,
	    BLOCK({ .op = IR_ASSIGN_ONCE, .a = C(0), .target = 0 },
		{ .op = IR_ASSIGN_ONCE, .a = C(0), .target = 0 },
		{ .op = IR_ASSIGN_ONCE, .a = C(1), .target = 0 }),
	    NULL);

	assert_fails(run, ERR_EVAL, "rule data.t.f produced conflicting values");
}

TEST(with_scope_ends_after_its_expression)
{
	const struct value path[] = { value_string_c("a") };
	const struct ir_with_target target = {
		.kind = IR_WITH_INPUT, .path = path, .n_path = 1, .node = -1, .value = C(0)
	};
	const struct ir_with with = { &target, 1 };

	assert_rows(BLOCK({ .op = IR_WITH,
			      .with = &with,
			      .block = BLOCK({ .op = IR_INPUT, .target = 0 },
				  { .op = IR_RESTORE,
				      .block = BLOCK({ .op = IR_RESULT, ARGS(0) },
					  { .op = IR_INPUT, .target = 1 },
					  { .op = IR_RESULT, ARGS(1) }) }) },
			{ .op = IR_RESULT, ARGS(C(1)) }),
	    "[{\"a\": 1}]; [2]");
}

/* Limits */

/* Returns four nested loops over 2,000 elements: 1.6e13 iterations. */
static struct ir_block *
endless(struct ir_stmt inner)
{
	static struct ir_stmt stmts[5];
	static struct ir_block blocks[5];

	for (int i = 0; i < 4; i++)
		stmts[i] = (struct ir_stmt){ .op = IR_SCAN,
			.a = C(2),
			.target = 2 * i + 1,
			.b = 2 * i + 2,
			.block = &blocks[i + 1] };
	stmts[4] = inner;
	for (int i = 0; i < 5; i++)
		blocks[i] = (struct ir_block){ &stmts[i], 1 };
	return &blocks[0];
}

TEST(fuel_limit_stops_long_loop)
{
	struct rego_eval eval = { .limits = { .fuel = 100000 } };
	struct ir_stmt nothing = { .op = IR_RESET, .target = 0 };

	assert_fails(run_with(NULL, endless(nothing), &eval), ERR_LIMIT, "more than 100000 steps");
}

TEST(memory_limit_stops_growing_array)
{
	struct rego_eval eval = { .limits = { .memory = 1 << 20 } };
	struct ir_stmt grow = { .op = IR_APPEND, .a = 8, .target = 0 };
	struct ir_block *body = BLOCK({ .op = IR_BEGIN_ARRAY, .target = 0 },
	    { .op = IR_BLOCK, .block = endless(grow) });

	assert_fails(run_with(NULL, body, &eval), ERR_LIMIT, "more than 1048576 bytes of memory");
}

TEST(repeated_members_take_no_memory)
{
	struct rego_eval eval = {
		.limits = { .memory = 1 << 20, .fuel = 1000000 },
	};
	struct ir_stmt same = { .op = IR_APPEND, .a = 8, .target = 0 };
	struct ir_block *body = BLOCK({ .op = IR_BEGIN_SET, .target = 0 },
	    { .op = IR_BLOCK, .block = endless(same) });

	assert_fails(run_with(NULL, body, &eval), ERR_LIMIT, "more than 1000000 steps");
}

TEST(depth_limit_stops_recursion)
{
	struct rego_eval eval = { .limits = { .depth = 50 } };
	static struct ir_func f;
	struct ir_func *funcs[] = { &f };
	struct ir_program program = { &root, 1, funcs, 1 };
	struct ir_block *body = BLOCK({ .op = IR_CALL, .func = &f, .target = 1, ARGS(C(0)) });

	f = new_func(IR_FUNCTION,
	    BLOCK({ .op = IR_MAKE_ARRAY, .target = 1, ARGS(0) },
		{ .op = IR_CALL, .func = &f, .target = 2, ARGS(1) }));
	f.n_args = 1;
	assert_fails(run_with(&program, body, &eval), ERR_LIMIT, "calls deep at data.t.f");
}

TEST(depth_without_a_limit_does_not_overrun_the_stack)
{
	struct rego_eval eval = { .limits = { .depth = UINT32_MAX - 1 } };
	static struct ir_func f;
	struct ir_func *funcs[] = { &f };
	struct ir_program program = { &root, 1, funcs, 1 };
	struct ir_block *body = BLOCK({ .op = IR_CALL, .func = &f, .target = 1, ARGS(C(0)) });

	f = new_func(IR_FUNCTION,
	    BLOCK({ .op = IR_MAKE_ARRAY, .target = 1, ARGS(C(0)) },
		{ .op = IR_CALL, .func = &f, .target = 2, ARGS(1) }));
	f.n_args = 1;
	assert_fails(run_with(&program, body, &eval), ERR_LIMIT, "calls deep");
}

static void *
cancel_soon(void *arg)
{
	struct timespec pause = { .tv_nsec = 20 * 1000 * 1000 };

	nanosleep(&pause, NULL);
	atomic_store((atomic_bool *)arg, true);
	return NULL;
}

TEST(another_thread_cancels)
{
	atomic_bool cancel = false;
	struct rego_eval eval = { .cancel = &cancel };
	struct ir_stmt nothing = { .op = IR_RESET, .target = 0 };
	pthread_t thread;
	struct run run;

	assert_int_equal(pthread_create(&thread, NULL, cancel_soon, &cancel), 0);
	run = run_with(NULL, endless(nothing), &eval);
	assert_int_equal(pthread_join(thread, NULL), 0);
	assert_fails(run, ERR_CANCELLED, "cancelled query execution");
}

/* The IR printer */

TEST(a_function_prints_as_text)
{
	struct ir_func f = new_func(IR_COMPLETE,
	    BLOCK({ .op = IR_SCAN,
		      .a = C(3),
		      .target = 0,
		      .b = 1,
		      .block = BLOCK({ .op = IR_DOT, .a = 1, .b = C(0), .target = 2 },
			  { .op = IR_MAKE_SET, ARGS(2, C(1)), .target = 3 },
			  { .op = IR_BREAK, .n = 1 }) },
		{ .op = IR_RETURN, .a = 3 }));
	struct buf out = { 0 };

	ir_print_func(&f, false, &out);
	assert_string_equal(buf_cstr(&out),
	    "rule data.t.f args=0 locals=16\n"
	    "  scan \"k\" -> L0 -> L1\n"
	    "    dot L1 1 -> L2\n"
	    "    make_set (L2, 2) -> L3\n"
	    "    break 1\n"
	    "  return L3\n");
	buf_fini(&out);
}
