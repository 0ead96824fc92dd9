/* Runs scripted failure sequences through the decision pipeline and ten
 * simulated agents, for comparison with circuit breaker libraries.
 *
 *   bench_breaker_sequences POLICIES SEQUENCES
 *
 * tests/bench/go/sequences and tests/bench/circuits/java read the same file and print
 * the same format: the sequence name, followed by these pairs.
 *
 *   opened    seconds from the first bad second until half of the clients
 *             reject calls; -1 if never
 *   probes    calls admitted while half-open
 *   bad       failing or slow calls that reached the service
 *   rejected  rejected calls that would have succeeded
 *
 * A decision reaches the agents TICK_LATE_S after its tick. */
#include <stdio.h>
#include <stdlib.h>

#include "decision/pipeline/pipeline.h"
#include "opa/bundle/bundle.h"

enum {
	AGENTS = 10,
	SEGMENTS_MAX = 16,
	BEGIN_S = 1700000040,
	LINE_MAX_BYTES = 1000,
};
#define KEY "eu/shop/circuit/payments"
#define BAD_SHARE 0.1 /* a second with a higher bad-call ratio is bad */

struct segment {
	int64_t seconds;
	double rate, failing, slow, outlier;
};

struct sequence {
	char name[32];
	struct segment segments[SEGMENTS_MAX];
	size_t n;
};

static bool
sequence_read(char *line, struct sequence *ret)
{
	char *token = strsep(&line, " \n");

	*ret = (struct sequence){ .n = 0 };
	if (token == NULL || *token == '\0' || *token == '#')
		return false;
	(void)snprintf(ret->name, sizeof(ret->name), "%s", token);
	while ((token = strsep(&line, " \n")) != NULL && *token != '\0' && ret->n < SEGMENTS_MAX) {
		struct segment *s = &ret->segments[ret->n++];
		long long seconds = 0;

		*s = (struct segment){ 0 };
		(void)sscanf(token, "%lld:%lf:%lf:%lf:%lf", &seconds, &s->rate, &s->failing,
		    &s->slow, &s->outlier);
		s->seconds = seconds;
	}
	return ret->n > 0;
}

/* Agents */

struct client {
	char name[8];
	double pending, failing, slow; /* fractions of a call carried over */
	uint64_t generation; /* generation that `used` refers to */
	uint32_t used;
};

struct stats {
	int64_t opened_s;
	uint64_t probes, bad, rejected;
};

struct simulation {
	const struct policy *policy;
	struct arena *arena; /* lives for the whole sequence */
	struct window_store *fleet;
	struct value rows[TICK_LATE_S + 1]; /* newest first */
	struct client clients[AGENTS];
	struct stats stats;
	uint64_t seq;
};

static struct value
get(struct value v, const char *name)
{
	const struct value *found = v.tag == VALUE_OBJECT ? value_object_get_c(v, name) : NULL;

	return found == NULL ? VALUE_UNDEF : *found;
}

static int64_t
get_int(struct value v, const char *name)
{
	int64_t i = 0;

	(void)value_to_int64(get(v, name), &i);
	return i;
}

static bool
accumulate(double *pending, double share)
{
	*pending += share;
	if (*pending < 1)
		return false;
	*pending -= 1;
	return true;
}

/* Returns true if the agent's admission control would admit the call. */
static bool
admitted(struct client *c, struct value row, enum row_state state)
{
	struct value permits = get(get(row, "permits"), "agents");
	uint64_t generation = (uint64_t)get_int(row, "generation");

	if (state != ROW_HALF_OPEN)
		return state == ROW_CLOSED;
	if (c->generation != generation) {
		c->generation = generation;
		c->used = 0;
	}
	if ((int64_t)c->used >= get_int(permits, c->name))
		return false;
	c->used++;
	return true;
}

/* Simulates one second of a client. Returns true if any call was rejected. */
static bool
client_second(struct simulation *p, unsigned at, const struct segment *s, int64_t second)
{
	struct client *c = &p->clients[at];
	struct value row = p->rows[TICK_LATE_S];
	struct row_breaker_state breaker;
	double failing = at == 0 && s->outlier > 0 ? s->outlier : s->failing;
	struct metric_bucket bucket = { .key = STR(KEY), .start_s = BEGIN_S + second };
	struct metric_report report = { .agent = str_from_c(c->name),
		.epoch = 1,
		.seq = p->seq,
		.buckets = &bucket,
		.n_buckets = 1 };

	row_breaker_state_read(row, &breaker);
	for (c->pending += s->rate / AGENTS; c->pending >= 1; c->pending -= 1) {
		bool fails = accumulate(&c->failing, failing);
		bool slow = accumulate(&c->slow, s->slow);
		bool good = !fails && !slow;

		if (!admitted(c, row, breaker.state)) {
			bucket.sums.rejected++;
			p->stats.rejected += good;
			continue;
		}
		bucket.sums.requests++;
		bucket.sums.errors += fails;
		bucket.sums.slow += slow;
		p->stats.bad += !good;
		if (breaker.state != ROW_HALF_OPEN)
			continue;
		p->stats.probes++;
		bucket.probe_generation = c->generation;
		bucket.probes_ok += good;
		bucket.probes_failed += !good;
	}
	(void)window_store_add(p->fleet, &report, BEGIN_S + second + 1);
	return bucket.sums.rejected > 0;
}

/* Controller */

static struct value
with_field(struct simulation *p, struct value row, const char *name, struct value v)
{
	return value_defined(v) ? value_object_with(p->arena, row, value_string_c(name), v) : row;
}

static void
tick(struct simulation *p, int64_t second)
{
	struct tick tick = tick_init(p->fleet, (BEGIN_S + second + 1) * NS_PER_S, NS_PER_S,
	    &(struct policy_active){ .policy = p->policy });
	struct tick_result result;
	struct value row = p->rows[0], breaker;
	uint32_t i;

	pipeline_circuit(&tick, row, p->arena, &result);
	row = with_field(p, row, "tick", get(result.row, "tick"));
	row = with_field(p, row, "memory", get(result.row, "memory"));
	breaker = get(result.row, "circuit");
	for (i = 0; breaker.tag == VALUE_OBJECT && i < breaker.len; i++)
		row = value_object_with(p->arena, row, breaker.pairs[i].key, breaker.pairs[i].val);
	memmove(&p->rows[1], &p->rows[0], TICK_LATE_S * sizeof(p->rows[0]));
	p->rows[0] = row;
}

static void
simulate(struct simulation *p, const struct sequence *sequence)
{
	int64_t second = 0, bad_s = -1, left;
	size_t i;
	unsigned a;

	p->stats.opened_s = -1;
	for (i = 0; i < sequence->n; i++) {
		const struct segment *s = &sequence->segments[i];

		if (bad_s < 0 &&
		    (s->failing > BAD_SHARE || s->slow > BAD_SHARE || s->outlier > BAD_SHARE))
			bad_s = second;
		for (left = s->seconds; left > 0; left--, second++) {
			unsigned rejecting = 0;

			p->seq++;
			for (a = 0; a < AGENTS; a++)
				rejecting += client_second(p, a, s, second);
			if (p->stats.opened_s < 0 && rejecting * 2 >= AGENTS)
				p->stats.opened_s = second - MAX(bad_s, (int64_t)0);
			tick(p, second);
		}
	}
}

static enum err
run(const struct policy *policy, const struct sequence *sequence, struct diag *diag)
{
	struct simulation p = {
		.policy = policy, .arena = arena_new(), .fleet = window_store_new()
	};
	unsigned i;
	enum err e;

	e = value_from_json(p.arena,
	    STR("{\"key\": \"" KEY "\", \"version\":"
		" 0, \"state\": \"closed\", \"mode\": \"auto\", \"spec\": {}}"),
	    &json_limits_default, &p.rows[0], diag);
	for (i = 1; i <= TICK_LATE_S; i++)
		p.rows[i] = p.rows[0];
	for (i = 0; i < AGENTS; i++) {
		(void)snprintf(p.clients[i].name, sizeof(p.clients[i].name), "a%u", i);
		p.clients[i].pending = (double)i / AGENTS;
	}
	if (e == OK)
		simulate(&p, sequence);
	printf("%s opened %lld probes %llu bad %llu rejected %llu\n", sequence->name,
	    (long long)p.stats.opened_s, (unsigned long long)p.stats.probes,
	    (unsigned long long)p.stats.bad, (unsigned long long)p.stats.rejected);
	window_store_free(p.fleet);
	arena_free(p.arena);
	return e;
}

int
main(int argc, char **argv)
{
	struct arena *arena = arena_new();
	struct policy *policy = NULL;
	struct rego_errors errors = { .arena = arena };
	struct diag diag = { 0 };
	struct sequence sequence;
	struct bundle bundle;
	FILE *file = argc == 3 ? fopen(argv[2], "r") : NULL;
	char line[LINE_MAX_BYTES];
	enum err e = file == NULL ?
	    err_set(&diag, ERR_INVAL, "usage: bench_breaker_sequences POLICIES SEQUENCES") :
	    bundle_read_path(arena, argv[1], &bundle, &diag);

	if (e == OK)
		e = policy_new(&bundle, &policy, &errors, &diag);
	while (e == OK && fgets(line, sizeof(line), file) != NULL)
		if (sequence_read(line, &sequence))
			e = run(policy, &sequence, &diag);
	if (e != OK)
		fprintf(stderr, "bench_breaker_sequences: %s\n", diag.text);
	if (file != NULL)
		(void)fclose(file);
	policy_free(policy);
	arena_free(arena);
	return e == OK ? 0 : 1;
}
