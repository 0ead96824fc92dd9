/* What the policy says of this agent's own calls, for its own breaker.
 *
 * Once a second all questions of that second go to a worker as one round. The
 * round has the time until the next tick; what it has not answered then is
 * cancelled, and each evaluation has little fuel, so that a policy without an
 * end costs the agent no more than the worker's time. Answers come back to the
 * breaker (local.c) with the number of their question: the circuit may be
 * another one by then. */

#include "agent/breaker/internal.h"

enum { JUDGE_QUEUE = 2 };
#define JUDGE_FUEL UINT64_C(1000000) /* steps of one evaluation */

struct question {
	uint64_t stamp;
	struct pipeline_own own;
};

struct round {
	struct breakers *breakers;
	struct arena *arena; /* the worker's while it runs */
	struct compiled_bundle *policy; /* NULL = none */
	struct pipeline_tick tick;
	atomic_bool cancel;
	VEC(struct question) questions;
};

struct local_policy {
	local_verdict_fn *fn; /* gets the answers */
	struct net_pool *pool;
	struct round *now; /* that is being made, or runs */
	bool running;
};

static void
round_free(struct round *round)
{
	compiled_bundle_unref(round->policy);
	arena_free(round->arena);
	mem_free(round);
}

bool
local_policy_begin(struct breakers *breakers, int64_t now_ns)
{
	struct pipeline_active active = { .policy = NULL };
	struct local_policy *judge = breakers->local_policy;
	struct round *round;

	if (judge->running) {
		atomic_store(&judge->now->cancel, true);
		return false;
	}
	round = mem_zalloc(sizeof(*round));
	round->breakers = breakers;
	round->arena = arena_new();
	round->policy =
	    compiled_bundle_ref(bundle_cache_current(breakers->bundles));
	if (round->policy != NULL)
		active.policy = round->policy->policy;
	round->tick = pipeline_tick_of(breakers->local_windows, now_ns,
	    NS_PER_S, &active);
	round->tick.cancel = &round->cancel;
	round->tick.fuel = JUDGE_FUEL;
	judge->now = round;
	return true;
}

void
local_policy_prepare(struct breakers *breakers, struct str key, struct value spec,
    const struct breaker_settings *settings, struct pipeline_own *own)
{
	struct round *round = breakers->local_policy->now;
	struct arena *arena = round->arena;

	own->key = str_from(arena_strndup(arena, key.p, key.len), key.len);
	own->spec = value_copy(arena, spec);
	pipeline_own_read(&round->tick, own, settings, arena);
}

bool
local_policy_is_available(const struct breakers *breakers, const char **ret_why)
{
	const struct pipeline_policy *policy =
	    breakers->local_policy->now->tick.active.policy;

	*ret_why = policy == NULL ? "no bundle is here" :
	    "the bundle has no rule for circuits";
	return policy != NULL && pipeline_policy_has_circuits(policy);
}

void
local_policy_enqueue(struct breakers *breakers, const struct pipeline_own *own,
    uint64_t stamp)
{
	struct round *round = breakers->local_policy->now;
	struct question question = { stamp, *own };

	/* The fleet goes on meanwhile, and the zone's name is the agent's. */
	question.own.input = value_copy(round->arena, own->input);
	avec_push(round->arena, &round->questions, question);
}

/* -- on the worker -------------------------------------------------------- */

static void
round_run(void *data)
{
	struct round *round = data;

	for (size_t i = 0; i < round->questions.n; i++)
		pipeline_own_ask(&round->tick, &round->questions.items[i].own,
		    round->arena);
}

/* -- the answers ---------------------------------------------------------- */

static const char *
result_of(const struct pipeline_own *own)
{
	if (own->answer == DECIDE_NUMBER)
		return own->open ? "open" : "closed";
	return pipeline_failure_name(own->failure);
}

static void
round_done(void *data)
{
	struct round *round = data;
	struct breakers *breakers = round->breakers;

	breakers->local_policy->running = false;
	breakers->local_policy->now = NULL;
	for (size_t i = 0; i < round->questions.n; i++) {
		const struct question *question = &round->questions.items[i];

		metric_add(breakers->runtime->metrics, METRIC_LOCAL_VERDICTS,
		    result_of(&question->own), NULL, 1);
		breakers->local_policy->fn(breakers, question->own.key,
		    question->stamp, &question->own, round->tick.tick_ns);
	}
	round_free(round);
}

void
local_policy_submit(struct breakers *breakers)
{
	struct local_policy *judge = breakers->local_policy;
	struct round *round = judge->now;

	if (round->questions.n == 0) {
		judge->now = NULL;
		round_free(round);
		return;
	}
	round->tick.fleet = NULL;
	judge->running = true;
	MUST(net_pool_submit(judge->pool, round_run, round_done, round) == OK);
}

/* -- start and end -------------------------------------------------------- */

void
local_policy_init(struct breakers *breakers, local_verdict_fn *fn)
{
	breakers->local_policy = mem_zalloc(sizeof(*breakers->local_policy));
	breakers->local_policy->fn = fn;
	breakers->local_policy->pool = net_pool_new(breakers->runtime->loop, 1,
	    JUDGE_QUEUE);
}

void
local_policy_fini(struct breakers *breakers)
{
	struct local_policy *judge = breakers->local_policy;

	if (judge == NULL)
		return;
	if (judge->running)
		atomic_store(&judge->now->cancel, true);
	net_pool_close(judge->pool); /* its answers come before it returns */
	mem_free(judge);
	breakers->local_policy = NULL;
}
