/* Models of common client-side circuit breakers and throttles, as baselines for
 * the simulator. Each process has its own instance, which sees only that process's
 * calls, without delay.
 *
 * - gobreaker (sony/gobreaker 2): opens for 5 s when half of at least 20 calls
 *   in 10 s failed. One probe decides.
 * - resilience4j 2.4: the same thresholds, with its default of ten probes.
 * - envoy: the admission control filter with its defaults.
 * - google: adaptive client-side throttling (SRE book, chapter 21) with K = 2.
 * - vegas: the VegasLimit of Netflix's concurrency-limits with its defaults.
 * - client: the breaker of Regent's client libraries, without an agent.
 *
 * contrib/bench verifies the first two by replaying recorded calls through the
 * real libraries (tests/bench/go and tests/bench/circuits/java). */
#include "unit/decision/sim/baselines.h"
#include "decision/breaker/client_breaker.h"
#include "decision/sim/internal.h"

enum {
	WINDOW_S = 10,
	CALLS_MIN = 20,
	OPEN_MS = 5000,
	PROBES = 10, /* For resilience4j. */
	ENVOY_S = 30,
	GOOGLE_S = 120,
	VEGAS_INITIAL = 20,
	VEGAS_MAX = 1000,
	VEGAS_PROBE_FACTOR = 30, /* Samples between resets of the minimum, per unit of the limit. */
	SECONDS_MAX = GOOGLE_S,
};
#define ENVOY_SUCCESS_RATE 0.95 /* Success rate threshold. */
#define ENVOY_REJECT_MAX 0.8 /* Maximum rejection probability. */
#define GOOGLE_K 2

enum state { CLOSED, OPEN, HALF_OPEN };

struct window { /* A sliding window of whole seconds, ending at `at_s`. */
	int64_t at_s;
	unsigned n[SECONDS_MAX], marked[SECONDS_MAX];
	unsigned total, marked_total;
};

struct client {
	struct window window;
	enum state state;
	int64_t since_ms, until_ms;
	unsigned probes, failed, ended; /* While half-open. */
	uint32_t generation;
	int64_t limit, in_flight, samples, min_ms; /* For Vegas. */
	struct client_breaker breaker; /* For Regent's client. */
};

struct clients {
	struct sim_ctx *loop;
	unsigned opened;
	struct client items[];
};

static void *
clients_begin(struct sim_ctx *loop)
{
	size_t n = (size_t)(loop->scenario->agents * loop->scenario->processes);
	struct clients *c = mem_zalloc(sizeof(*c) + n * sizeof(c->items[0]));

	c->loop = loop;
	return c;
}

static unsigned
clients_opened(void *rule)
{
	return ((struct clients *)rule)->opened;
}

static void
window_advance(struct window *w, int64_t at_s, int length_s)
{
	if (at_s - w->at_s >= length_s)
		*w = (struct window){ .at_s = at_s };
	while (w->at_s < at_s) {
		size_t i = (size_t)(++w->at_s % length_s);

		w->total -= w->n[i];
		w->marked_total -= w->marked[i];
		w->n[i] = w->marked[i] = 0;
	}
}

/* Adds calls to a second inside the window. */
static void
window_add(struct window *w, int64_t at_s, int length_s, unsigned n, unsigned marked)
{
	w->n[at_s % length_s] += n;
	w->marked[at_s % length_s] += marked;
	w->total += n;
	w->marked_total += marked;
}

static void
client_enter(struct clients *c, struct client *client, enum state state)
{
	*client = (struct client){ .state = state,
		.since_ms = c->loop->now_ms,
		.until_ms = c->loop->now_ms + OPEN_MS,
		.generation = client->generation + 1 };
	c->opened += state == OPEN;
}

/* Returns true if there are enough calls and at least half of them failed. */
static bool
client_trips(const struct window *w)
{
	return w->total >= CALLS_MIN && w->marked_total * 2 >= w->total;
}

/* -- gobreaker ------------------------------------------------------------- */

/* Advances the window and returns its age in seconds, or -1 if the open period
 * has ended. gobreaker counts a call when it is admitted, and attributes a
 * failure to that second. */
static int64_t
gobreaker_age(const struct clients *c, struct client *client)
{
	int64_t age = (c->loop->now_ms - client->since_ms) / 1000;

	if (client->state == OPEN && c->loop->now_ms > client->until_ms)
		return -1;
	if (client->state == CLOSED)
		window_advance(&client->window, age, WINDOW_S);
	return client->window.at_s;
}

static bool
gobreaker_admits(void *rule, struct call *call)
{
	struct clients *c = rule;
	struct client *client = &c->items[call->process];

	if (gobreaker_age(c, client) < 0)
		client_enter(c, client, HALF_OPEN);
	if (client->state == OPEN || (client->state == HALF_OPEN && client->probes >= 1))
		return false;
	client->probes++;
	call->generation = client->generation;
	call->age = (uint32_t)client->window.at_s;
	window_add(&client->window, call->age, WINDOW_S, 1, 0);
	return true;
}

static void
gobreaker_ended(void *rule, const struct call *call, bool ok)
{
	struct clients *c = rule;
	struct client *client = &c->items[call->process];

	if (gobreaker_age(c, client) < 0)
		client_enter(c, client, HALF_OPEN);
	if (call->generation != client->generation)
		return;
	if (client->state == HALF_OPEN) {
		client_enter(c, client, ok ? CLOSED : OPEN);
		return;
	}
	if (!ok && client->window.at_s - call->age < WINDOW_S)
		window_add(&client->window, call->age, WINDOW_S, 0, 1);
	if (!ok && client_trips(&client->window))
		client_enter(c, client, OPEN);
}

static const struct sim_breaker rule_gobreaker = { "gobreaker", clients_begin, mem_free,
	gobreaker_admits, NULL, gobreaker_ended, NULL, clients_opened };

/* -- resilience4j ---------------------------------------------------------- */

static bool
resilience4j_admits(void *rule, struct call *call)
{
	struct clients *c = rule;
	struct client *client = &c->items[call->process];

	if (client->state == OPEN && c->loop->now_ms > client->until_ms)
		client_enter(c, client, HALF_OPEN);
	if (client->state != HALF_OPEN)
		return client->state == CLOSED;
	if (client->probes == PROBES)
		return false;
	client->probes++;
	return true;
}

/* resilience4j counts an outcome toward the current state, regardless of when
 * the call was admitted. */
static void
resilience4j_ended(void *rule, const struct call *call, bool ok)
{
	struct clients *c = rule;
	struct client *client = &c->items[call->process];
	int64_t at_s = c->loop->now_ms / 1000;

	if (client->state == CLOSED) {
		window_advance(&client->window, at_s, WINDOW_S);
		window_add(&client->window, at_s, WINDOW_S, 1, !ok);
		if (client_trips(&client->window))
			client_enter(c, client, OPEN);
	} else if (client->state == HALF_OPEN) {
		client->failed += !ok;
		if (++client->ended == PROBES)
			client_enter(c, client, client->failed * 2 >= PROBES ? OPEN : CLOSED);
	}
}

static const struct sim_breaker rule_resilience4j = { "resilience4j", clients_begin, mem_free,
	resilience4j_admits, NULL, resilience4j_ended, NULL, clients_opened };

/* -- Envoy ----------------------------------------------------------------- */

/* Envoy does not count rejected calls. */
static bool
envoy_admits(void *rule, struct call *call)
{
	struct clients *c = rule;
	struct window *w = &c->items[call->process].window;
	double share;

	window_advance(w, c->loop->now_ms / 1000, ENVOY_S);
	share = (w->total - w->marked_total / ENVOY_SUCCESS_RATE) / (w->total + 1.0);
	return rng_double(&c->loop->rng) >= MIN(share, ENVOY_REJECT_MAX);
}

static void
envoy_ended(void *rule, const struct call *call, bool ok)
{
	struct clients *c = rule;
	struct window *w = &c->items[call->process].window;
	int64_t at_s = c->loop->now_ms / 1000;

	window_advance(w, at_s, ENVOY_S);
	window_add(w, at_s, ENVOY_S, 1, ok);
}

static const struct sim_breaker rule_envoy = { "envoy", clients_begin, mem_free, envoy_admits, NULL,
	envoy_ended, NULL, NULL };

/* -- Google ---------------------------------------------------------------- */

static bool
google_admits(void *rule, struct call *call)
{
	struct clients *c = rule;
	struct window *w = &c->items[call->process].window;
	int64_t at_s = c->loop->now_ms / 1000;
	double share;

	window_advance(w, at_s, GOOGLE_S);
	share = ((double)w->total - GOOGLE_K * (double)w->marked_total) / (w->total + 1.0);
	window_add(w, at_s, GOOGLE_S, 1, 0);
	return rng_double(&c->loop->rng) >= share;
}

static void
google_ended(void *rule, const struct call *call, bool ok)
{
	struct clients *c = rule;
	struct window *w = &c->items[call->process].window;
	int64_t at_s = c->loop->now_ms / 1000;

	window_advance(w, at_s, GOOGLE_S);
	window_add(w, at_s, GOOGLE_S, 0, ok);
}

static const struct sim_breaker rule_google = { "google", clients_begin, mem_free, google_admits,
	NULL, google_ended, NULL, NULL };

/* -- Vegas ----------------------------------------------------------------- */

static bool
vegas_admits(void *rule, struct call *call)
{
	struct client *client = &((struct clients *)rule)->items[call->process];

	if (client->limit == 0)
		client->limit = VEGAS_INITIAL;
	if (client->in_flight >= client->limit)
		return false;
	call->age = (uint32_t)++client->in_flight;
	return true;
}

/* A timeout is a drop, and other failures are ignored. */
static void
vegas_ended(void *rule, const struct call *call, bool ok)
{
	struct clients *c = rule;
	struct client *v = &c->items[call->process];
	int64_t ms = c->loop->now_ms - call->admitted_ms, queue;
	int64_t step = v->limit < 100 ? 1 : v->limit < 1000 ? 2 : 3; /* log10 */
	bool dropped = !ok && (double)(ms + SIM_SLOT_MS) > c->loop->scenario->timeout_s * 1000;

	v->in_flight--;
	if (!ok && !dropped)
		return;
	if (++v->samples >= VEGAS_PROBE_FACTOR * v->limit)
		v->samples = v->min_ms = 0;
	if (v->min_ms == 0 || ms < v->min_ms) {
		v->min_ms = ms;
		return;
	}
	if (!dropped && 2 * (int64_t)call->age < v->limit)
		return;
	queue = v->limit - v->limit * v->min_ms / ms;
	if (dropped || queue > 6 * step)
		v->limit -= step;
	else if (queue < 3 * step)
		v->limit += queue <= step ? 6 * step : step;
	v->limit = MIN(MAX(v->limit, 1), VEGAS_MAX);
}

static const struct sim_breaker rule_vegas = { "vegas", clients_begin, mem_free, vegas_admits, NULL,
	vegas_ended, NULL, NULL };

static bool
client_admits(void *rule, struct call *call)
{
	struct clients *c = rule;
	struct client_breaker *breaker = &c->items[call->process].breaker;

	if (!client_breaker_allows(breaker, c->loop->now_ms))
		return false;
	client_breaker_begin_probe(breaker, &client_breaker_defaults, c->loop->now_ms);
	return true;
}

static void
client_ended(void *rule, const struct call *call, bool ok)
{
	struct clients *c = rule;
	struct client_breaker *breaker = &c->items[call->process].breaker;

	if (ok || call->answered)
		client_breaker_success(breaker);
	else
		client_breaker_failure(breaker, &client_breaker_defaults, c->loop->now_ms);
}

static const struct sim_breaker rule_client = { "client", clients_begin, mem_free, client_admits,
	NULL, client_ended, NULL, NULL };

const struct sim_breaker *
sim_breaker_find(const char *name)
{
	static const struct sim_breaker *const rules[] = { &rule_regent, &rule_gobreaker,
		&rule_resilience4j, &rule_envoy, &rule_google, &rule_vegas, &rule_client };

	for (size_t i = 0; i < ARRAY_LEN(rules); i++)
		if (strcmp(rules[i]->name, name) == 0)
			return rules[i];
	return NULL;
}
