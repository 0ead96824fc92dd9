/* What targets ask of monitoring: before a tick of targets is evaluated, their
 * queries are asked as of the tick's nominal time.
 *
 * One round is on its way at a time. Ticks of circuits do not wait for it, and
 * a tick of targets waits no longer than ROUND_MS: what was not answered by
 * then has no answer. A new leader that makes up for a tick asks for the same
 * time, and so gets the same. The same query of several targets is asked
 * once; what says how many call is also asked as of a minute before, so that
 * nobody must remember it. */
#include "controller/windows/prometheus.h"

#include <stdio.h>

#include "controller/replica/eval_inputs.h"
#include "metrics/promql/promql.h"

enum {
	ROUND_MS = 3000,
	ASK_MS = 2500, /* of one query */
	ASK_BYTES_MAX = 256 << 10, /* of an answer */
	ASKS_AT_ONCE = 32,
	ASKS_MAX = 4096, /* different queries of one round */
	BEFORE_S = 60, /* the drop of calls that a guard looks for */
};

struct ask { /* one query */
	struct round *round;
	struct str text;
	int64_t at_ns;
	struct ask *before; /* the same, BEFORE_S earlier; NULL = nobody wants it */
	bool answered;
	enum promql_answer answer;
	double number;
	struct http_call *call; /* on its way */
};

struct want { /* one metric of one target */
	struct str key, name;
	struct ask *ask;
};

struct round {
	struct prometheus *queries;
	int64_t tick_ns;
	struct arena *arena;
	VEC(struct ask *) asks; /* those of before are the last */
	VEC(struct want) wants; /* by key */
	struct map by_text; /* query -> its ask */
	bool overflow;
	size_t next; /* the first that was not asked yet */
	size_t n_waiting;
	struct net_timer *deadline;
	bool done;
};

struct prometheus {
	const struct runtime *rt;
	struct replica *replica;
	struct round *round; /* NULL = none yet */
	bool complained; /* in the round before */
};

/* -- on a worker: what is asked ------------------------------------------------- */

/* NULL where there are too many. */
static struct ask *
ask_add(struct round *round, struct str text, int64_t at_ns)
{
	struct ask *ask;

	if (round->asks.n == ASKS_MAX) {
		round->overflow = true;
		return NULL;
	}
	ask = arena_zalloc(round->arena, sizeof(*ask));
	*ask = (struct ask){ .round = round, .text = text, .at_ns = at_ns,
		.answer = PROMQL_FAILED };
	avec_push(round->arena, &round->asks, ask);
	return ask;
}

static void
want_add(struct round *round, struct str key, struct value name,
    struct str text)
{
	struct ask *ask = map_get(&round->by_text, text);
	struct want want;

	if (ask == NULL) {
		ask = ask_add(round, text, round->tick_ns);
		if (ask == NULL)
			return;
		IGNORE_RESULT(map_put(&round->by_text, text, ask));
	}
	want = (struct want){ key, value_str(name), ask };
	avec_push(round->arena, &round->wants, want);
}

static bool
is_rate(const struct want *want)
{
	return str_eq_c(want->name, PIPELINE_RATE);
}

static void
befores_add(struct round *round)
{
	for (size_t i = 0; i < round->wants.n; i++) {
		struct ask *ask = round->wants.items[i].ask;

		if (is_rate(&round->wants.items[i]) && ask->before == NULL)
			ask->before = ask_add(round, ask->text,
			    ask->at_ns - BEFORE_S * NS_PER_S);
	}
}

static void
wants_add(void *data, struct value row, struct arena *arena)
{
	struct round *round = data;
	struct row_target target;
	struct value all;
	struct str key;

	UNUSED(arena);
	row_target_read(row, &target);
	if (target.spec.queries.tag != VALUE_OBJECT)
		return;
	key = value_str(value_copy(round->arena, value_string(target.key)));
	all = value_copy(round->arena, target.spec.queries);
	for (uint32_t i = 0; i < all.len; i++)
		want_add(round, key, all.pairs[i].key,
		    value_str(all.pairs[i].val));
}

static void
round_list(void *data)
{
	struct round *round = data;
	struct state_view *view;
	struct diag diag = { 0 };

	if (replica_open_view(round->queries->replica, &view, &diag) == OK) {
		IGNORE_RESULT(table_scan(view, STATE_TABLE_TARGET, wants_add,
		    round, &diag));
		state_view_close(view);
	}
	befores_add(round);
}

/* -- on the loop: asking ---------------------------------------------------------- */

static void
round_end(struct round *round)
{
	struct prometheus *queries = round->queries;
	size_t n_failed = 0;

	round->done = true;
	net_timer_free(round->deadline);
	round->deadline = NULL;
	for (size_t i = 0; i < round->asks.n; i++) {
		struct ask *ask = round->asks.items[i];

		if (ask->call != NULL)
			http_call_cancel(ask->call);
		ask->call = NULL;
		n_failed += ask->answer == PROMQL_FAILED;
		metric_add(queries->rt->metrics, METRIC_QUERIES,
		    promql_answer_name(ask->answer), NULL, 1);
	}
	if (n_failed != 0 && !queries->complained)
		log_warn("prometheus: %zu of %zu queries have no answer",
		    n_failed, round->asks.n);
	if (round->overflow && !queries->complained)
		log_warn("prometheus: more than %d queries: the others are "
		    "not asked", ASKS_MAX);
	queries->complained = n_failed != 0 || round->overflow;
}

static void
round_late(void *data)
{
	round_end(data);
}

static void round_ask(struct round *round);

static void
ask_reply(void *owner, const struct http_reply *reply)
{
	struct ask *ask = owner;
	char why[PROMQL_WHY_MAX] = "";

	ask->call = NULL;
	ask->answered = true;
	if (reply->e == OK)
		ask->answer = promql_read(reply->status, reply->body,
		    &ask->number, why);
	if (reply->e != OK || why[0] != '\0')
		log_debug("prometheus: " STR_FMT ": %s", STR_ARG(ask->text),
		    reply->e != OK ? reply->text : why);
	ask->round->n_waiting--;
	round_ask(ask->round);
}

static void
round_ask(struct round *round)
{
	while (round->next < round->asks.n && round->n_waiting < ASKS_AT_ONCE &&
	    !round->queries->rt->stopping) {
		struct ask *ask = round->asks.items[round->next++];
		struct buf url = { 0 };
		struct http_ask question = { .reply_max = ASK_BYTES_MAX,
			.timeout_ms = ASK_MS, .fn = ask_reply, .owner = ask };

		promql_url(round->queries->rt->config->prometheus_url,
		    ask->text, ask->at_ns, &url);
		question.url = buf_cstr(&url);
		if (http_call(round->queries->rt->http, &question, &ask->call,
			NULL) == OK)
			round->n_waiting++;
		buf_fini(&url);
	}
	if (round->n_waiting == 0 && !round->done)
		round_end(round);
}

static void
round_listed(void *data)
{
	struct round *round = data;

	if (round->queries->rt->stopping || round->asks.n == 0) {
		round->done = true;
		return;
	}
	round->deadline = net_timer_new(round->queries->rt->loop, round_late,
	    round);
	net_timer_start(round->deadline, ROUND_MS, 0);
	round_ask(round);
}

static void
round_free(struct round *round)
{
	if (round == NULL)
		return;
	map_fini(&round->by_text);
	arena_free(round->arena);
	mem_free(round);
}

static void
round_start(struct prometheus *queries, int64_t tick_ns)
{
	struct round *round = mem_zalloc(sizeof(*round));

	round_free(queries->round);
	queries->round = round;
	round->queries = queries;
	round->tick_ns = tick_ns;
	round->arena = arena_new();
	if (net_pool_submit(queries->rt->pool, round_list, round_listed,
	    round) != OK)
		round->done = true; /* too much to do: without answers */
}

/* -- for ticks ---------------------------------------------------------------------- */

bool
prometheus_poll(struct prometheus *queries, int64_t tick_ns)
{
	if (queries->rt->config->prometheus_url[0] == '\0')
		return true;
	if (queries->round != NULL && !queries->round->done)
		return false;
	if (queries->round != NULL && queries->round->tick_ns == tick_ns)
		return true;
	round_start(queries, tick_ns);
	return queries->round->done;
}

static struct value
answer_value(const struct ask *ask, struct arena *arena)
{
	return ask == NULL || ask->answer != PROMQL_NUMBER ? VALUE_NIL :
	    value_number_from_double(arena, ask->number);
}

/* {name: number or null} of the wants [from, to), which are of one target. */
static struct value
answers_of(const struct round *round, size_t from, size_t to,
    struct arena *arena)
{
	/* A rate has one of before. */
	struct value_pair *pairs = arena_array(arena, 2 * (to - from),
	    sizeof(*pairs));
	size_t n = 0;

	for (size_t i = from; i < to; i++) {
		const struct want *want = &round->wants.items[i];

		pairs[n++] = (struct value_pair){ value_string(want->name),
			answer_value(want->ask, arena) };
		if (is_rate(want))
			pairs[n++] = (struct value_pair){
				value_string_c(PIPELINE_RATE_BEFORE),
				answer_value(want->ask->before, arena) };
	}
	return value_object_from(pairs, n);
}

/* {target's key: answers_of()} */
static struct value
answers_all(const struct round *round, struct arena *arena)
{
	struct value_pair *pairs;
	size_t from, to, n = 0;

	if (round->wants.n == 0)
		return VALUE_UNDEF;
	pairs = arena_array(arena, round->wants.n, sizeof(*pairs));
	for (from = 0; from < round->wants.n; from = to) {
		struct str key = round->wants.items[from].key;

		for (to = from + 1; to < round->wants.n &&
		    str_eq(round->wants.items[to].key, key); to++)
			;
		pairs[n++] = (struct value_pair){ value_string(key),
			answers_of(round, from, to, arena) };
	}
	return value_copy(arena, value_object_from(pairs, n));
}

struct value
prometheus_results(struct prometheus *queries, int64_t tick_ns,
    struct arena *arena)
{
	const struct round *round = queries->round;

	if (round == NULL || !round->done || round->tick_ns != tick_ns)
		return VALUE_UNDEF;
	return answers_all(round, arena);
}

bool
prometheus_latest(struct prometheus *queries, struct arena *arena,
    struct value *ret)
{
	const struct round *round = queries->round;

	*ret = VALUE_UNDEF;
	if (queries->rt->config->prometheus_url[0] == '\0')
		return true;
	if (round == NULL || !round->done ||
	    !cluster_is_leader(replica_cluster(queries->replica)))
		return false;
	*ret = answers_all(round, arena);
	return true;
}

void
prometheus_stop(struct prometheus *queries)
{
	struct round *round =  queries->round;

	if (round == NULL || round->deadline == NULL)
		return;
	net_timer_free(round->deadline);
	round->deadline = NULL;
}

struct prometheus *
prometheus_new(const struct runtime *rt, struct replica *replica)
{
	struct prometheus *queries = mem_zalloc(sizeof(*queries));

	queries->rt = rt;
	queries->replica = replica;
	return queries;
}
