/* Test fixture that runs the breaker state machine for one circuit, second by
 * second. */
#pragma once

#include <stdio.h>

#include "decision/breaker/breaker.h"
#include "unit/harness.h"

enum { AGENTS = 1000, START_S = 1000000 };
#define KEY STR("eu/shop/circuit/pay")
#define S(s) ((int64_t)(s) * NS_PER_S)

/* A circuit with a scripted policy. */
struct bench {
	struct arena *arena;
	struct breaker_settings settings;
	struct breaker_input input;
	struct breaker breaker;
	struct breaker_decision decision;
	enum policy_outcome answer;
	bool open; /* The policy's verdict on the whole fleet. */
	unsigned n_evaluations; /* Number of evaluations. */
	struct window_share shares[AGENTS];
	size_t n_shares;
	unsigned votes;
	unsigned rest_percent;
	struct breaker_flows flows;
	double admit; /* The share that the policy admits; negative means none. */
	struct str agents[AGENTS];
	size_t n_agents, n_first;
};

static char names[AGENTS][24];

static inline enum policy_outcome
fake_evaluate(void *ctx, bool sudden, struct breaker_verdict *ret)
{
	struct bench *b = ctx;

	UNUSED(sudden);
	b->n_evaluations++;
	ret->open = b->open;
	ret->has_admit = b->admit >= 0;
	ret->admit = b->admit;
	return b->answer;
}

static inline const struct breaker_flows *
flows(void *ctx)
{
	return &((struct bench *)ctx)->flows;
}

static inline size_t
voters(void *ctx, const struct window_share **ret_shares)
{
	struct bench *b = ctx;

	*ret_shares = b->shares;
	return b->n_shares;
}

/* The policy opens at 50% errors, or at `rest_percent` for the fleet without
 * its worst agent. */
static inline const char *
cause(void *ctx, enum verdict_source source, const char *detail)
{
	UNUSED(source);
	UNUSED(ctx);
	return detail;
}

static inline bool
agrees(void *ctx, enum verdict_source source, const struct window_share *share)
{
	struct bench *b = ctx;

	UNUSED(source);
	if (share->agent.len == 0)
		return share->errors * 100 >= share->requests * b->rest_percent;
	b->votes++;
	return share->errors * 2 >= share->requests;
}

static inline size_t
agents(void *ctx, const struct str **ret_agents, size_t *ret_n_first)
{
	struct bench *b = ctx;

	*ret_agents = b->agents;
	*ret_n_first = b->n_first;
	return b->n_agents;
}

/* Demand equals the reported calls, over ten seconds. */
static inline size_t
demands(void *ctx, const struct window_share **ret_shares, unsigned *ret_seconds)
{
	struct bench *b = ctx;

	*ret_shares = b->shares;
	*ret_seconds = 10;
	return b->n_shares;
}

/* Sets up `n` agents with 100 calls each; the first `sick` agents fail. */
static inline void
fleet_of(struct bench *b, size_t n, size_t sick)
{
	b->n_shares = b->n_agents = n;
	b->n_first = 0;
	b->input.expected_agents = (unsigned)n;
	for (size_t i = 0; i < n; i++) {
		(void)snprintf(names[i], sizeof(names[i]), "n%03zu", i);
		b->agents[i] = str_from_c(names[i]);
		b->shares[i] = (struct window_share){
			.agent = b->agents[i], .requests = 100, .errors = i < sick ? 100 : 1
		};
	}
}

static inline struct bench *
bench_new(size_t n, size_t sick)
{
	struct bench *b = mem_zalloc(sizeof(*b));

	b->arena = arena_new();
	breaker_settings_init(&b->settings);
	b->settings.jitter = 0;
	b->settings.ramp_s = 0;
	b->settings.open_ms = 5000;
	b->settings.max_open_ms = 60000;
	b->admit = -1;
	b->answer = POLICY_DEFINED;
	b->open = true;
	b->breaker.since_ns = S(START_S);
	b->input = (struct breaker_input){ .settings = &b->settings,
		.key = KEY,
		.tick_ns = S(START_S + 1000),
		.evidence = { .warm = true, .samples = 1000, .coverage = 1, .agents_now = 3 },
		.evaluate = fake_evaluate,
		.cause = cause,
		.flows = flows,
		.voters = voters,
		.agrees = agrees,
		.agents = agents,
		.demands = demands,
		.rate = 300000,
		.ctx = b };
	fleet_of(b, n, sick);
	return b;
}

static inline void
bench_free(struct bench *b)
{
	arena_free(b->arena);
	mem_free(b);
}

static inline enum row_state
tick(struct bench *b)
{
	b->input.tick_ns += S(1);
	breaker_decide(b->arena, &b->input, &b->breaker, &b->decision);
	return b->breaker.state;
}

/* Ticks until the state changes, and returns the number of ticks. */
static inline unsigned
ticks_until_other(struct bench *b)
{
	enum row_state was = b->breaker.state;
	unsigned n = 1;

	while (tick(b) == was) {
		n++;
		assert_true(n < 100000);
	}
	return n;
}

static inline bool
trace_has(const struct bench *b, const char *text)
{
	for (size_t i = 0; i < b->decision.n_trace; i++)
		if (strstr(b->decision.trace[i], text) != NULL)
			return true;
	return false;
}

static inline uint64_t
permits_sum(const struct bench *b)
{
	uint64_t sum = 0;

	for (size_t i = 0; i < b->decision.n_permits; i++)
		sum += b->decision.permits[i].n;
	return sum;
}
