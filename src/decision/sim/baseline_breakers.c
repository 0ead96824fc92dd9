/* Rules that live in the client, as people use them: one for each agent, which
 * sees its own calls at once and nobody else's.
 *
 *	gobreaker	sony/gobreaker 2: opens when half of at least 20 calls of
 *			10 s failed, for 5 s; then one call decides
 *	resilience4j	2.4, the same, but ten calls decide (its default)
 *	envoy		the admission control filter, at its defaults
 *	google		client-side throttling (SRE book, ch. 21), K = 2
 *
 * The first two answer just as the libraries do: contrib/bench has these answer
 * what was recorded (`recorded` in tests/bench/go and tests/bench/java). */
#include "decision/sim/internal.h"

enum {
	WINDOW_S = 10,
	CALLS_MIN = 20,
	OPEN_MS = 5000,
	PROBES = 10, /* of resilience4j */
	ENVOY_S = 30,
	GOOGLE_S = 120,
	SECONDS_MAX = GOOGLE_S,
};
#define ENVOY_WELL 0.95 /* success rate that is fine */
#define ENVOY_MOST 0.8 /* that is denied */
#define GOOGLE_K 2

enum state { CLOSED, OPEN, HALF_OPEN };

struct window { /* of whole seconds, the newest at `at_s` */
	int64_t at_s;
	unsigned n[SECONDS_MAX], other[SECONDS_MAX];
	unsigned all, others;
};

struct client {
	struct window window;
	enum state state;
	int64_t since_ms, until_ms;
	unsigned probes, failed, ended; /* half open */
	uint32_t generation;
};

struct clients {
	struct loop *loop;
	unsigned opened;
	struct client items[];
};

static void *
clients_begin(struct loop *loop)
{
	size_t n = (size_t)loop->scenario->agents;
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
window_reach(struct window *w, int64_t at_s, int length_s)
{
	if (at_s - w->at_s >= length_s)
		*w = (struct window){ .at_s = at_s };
	while (w->at_s < at_s) {
		size_t i = (size_t)(++w->at_s % length_s);

		w->all -= w->n[i];
		w->others -= w->other[i];
		w->n[i] = w->other[i] = 0;
	}
}

/* Adds calls to the second, which is in the window. */
static void
window_add(struct window *w, int64_t at_s, int length_s, unsigned n,
    unsigned other)
{
	w->n[at_s % length_s] += n;
	w->other[at_s % length_s] += other;
	w->all += n;
	w->others += other;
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

/* Half of enough calls failed. */
static bool
client_trips(const struct window *w)
{
	return w->all >= CALLS_MIN && w->others * 2 >= w->all;
}

/* -- gobreaker ------------------------------------------------------------- */

/* Its seconds begin with the state; calls count when they are let through, and
 * a failure in the second in which its call was. */
static int64_t
gobreaker_age(const struct clients *c, struct client *client)
{
	int64_t age = (c->loop->now_ms - client->since_ms) / 1000;

	if (client->state == OPEN && c->loop->now_ms > client->until_ms)
		return -1;
	if (client->state == CLOSED)
		window_reach(&client->window, age, WINDOW_S);
	return client->window.at_s;
}

static bool
gobreaker_admits(void *rule, struct call *call)
{
	struct clients *c = rule;
	struct client *client = &c->items[call->agent];

	if (gobreaker_age(c, client) < 0)
		client_enter(c, client, HALF_OPEN);
	if (client->state == OPEN ||
	    (client->state == HALF_OPEN && client->probes >= 1))
		return false;
	client->probes++;
	call->word = client->generation;
	call->age = (uint32_t)client->window.at_s;
	window_add(&client->window, call->age, WINDOW_S, 1, 0);
	return true;
}

static void
gobreaker_ended(void *rule, const struct call *call, bool well)
{
	struct clients *c = rule;
	struct client *client = &c->items[call->agent];

	if (gobreaker_age(c, client) < 0)
		client_enter(c, client, HALF_OPEN);
	if (call->word != client->generation)
		return;
	if (client->state == HALF_OPEN) {
		client_enter(c, client, well ? CLOSED : OPEN);
		return;
	}
	if (!well && client->window.at_s - call->age < WINDOW_S)
		window_add(&client->window, call->age, WINDOW_S, 0, 1);
	if (!well && client_trips(&client->window))
		client_enter(c, client, OPEN);
}

const struct loop_rule rule_gobreaker = { "gobreaker", clients_begin, mem_free,
	gobreaker_admits, NULL, gobreaker_ended, NULL, clients_opened };

/* -- resilience4j ---------------------------------------------------------- */

static bool
resilience4j_admits(void *rule, struct call *call)
{
	struct clients *c = rule;
	struct client *client = &c->items[call->agent];

	if (client->state == OPEN && c->loop->now_ms > client->until_ms)
		client_enter(c, client, HALF_OPEN);
	if (client->state != HALF_OPEN)
		return client->state == CLOSED;
	if (client->probes == PROBES)
		return false;
	client->probes++;
	return true;
}

/* A call that ends counts for the state that there is then, whenever it was let
 * through. */
static void
resilience4j_ended(void *rule, const struct call *call, bool well)
{
	struct clients *c = rule;
	struct client *client = &c->items[call->agent];
	int64_t at_s = c->loop->now_ms / 1000;

	if (client->state == CLOSED) {
		window_reach(&client->window, at_s, WINDOW_S);
		window_add(&client->window, at_s, WINDOW_S, 1, !well);
		if (client_trips(&client->window))
			client_enter(c, client, OPEN);
	} else if (client->state == HALF_OPEN) {
		client->failed += !well;
		if (++client->ended == PROBES)
			client_enter(c, client,
			    client->failed * 2 >= PROBES ? OPEN : CLOSED);
	}
}

const struct loop_rule rule_resilience4j = { "resilience4j", clients_begin,
	mem_free, resilience4j_admits, NULL, resilience4j_ended, NULL,
	clients_opened };

/* -- Envoy ----------------------------------------------------------------- */

/* What is denied is no call to it. */
static bool
envoy_admits(void *rule, struct call *call)
{
	struct clients *c = rule;
	struct window *w = &c->items[call->agent].window;
	double share;

	window_reach(w, c->loop->now_ms / 1000, ENVOY_S);
	share = (w->all - w->others / ENVOY_WELL) / (w->all + 1.0);
	return rng_double(&c->loop->dice) >= MIN(share, ENVOY_MOST);
}

static void
envoy_ended(void *rule, const struct call *call, bool well)
{
	struct clients *c = rule;
	struct window *w = &c->items[call->agent].window;
	int64_t at_s = c->loop->now_ms / 1000;

	window_reach(w, at_s, ENVOY_S);
	window_add(w, at_s, ENVOY_S, 1, well);
}

const struct loop_rule rule_envoy = { "envoy", clients_begin, mem_free,
	envoy_admits, NULL, envoy_ended, NULL, NULL };

/* -- Google ---------------------------------------------------------------- */

static bool
google_admits(void *rule, struct call *call)
{
	struct clients *c = rule;
	struct window *w = &c->items[call->agent].window;
	int64_t at_s = c->loop->now_ms / 1000;
	double share;

	window_reach(w, at_s, GOOGLE_S);
	share = ((double)w->all - GOOGLE_K * (double)w->others) /
	    (w->all + 1.0);
	window_add(w, at_s, GOOGLE_S, 1, 0);
	return rng_double(&c->loop->dice) >= share;
}

static void
google_ended(void *rule, const struct call *call, bool well)
{
	struct clients *c = rule;
	struct window *w = &c->items[call->agent].window;
	int64_t at_s = c->loop->now_ms / 1000;

	window_reach(w, at_s, GOOGLE_S);
	window_add(w, at_s, GOOGLE_S, 0, well);
}

const struct loop_rule rule_google = { "google", clients_begin, mem_free,
	google_admits, NULL, google_ended, NULL, NULL };
