/* Generates PromQL from the selector and the dialect of a request histogram. */
#include "metrics/promql/call_query.h"

#include "api/wire/wire.h"

#define TERM_LABEL "regent_term" /* Keeps the series of several metrics apart in a union. */
#define ANSWERED_SHARE 0.9 /* Fewer responses, of the calls or of earlier ones, are unusual. */

enum {
	USUAL_LOOKBACK_S = 3600, /* A fault that has lasted longer becomes usual. */
	USUAL_RANGES = 5, /* Calls slow down before any is canceled, so their mean needs more. */
};

struct call_source *
call_source_new(struct arena *arena, const struct request_histogram *histogram, struct value stated)
{
	struct call_source *source = arena_zalloc(arena, sizeof(*source));
	struct request_histogram counter = *histogram, named;

	source->histogram = (struct call_metric){ *histogram,
		request_histogram_dialect(arena, histogram, stated) };
	if (request_histogram_parse(dialect_counter(histogram->name, stated), &named, NULL) != OK)
		return source;
	counter.name = named.whole_name;
	counter.matchers = named.matchers.len != 0 ?
	    named.matchers :
	    request_histogram_counter_matchers(arena, histogram);
	source->needs_counter = value_defined(wire_get(stated, "counter"));
	source->counter = (struct call_metric){ counter,
		request_histogram_dialect(arena, &counter, stated), true };
	return source;
}

const struct call_metric *
call_source_metric(const struct call_source *source, enum call_counter kind)
{
	return kind == CALL_COUNTER_OUTCOMES ? &source->counter : &source->histogram;
}

bool
call_source_sums_replicas(const struct call_source *source)
{
	return !source->histogram.dialect.is_proxy && !source->counter.dialect.is_proxy;
}

/* Labels and matchers */

/* Appends the name of a label, `tail` and a comma. Prometheus 2 would refuse a name with dots, so
 * that form is added only for a metric that has dots itself. */
static void
add_label(struct buf *out, const struct call_metric *metric, const char *label, const char *tail)
{
	for (const char *c = label; *c != '\0'; c++)
		buf_add_byte(out, *c == '.' ? '_' : *c);
	buf_printf(out, "%s,", tail);
	if (strchr(label, '.') != NULL && request_histogram_is_dotted(&metric->selector))
		buf_printf(out, "\"%s\"%s,", label, tail);
}

/* Returns the operator and the regular expression that exclude the values of a pattern. */
static const char *
exclusion(struct arena *arena, const char *pattern)
{
	struct buf regex = { 0 }, text = { 0 };

	for (const char *c = pattern; *c != '\0'; c++) {
		bool is_alone = (c == pattern || c[-1] == '|') && (c[1] == '\0' || c[1] == '|');

		if (*c == '*') /* To PromQL, an absent label is empty. */
			buf_add_c(&regex, is_alone ? ".+" : ".*");
		else if (*c == '?')
			buf_add_byte(&regex, '.');
		else
			buf_printf(&regex, "%s%c", strchr(".+()[]{}$", *c) != NULL ? "\\" : "", *c);
	}
	buf_add_c(&text, "!~");
	value_to_json(value_string(buf_move(arena, &regex)), JSON_COMPACT, &text);
	return buf_move(arena, &text).p;
}

const char *
call_series(struct arena *arena, const struct call_metric *metric, const char *suffix,
    enum series_class last_excluded)
{
	struct buf more = { 0 };

	/* A summary has its quantiles under the name that a native histogram would have. */
	if (suffix[0] == '\0' && !metric->is_counter)
		buf_add_c(&more, "quantile=\"\",");
	for (enum series_class kind = 0; kind <= last_excluded; kind++) {
		const struct label_condition *conditions = metric->dialect.conditions[kind].items;

		for (size_t i = 0; i < metric->dialect.conditions[kind].n; i++)
			add_label(&more, metric, conditions[i].label,
			    exclusion(arena, conditions[i].pattern));
	}
	return request_histogram_series(arena, &metric->selector, suffix, buf_move(arena, &more).p);
}

const char *
call_outcome_labels(struct arena *arena, const struct call_metric *metric)
{
	struct buf text = { 0 };
	struct map seen = { 0 };

	for (enum series_class kind = SERIES_STREAM; kind < SERIES_SUCCESS; kind++) {
		struct label_condition *conditions = metric->dialect.conditions[kind].items;

		for (size_t i = 0; i < metric->dialect.conditions[kind].n; i++)
			if (map_put(&seen, str_from_c(conditions[i].label), conditions) == NULL)
				add_label(&text, metric, conditions[i].label, "");
	}
	map_fini(&seen);
	return buf_move(arena, &text).p;
}

/* Returns the labels of routes, and those of health checks. */
static const char *
route_labels(struct arena *arena, const struct call_metric *metric)
{
	const struct label_condition *checks =
	    metric->dialect.conditions[SERIES_HEALTH_CHECK].items;
	struct buf text = { 0 };

	for (size_t i = 0; i < metric->dialect.conditions[SERIES_HEALTH_CHECK].n; i++)
		add_label(&text, metric, checks[i].label, "");
	for (const char *const *l = metric->dialect.exporter->route_labels; *l != NULL; l++)
		add_label(&text, metric, *l, "");
	return buf_move(arena, &text).p;
}

/* Parts */

struct builder {
	struct arena *arena;
	struct buf text;
};

/* A sum of rates. */
struct rate_sum {
	const struct call_metric *metric;
	enum series_class last_excluded;
	const char *by; /* Labels. */
};

static void
add_part(struct builder *b, enum call_part part, const char *expression)
{
	buf_printf(&b->text, "%slabel_replace(%s,'" CALL_PART_LABEL "','%d','','')",
	    b->text.len == 0 ? "" : " or ", expression, (int)part);
}

static const char *
rate(struct arena *arena, const struct call_metric *metric, const char *suffix,
    enum series_class last_excluded)
{
	return arena_printf(arena, "rate(%s[" STR_FMT "])",
	    call_series(arena, metric, suffix, last_excluded), STR_ARG(metric->selector.range));
}

static void
add_sum(struct builder *b, enum call_part part, struct rate_sum sum, const char *suffix)
{
	add_part(b, part,
	    arena_printf(b->arena, "sum by(%s)(%s)", sum.by,
		rate(b->arena, sum.metric, suffix, sum.last_excluded)));
}

/* Adds the classic counts, and the native histograms. A series that has both forms counts once. */
static void
add_counts(struct builder *b, struct rate_sum sum)
{
	add_sum(b, CALL_PART_COUNT, sum, "_count");
	buf_printf(&b->text, " or sum by(%s)(%s unless %s)", sum.by,
	    rate(b->arena, sum.metric, "", sum.last_excluded),
	    rate(b->arena, sum.metric, "_count", SERIES_OUTGOING));
}

/* On Prometheus, this equals the sum of the rates. call_rates.c explains why both are needed. */
static void
add_increase(struct builder *b, enum call_part part, const struct call_metric *metric,
    const char *suffix)
{
	add_part(b, part,
	    arena_printf(b->arena, "sum(increase(%s[" STR_FMT "]))/%lld",
		call_series(b->arena, metric, suffix, SERIES_HEALTH_CHECK),
		STR_ARG(metric->selector.range), (long long)metric->selector.range_s));
}

/* Counts the series that have a rate and have not ended. After an exporter has died, rate() fades
 * out like a falling load, whereas an instant selector is empty from the first failed scrape on.
 * Health checks are included, because a service that gets nothing else is idle, not lost. */
static const char *
count_live(struct arena *arena, const struct call_metric *metric, const char *suffix)
{
	return arena_printf(arena, "count(%s and %s)", rate(arena, metric, suffix, SERIES_OUTGOING),
	    call_series(arena, metric, suffix, SERIES_OUTGOING));
}

static struct rate_sum
calls_by_outcome(struct arena *arena, const struct call_metric *metric)
{
	return (struct rate_sum){ metric, SERIES_HEALTH_CHECK, call_outcome_labels(arena, metric) };
}

/* Where a label gives the type of a method, as in gRPC, one of its streams can be a short list and
 * another an endless watch. Only the route tells those apart. */
static struct rate_sum
calls_by_outcome_and_stream(struct arena *arena, const struct call_metric *metric)
{
	const struct exporter *exporter = metric->dialect.exporter;
	struct rate_sum calls = calls_by_outcome(arena, metric);

	if (exporter->conditions[SERIES_STREAM] != NULL && exporter->route_labels != NULL)
		calls.by = arena_printf(arena, "%s%s", calls.by, route_labels(arena, metric));
	return calls;
}

static void
add_calls(struct builder *b, const struct call_source *source, bool with_latencies)
{
	const struct call_metric *h = &source->histogram, *counter = &source->counter;
	struct arena *arena = b->arena;
	struct rate_sum calls = calls_by_outcome_and_stream(arena, h);

	add_counts(b, calls);
	add_increase(b, CALL_PART_INCREASE, h, "_count");
	add_part(b, CALL_PART_LIVE,
	    arena_printf(arena, "%s or %s", count_live(arena, h, "_count"),
		count_live(arena, h, "")));
	if (counter->selector.name.len != 0) {
		add_sum(b, CALL_PART_COUNTER, calls_by_outcome(arena, counter), "");
		add_part(b, CALL_PART_LIVE_COUNTER, count_live(arena, counter, ""));
	}
	/* Only a proxy's counter supplies the rate. */
	if (counter->selector.name.len != 0 && counter->dialect.is_proxy)
		add_increase(b, CALL_PART_INCREASE_COUNTER, counter, "");
	if (with_latencies) {
		add_sum(b, CALL_PART_SUM, calls, "_sum");
		add_sum(b, CALL_PART_BUCKETS, (struct rate_sum){ h, SERIES_STREAM, "le" },
		    "_bucket");
	}
}

/* Returns the union of an expression over the classic series and the same over the native ones. */
static const char *
in_both_forms(struct arena *arena, const struct call_metric *h, const char *before,
    const char *after)
{
	return arena_printf(arena, "(%s%s%s or %s%s%s)", before,
	    call_series(arena, h, "_count", SERIES_OUTGOING), after, before,
	    call_series(arena, h, "", SERIES_OUTGOING), after);
}

/* The series of a scraper that has died stay visible for five minutes, so they also need a sample
 * within the time that this returns. A rate requires two samples in its range, and two thirds of
 * the range leave room for jitter. */
static long long
recent_s(const struct call_metric *metric)
{
	return metric->selector.range_s - metric->selector.range_s / 3;
}

/* Returns the instances that were being scraped at `offset`. */
static const char *
scraped_instances(struct arena *arena, const struct call_metric *h, const char *offset)
{
	return arena_printf(arena, "count by(job,instance)(%s and %s)",
	    in_both_forms(arena, h, "", offset),
	    in_both_forms(arena, h, "count_over_time(",
		arena_printf(arena, "[%llds]%s)", recent_s(h), offset)));
}

static void
add_instances(struct builder *b, const struct call_metric *h)
{
	struct arena *arena = b->arena;
	const char *range_ago = arena_printf(arena, " offset " STR_FMT, STR_ARG(h->selector.range));

	/* A series with its own timestamps outlasts a failed scrape by five minutes. */
	add_part(b, CALL_PART_ANSWERED,
	    arena_printf(arena, "count(count by(job,instance)%s unless on(job,instance) up == 0)",
		in_both_forms(arena, h, "", "")));
	/* A counter bridges failed scrapes, so only the two ends of the range matter. */
	add_part(b, CALL_PART_COVERED,
	    arena_printf(arena, "count(%s and %s)", scraped_instances(arena, h, ""),
		scraped_instances(arena, h, range_ago)));
	/* A failed scrape has no series of the histogram, so the instances are those of the last
	 * hour. A scrape that fails within half a second was refused, which no queue explains. */
	add_part(b, CALL_PART_TIMED_OUT,
	    arena_printf(arena,
		"sum((scrape_duration_seconds > bool 0.5) * (1 - up) and on(job,instance) %s)",
		in_both_forms(arena, h, "count_over_time(", "[1h])")));
}

static void
add_counter_part(struct builder *b, enum call_part part, enum call_counter kind,
    const char *expression)
{
	add_part(b, part,
	    arena_printf(b->arena, "label_replace(%s,'" CALL_COUNTER_LABEL "','%d','','')",
		expression, (int)kind));
}

static void
add_fallen(struct builder *b, const struct call_source *source, enum call_counter kind)
{
	const struct call_metric *metric = call_source_metric(source, kind);
	const char *suffix = kind == CALL_COUNTER_CLASSIC ? "_count" : "", *falls, *all, *busiest;
	struct arena *arena = b->arena;

	if (metric->selector.name.len == 0)
		return;
	falls = arena_printf(arena, "resets(%s[%llds]) > 0",
	    call_series(arena, metric, suffix, SERIES_OUTGOING),
	    (long long)(CALL_FALL_RANGES * metric->selector.range_s));
	/* Health checks show the fault as well, and their matchers are costly to compile. */
	all = rate(arena, metric, suffix, SERIES_OUTGOING);
	if (kind == CALL_COUNTER_NATIVE) /* topk() cannot rank native histograms. */
		busiest = arena_printf(arena, "topk(%d,%s)", CALL_BUSIEST_MAX, falls);
	else
		busiest = arena_printf(arena, "topk(%d,%s and %s) or topk(%d,%s)", CALL_BUSIEST_MAX,
		    all, falls, CALL_BUSIEST_MAX, all);
	add_counter_part(b, CALL_PART_BUSIEST, kind, busiest);
	add_counter_part(b, CALL_PART_FALLEN_RATE, kind,
	    arena_printf(arena, "sum(%s and %s)", rate(arena, metric, suffix, SERIES_HEALTH_CHECK),
		falls));
}

/* The calls at a proxy that have not ended with a response */

#define ROLE(name) (1u << BACKEND_##name)

/* Builds a sum over several metrics of a proxy. PromQL's `+` would be empty if one of them is
 * absent, as many are until they have counted a call. */
struct terms {
	struct arena *arena;
	const struct call_metric *metric; /* Has the proxy's engine, and the matchers. */
	const char *text; /* NULL without terms. */
	unsigned n;
};

static void
terms_add(struct terms *terms, const char *expression)
{
	terms->text = arena_printf(terms->arena,
	    "%s%slabel_replace(%s,'" TERM_LABEL "','%u','','')", terms->n == 0 ? "" : terms->text,
	    terms->n == 0 ? "" : " or ", expression, terms->n);
	terms->n++;
}

/* Returns the selector of another metric of the same back ends. */
static const char *
sibling_series(const struct terms *terms, const char *name)
{
	struct call_metric sibling = *terms->metric;

	sibling.selector.name = str_from_c(name);
	sibling.is_counter = true;
	return call_series(terms->arena, &sibling, "", SERIES_HEALTH_CHECK);
}

/* Adds each metric with one of the `roles`, with the texts `before` and `after` its selector. */
static void
terms_add_roles(struct terms *terms, unsigned roles, const char *before, const char *after)
{
	const struct proxy_engine *engine = terms->metric->dialect.exporter->engine;

	for (const struct backend_series *s = engine->series; s->metric != NULL; s++)
		if ((roles & 1u << s->role) != 0)
			terms_add(terms,
			    arena_printf(terms->arena, "%s%s%s", before,
				sibling_series(terms, s->metric), after));
}

/* Adds the counters of the calls that have begun, with `sign`. A rejection can be in both counters
 * of overflows, so the higher one counts. */
static void
terms_add_begun(struct terms *terms, const char *sign, const char *before, const char *after)
{
	struct terms overflows = { terms->arena, terms->metric };

	terms_add_roles(terms, ROLE(BEGUN), arena_printf(terms->arena, "%s%s", sign, before),
	    after);
	terms_add_roles(&overflows, ROLE(PENDING_OVERFLOW) | ROLE(ACTIVE_OVERFLOW), before, after);
	if (overflows.n != 0)
		terms_add(terms,
		    arena_printf(terms->arena, "%smax without(" TERM_LABEL ")(%s)", sign,
			overflows.text));
}

static void
add_gauges(struct builder *b, enum call_part part, const struct call_metric *proxy, unsigned roles)
{
	struct terms gauges = { b->arena, proxy }, recent = gauges;

	terms_add_roles(&gauges, roles, "", "");
	terms_add_roles(&recent, roles, "count_over_time(",
	    arena_printf(b->arena, "[%llds])", recent_s(proxy)));
	if (gauges.n != 0)
		add_part(b, part,
		    arena_printf(b->arena, "sum((%s) and (%s))", gauges.text, recent.text));
}

static void
add_in_flight(struct builder *b, const struct call_source *source)
{
	const struct call_metric *proxy = &source->histogram;

	if (proxy->dialect.exporter->engine == NULL && source->counter.selector.name.len != 0)
		proxy = &source->counter;
	if (proxy->dialect.exporter->engine == NULL)
		return;
	add_gauges(b, CALL_PART_IN_FLIGHT, proxy, ROLE(IN_FLIGHT) | ROLE(PENDING));
	add_gauges(b, CALL_PART_WAITING, proxy, ROLE(QUEUED) | ROLE(PENDING));
}

/* Returns true if the source has the durations and the responses of a proxy's back ends, and
 * neither of them has the calls that were canceled. */
static bool
omits_canceled_calls(const struct call_source *source)
{
	const struct proxy_engine *engine = source->histogram.dialect.exporter->engine;
	bool has_durations = false, has_responses = false;

	if (engine == NULL || !engine->omits_canceled_calls)
		return false;
	for (const struct backend_series *s = engine->series; s->metric != NULL; s++) {
		has_durations |= s->role == BACKEND_DURATIONS &&
		    str_eq_c(source->histogram.selector.name, s->metric);
		has_responses |= s->role == BACKEND_RESPONSES &&
		    str_eq_c(source->counter.selector.name, s->metric);
	}
	return has_durations && has_responses;
}

/* Returns the sum of `function` over the counters of the calls that have begun. */
static const char *
sum_begun(struct arena *arena, const struct call_metric *h, const char *function)
{
	struct terms begun = { arena, h };

	terms_add_begun(&begun, "", arena_printf(arena, "%s(", function),
	    arena_printf(arena, "[%llds])", (long long)h->selector.range_s));
	return arena_printf(arena, "sum(%s)", begun.text);
}

/* Returns the growth of `begun - in flight - responses` for each back end at each proxy. Unlike
 * a rate, it is exact for a series that is new. It is negative for a proxy that has restarted or
 * gone, which must not hide the others' calls. The samples of a rate may span only recent_s(), so
 * the growth is divided by that time, and then bounds the rate also when a fault begins. */
static const char *
sum_vanished(struct arena *arena, const struct call_source *source)
{
	const struct call_metric *h = &source->histogram;
	const char *ago = arena_printf(arena, " offset %llds", (long long)h->selector.range_s);
	const char *labels = call_outcome_labels(arena, &source->counter);
	struct request_histogram responses = h->selector;
	struct terms terms = { arena, h };

	responses.name = source->counter.selector.name;
	for (const char *const *l = h->dialect.exporter->engine->class_labels; *l != NULL; l++)
		labels = arena_printf(arena, "%s%s,", labels, *l);
	terms_add_begun(&terms, "", "", "");
	terms_add_begun(&terms, "-", "", ago);
	terms_add_roles(&terms, ROLE(IN_FLIGHT), "-", "");
	terms_add_roles(&terms, ROLE(IN_FLIGHT), "", ago);
	terms_add(&terms,
	    arena_printf(arena, "-%s", request_histogram_series(arena, &responses, "", "")));
	terms_add(&terms,
	    arena_printf(arena, "%s%s", request_histogram_series(arena, &responses, "", ""), ago));
	return arena_printf(arena, "sum(clamp_min(sum without(%s" TERM_LABEL ")(%s),0))/%lld",
	    labels, terms.text, recent_s(h));
}

static const char *
sum_increase(struct arena *arena, const struct call_metric *metric, const char *suffix,
    long long range_s, long long ago_s)
{
	return arena_printf(arena, "sum(increase(%s[%llds]%s))",
	    call_series(arena, metric, suffix, SERIES_HEALTH_CHECK), range_s,
	    ago_s == 0 ? "" : arena_printf(arena, " offset %llds", ago_s));
}

static const char *
mean_time(struct arena *arena, const struct call_metric *h, long long range_s, long long ago_s)
{
	return arena_printf(arena, "%s/(%s > 0)", sum_increase(arena, h, "_sum", range_s, ago_s),
	    sum_increase(arena, h, "_count", range_s, ago_s));
}

/* Adds what the answered calls were like before a fault. The subqueries find that time, so that a
 * fault does not become usual, and the controller needs no stored state. */
static void
add_usual(struct builder *b, const struct call_source *source)
{
	const struct call_metric *h = &source->histogram;
	long long range_s = h->selector.range_s, usual_s = USUAL_RANGES * range_s;
	struct arena *arena = b->arena;
	const char *answered = sum_increase(arena, &source->counter, "", range_s, 0);
	const char *before = sum_increase(arena, &source->counter, "", range_s, 2 * range_s);
	const char *enough = arena_printf(arena, "%g * %s", ANSWERED_SHARE,
	    sum_begun(arena, h, "increase"));
	const char *lookback = arena_printf(arena, "[%llds:%llds]",
	    MAX((long long)USUAL_LOOKBACK_S, usual_s), range_s);
	struct terms earlier = { arena, h };

	add_part(b, CALL_PART_USUAL_RATE,
	    arena_printf(arena, "last_over_time((%s >= %s)%s)/%lld", answered, enough, lookback,
		range_s));
	add_part(b, CALL_PART_USUAL_TIME,
	    arena_printf(arena, "last_over_time((%s and %s >= %s)%s) or %s",
		mean_time(arena, h, usual_s, 0), answered, enough, lookback,
		mean_time(arena, h, usual_s, usual_s)));
	terms_add(&earlier,
	    arena_printf(arena, "max_over_time(%s[%llds:%llds])", answered, 3 * range_s, range_s));
	/* A sudden fall also exceeds three standard errors of the difference. */
	terms_add(&earlier,
	    arena_printf(arena, "max_over_time(((%s > (%s < %s)/%g) > %s + 3*sqrt(2*%s))%s)",
		before, answered, enough, ANSWERED_SHARE, answered, answered, lookback));
	add_part(b, CALL_PART_RATE_BEFORE_FALL,
	    arena_printf(arena, "max(%s)/%lld", earlier.text, range_s));
}

static void
add_canceled(struct builder *b, const struct call_source *source)
{
	const struct call_metric *h = &source->histogram;
	long long range_s = h->selector.range_s;
	struct arena *arena = b->arena;
	struct terms held = { arena, h };

	terms_add_roles(&held, ROLE(IN_FLIGHT) | ROLE(PENDING), "avg_over_time(",
	    arena_printf(arena, "[%llds])", range_s));
	add_part(b, CALL_PART_BEGUN, sum_begun(arena, h, "rate"));
	add_part(b, CALL_PART_VANISHED, sum_vanished(arena, source));
	add_part(b, CALL_PART_MEAN_IN_FLIGHT, arena_printf(arena, "sum(%s)", held.text));
}

/* Queries */

/* Long calls end rarely, so their share needs a longer range than a tick's. */
static void
add_routes(struct builder *b, struct call_metric h)
{
	struct rate_sum calls = { &h, SERIES_STREAM, route_labels(b->arena, &h) };

	h.selector.range = STR("15m");
	h.dialect.conditions[SERIES_HEALTH_CHECK].n = 0;
	add_counts(b, calls);
	add_sum(b, CALL_PART_SUM, calls, "_sum");
}

static struct rate_sum
calls_by_replica(struct arena *arena, const struct call_metric *metric)
{
	static const char *const labels[] = { CALL_REPLICA_LABELS };
	struct rate_sum calls = calls_by_outcome(arena, metric);

	for (size_t i = 0; i < ARRAY_LEN(labels); i++)
		calls.by = arena_printf(arena, "%s%s,", calls.by, labels[i]);
	return calls;
}

static void
add_replicas(struct builder *b, const struct call_source *source, bool is_native)
{
	const struct call_metric *h = &source->histogram, *counter = &source->counter;
	const struct rate_sum calls = calls_by_replica(b->arena, h);

	for (enum call_part part = CALL_PART_COUNT; part <= CALL_PART_SUM; part++) {
		const char *suffix = part == CALL_PART_COUNT ? "_count" : "_sum";
		const char *rates = rate(b->arena, h, suffix, calls.last_excluded);

		if (is_native) /* A series that has both forms counts once. */
			rates = arena_printf(b->arena, "%s or histogram%s(%s)", rates, suffix,
			    rate(b->arena, h, "", calls.last_excluded));
		add_part(b, part, arena_printf(b->arena, "sum by(%s)(%s)", calls.by, rates));
	}
	if (counter->selector.name.len != 0 && !counter->dialect.is_proxy)
		add_sum(b, CALL_PART_COUNTER, calls_by_replica(b->arena, counter), "");
}

const char *
call_query(struct arena *arena, const struct call_source *source, enum call_query_kind kind)
{
	struct builder b = { .arena = arena_new() };
	bool has_all = kind == CALL_QUERY_ALL || kind == CALL_QUERY_WITH_USUAL;

	if (kind == CALL_QUERY_ROUTES)
		add_routes(&b, source->histogram);
	else if (call_query_is_by_replica(kind))
		add_replicas(&b, source, kind == CALL_QUERY_NATIVE_REPLICAS);
	else
		add_calls(&b, source, kind != CALL_QUERY_COUNTS);
	/* The scrapes of a proxy say nothing about the replicas behind it. */
	if (has_all && !source->histogram.dialect.is_proxy)
		add_instances(&b, &source->histogram);
	if (has_all)
		add_in_flight(&b, source);
	if (has_all && omits_canceled_calls(source))
		add_canceled(&b, source);
	if (kind == CALL_QUERY_WITH_USUAL && omits_canceled_calls(source))
		add_usual(&b, source);
	for (enum call_counter i = 0; has_all && i < CALL_COUNTER__COUNT; i++)
		add_fallen(&b, source, i);
	arena_free(b.arena);
	return buf_move(arena, &b.text).p;
}

const char *
call_query_required(struct arena *arena, const struct call_source *source)
{
	const char *count = rate(arena, &source->histogram, "_count", SERIES_OUTGOING);

	if (!source->needs_counter)
		return count;
	return arena_printf(arena, "%s or %s", rate(arena, &source->counter, "", SERIES_OUTGOING),
	    count);
}

const char *
call_query_timed(struct arena *arena, const struct call_source *source)
{
	return arena_printf(arena, "%s or %s", call_query_required(arena, source),
	    rate(arena, &source->histogram, "", SERIES_OUTGOING));
}

const char *
call_query_summed(struct arena *arena, const struct call_source *source)
{
	if (source->needs_counter && source->counter.dialect.is_proxy)
		return rate(arena, &source->counter, "", SERIES_OUTGOING);
	return arena_printf(arena, "%s or %s",
	    rate(arena, &source->histogram, "_count", SERIES_OUTGOING),
	    rate(arena, &source->histogram, "", SERIES_OUTGOING));
}
