/* Test fixture that runs the scaling guards for one target, tick by tick. */
#pragma once

#include <math.h>
#include <stdio.h>

#include "decision/scaling.h"
#include "unit/harness.h"

enum { PERIOD_S = 10, START_S = 1000000 };
#define S(s) ((int64_t)(s) * NS_PER_S)

/* A target with a scripted policy. */
struct bench {
	struct arena *arena;
	struct scale_settings settings;
	struct scale_memory memory;
	struct scale_input input;
	struct scale_decision decision;
	/* The policy proposes a fixed count, or observed + step. */
	bool relative;
	int step;
	/* The short window's proposal; negative means undefined. */
	int narrow;
	/* If nonzero, the cpu_avg per replica that the policy targets. */
	double per_replica, cpu_avg;
	unsigned n_evaluations; /* Number of evaluations. */
};

static inline struct scale_proposal
number(uint32_t n)
{
	return (struct scale_proposal){ .outcome = POLICY_DEFINED, .replicas = n };
}

static inline struct scale_proposal
propose(void *ctx, const struct scale_variant *question)
{
	struct bench *b = ctx;

	b->n_evaluations++;
	if (question->short_window && b->narrow < 0)
		return (struct scale_proposal){ .outcome = POLICY_UNDEFINED };
	if (question->short_window)
		return number((uint32_t)b->narrow);
	if (b->per_replica > 0)
		return number((uint32_t)ceil(b->cpu_avg * question->load * question->observed /
			b->per_replica -
		    1e-9));
	if (!b->relative)
		return b->input.proposal;
	return number((uint32_t)((int)question->observed + b->step));
}

static inline bool
metric(void *ctx, struct str name, double *ret)
{
	const struct bench *b = ctx;

	if (!str_eq(name, STR("cpu_avg")) || b->cpu_avg < 0)
		return false;
	*ret = b->cpu_avg;
	return true;
}

static inline struct scale_proposal
step(struct bench *b, uint32_t observed)
{
	return propose(b, &(struct scale_variant){ .observed = observed, .load = 1 });
}

/* Disables every guard except the bounds; tests enable what they need. */
static inline void
bench_init(struct bench *b, uint32_t desired)
{
	*b = (struct bench){ .arena = arena_new() };
	scale_settings_init(&b->settings);
	b->settings.scale_down_stabilization_s = 0;
	b->settings.windows = SCALE_WINDOWS_OFF;
	b->settings.scale_in_check = 0;
	b->settings.scale_to_zero = 1;
	b->input = (struct scale_input){ .settings = &b->settings,
		.tick_ns = S(START_S),
		.period_ns = S(PERIOD_S),
		.desired = desired,
		.min = 0,
		.max = 100000,
		.evidence = { .warm = true, .samples = 1000, .coverage = 1, .agents_now = 3 },
		.propose = propose,
		.metric = metric };
	b->input.ctx = b;
}

static inline void
bench_fini(struct bench *b)
{
	arena_free(b->arena);
}

/* Decides the next tick. Observed equals desired unless the test sets it. */
static inline uint32_t
decide(struct bench *b, struct scale_proposal proposal)
{
	b->input.proposal = proposal;
	b->input.tick_ns += S(PERIOD_S);
	scale_decide(b->arena, &b->input, &b->memory, &b->decision);
	b->input.desired = b->decision.desired;
	return b->decision.desired;
}

static inline uint32_t
propose_count(struct bench *b, uint32_t n)
{
	return decide(b, number(n));
}

static inline void
assert_trace(const struct bench *b, const char *want)
{
	struct buf line = { 0 };

	for (size_t i = 0; i < b->decision.n_trace; i++)
		buf_printf(&line, "%s%s", i == 0 ? "" : " → ", b->decision.trace[i]);
	assert_string_equal(buf_cstr(&line), want);
	buf_fini(&line);
}
