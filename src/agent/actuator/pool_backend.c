/* The back end for process pools: selects a target's pool, and runs the pool hook. */
#include "agent/actuator/internal.h"

enum { PROBLEM_BYTES_MAX = 1000 };

static void
set_problem(struct managed_target *target, struct str text)
{
	char *problem;

	problem = mem_memdup0(text.len == 0 ? "" : text.p,
	    MIN(text.len, (size_t)PROBLEM_BYTES_MAX));
	utf8_sanitize(problem);
	if (target->pool.problem == NULL || strcmp(problem, target->pool.problem) != 0) {
		target->last_run.reported_ns = 0;
		if (text.len != 0)
			log_warn("pool has a problem: target=%s error=%s", target->key, problem);
	}
	mem_free(target->pool.problem);
	target->pool.problem = problem;
}

/* Returns true if the authors of several namespaces could each create the pool's target. */
static bool
is_contested(const struct agent_config *config, const struct pool_config *pool)
{
	const struct config_list *names = &config->scale_namespaces;
	ptrdiff_t slash = str_find(pool->target, STR("/"), 0);
	bool has_namespace = slash >= 0 && str_find(pool->target, STR("/"), (size_t)slash + 1) >= 0;

	return !has_namespace && (names->n > 1 || (names->n == 1 && names->items[0][0] == '*'));
}

void
pool_backend_refresh(struct managed_target *target)
{
	struct actuator *actuator = target->actuator;
	const struct agent_config *config = actuator->runtime->config;
	struct str key = str_from_c(target->key), found;

	target->pool.config = NULL;
	target->pool.unresolved = actuator->pools.n != 0 && config->scale_command.n == 0 &&
	    !backend_has_directory(config);
	for (size_t i = 0; i < actuator->pools.n; i++) {
		const struct pool_config *pool = &actuator->pools.items[i];

		if (!pool_name_matches(pool->target, key))
			continue;
		/* A namesake in another namespace must not take over the pool. */
		target->pool.unresolved = is_contested(config, pool) ||
		    !state_cache_find_target(actuator->cache, pool->target, &found)->known ||
		    !str_eq(found, key);
		target->pool.config = target->pool.unresolved ? NULL : pool;
	}
	if (target->pool.unresolved)
		set_problem(target, STR("no entry of the agent's pools names this "
		    "target uniquely; set a pool's target to the whole key"));
	else if (target->pool.config == NULL && target->pool.problem != NULL)
		set_problem(target, STR("")); /* A reload has added scale-command. */
}

static enum err
start_hook(uv_loop_t *loop, const struct hook_config *run, struct hook **ret, struct diag *diag)
{
	struct diag inner = { 0 };
	enum err e = hook_run(loop, run, ret, &inner);

	return e == OK ? OK : err_set(diag, e, "%.900s (pools need python3)", inner.text);
}

enum err
pool_backend_start(struct managed_target *target, enum backend_action action,
    struct hook_config run, struct hook **ret, struct diag *diag)
{
	static const char *const names[] = { [BACKEND_OBSERVE] = "observe",
		[BACKEND_SCALE] = "scale", [BACKEND_RESTART] = "restart" };
	const char *argv[] = { target->actuator->pools.hook, names[action],
		target->pool.config->json, NULL };
	enum err e;

	run.argv = (char *const *)(uintptr_t)argv;
	run.discard_output = false;
	e = start_hook(target->actuator->runtime->loop, &run, ret, diag);
	if (e != OK)
		set_problem(target, str_from_c(diag->text));
	return e;
}

/* Returns the error output of a failed run, or else how it ended. */
static struct str
failure_text(const struct hook_result *result, char text[HOOK_TEXT_MAX])
{
	struct str errors = result->errors;

	errors.len -= str_ends_with(errors, STR("\n"));
	return errors.len != 0 ? errors : str_from_c(hook_result_text(result, text));
}

void
pool_backend_handle_result(struct managed_target *target, const struct hook_result *result)
{
	struct arena *arena;
	char text[HOOK_TEXT_MAX];
	struct value output = VALUE_UNDEF, exited;

	if (target->pool.config == NULL || result->e == ERR_CANCELLED)
		return;
	arena = arena_new();
	if (result->e == OK && value_from_json(arena, result->output, NULL, &output, NULL) == OK)
		set_problem(target, WIRE_READ_STR(output, "problem", OPTIONAL));
	else
		set_problem(target, failure_text(result, text));
	exited = wire_get(output, "exited");
	if (exited.tag == VALUE_ARRAY && exited.len != 0)
		log_warn("replicas exited unexpectedly: target=%s count=%u", target->key,
		    (unsigned)exited.len);
	arena_free(arena);
}

struct pool_check {
	enum err e;
	struct buf *output;
	struct diag *diag;
};

static void
on_check_done(void *owner, const struct hook_result *result)
{
	struct pool_check *check = owner;
	char text[HOOK_TEXT_MAX];

	if (check->output != NULL)
		buf_add_str(check->output, result->output);
	if (result->e != OK) {
		struct str error = failure_text(result, text);

		check->e = err_set(check->diag, ERR_INVAL, "pools: " STR_FMT, STR_ARG(error));
	}
}

enum err
actuator_check_pools(const struct agent_config *config, struct buf *setup_output,
    struct diag *diag)
{
	struct arena *arena = arena_new();
	struct pool_configs pools = { 0 };
	struct pool_check check = { pools_parse(arena, config, &pools, diag), setup_output, diag };
	char **argv = arena_zalloc(arena, (pools.n + 3) * sizeof(*argv));
	struct hook *hook;
	uv_loop_t loop;

	if (check.e == OK && pools.hook == NULL && setup_output != NULL)
		check.e = err_set(diag, ERR_INVAL, "pools: missing; to revoke earlier privileges, "
		    "set pools: []");
	if (pools.hook != NULL) {
		argv[0] = pools.hook;
		argv[1] = arena_strdup(arena, setup_output != NULL ? "setup" : "check");
		for (size_t i = 0; i < pools.n; i++)
			argv[i + 2] = pools.items[i].json;
		MUST(uv_loop_init(&loop) == 0);
		check.e = start_hook(&loop, &(struct hook_config){ .argv = argv, .input = STR(""),
		    .fn = on_check_done, .owner = &check }, &hook, diag);
		IGNORE_RESULT(uv_run(&loop, UV_RUN_DEFAULT));
		MUST(uv_loop_close(&loop) == 0);
	}
	arena_free(arena);
	return check.e;
}
