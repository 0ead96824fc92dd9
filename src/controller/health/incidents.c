/* Collects the symptoms of each target, and words its incident from the diagnosis. */
#include "controller/health/incidents.h"

#include <math.h>

#include "controller/health/authors.h"
#include "controller/health/object_check.h"

enum {
	/* The diagnosis notices trouble before its symptom is listed, but by less than this. */
	ONSET_S = 180,
	GAP_BEFORE_S = 60, /* Metrics that were lost earlier than the trouble are not its effect. */
};

enum symptom_rank { RANK_AT_MAX, RANK_INEFFECTIVE, RANK_ERRORS, RANK_OVERLOADED, RANK_COUNT };

static const enum problem_type symptom_types[RANK_COUNT] = {
	[RANK_AT_MAX] = PROBLEM_TARGET_AT_MAX,
	[RANK_INEFFECTIVE] = PROBLEM_SCALE_OUT_INEFFECTIVE,
	[RANK_ERRORS] = PROBLEM_HIGH_ERROR_RATE,
	[RANK_OVERLOADED] = PROBLEM_TARGET_OVERLOADED,
};

static const char *const remedies[] = {
#define CAUSE(id, name, remedy) [CAUSE_##id] = remedy,
#include "decision/diagnosis/cause.def"
};

struct target_incident {
	int64_t since_s;
	/* The sentences of the latest cause that held, as its team sees them; or NULL. */
	const char *named;
	int64_t named_cut_s; /* of the change that they name, or 0 */

	/* The rest is valid during one scan. */
	struct health_scan *scan;
	struct arena *arena; /* of the texts */
	const struct status_object *object;
	const struct diagnosis *diagnosis;
	enum cause cause;
	struct problem *symptoms[RANK_COUNT];
	struct problem *actuation; /* the most severe reason why replicas do not come */
	struct problem *lost_metrics, *unmet_budget; /* which may be its effects */
	struct problem problem;
	const char *private_cause; /* that only the region's users see, or NULL */
};

static enum symptom_rank
find_rank(const struct problem *problem)
{
	enum symptom_rank rank = 0;

	while (rank < RANK_COUNT &&
	    (problem->type != symptom_types[rank] || problem->instance.len != 0))
		rank++;
	return rank;
}

bool
problem_is_symptom(const struct problem *problem)
{
	return find_rank(problem) != RANK_COUNT;
}

struct str
problem_incident_id(struct str id)
{
	ptrdiff_t colon = str_find(id, STR(":"), 0);
	enum problem_type type;
	struct str subject;

	if (colon < 0)
		return id;
	type = problem_type_find(str_from(id.p, (size_t)colon));
	subject = str_from(id.p + colon + 1, id.len - (size_t)colon - 1);
	return problem_type_is_trouble(type) && str_find(subject, STR(":"), 0) < 0 ? subject : id;
}

bool
incident_is_found(const struct map *found, struct str key)
{
	struct buf id = { 0 };
	bool is_found = false;

	for (size_t i = 0; i < RANK_COUNT && !is_found; i++) {
		buf_clear(&id);
		buf_printf(&id, "%s:" STR_FMT, problem_types[symptom_types[i]].name, STR_ARG(key));
		is_found = map_has(found, buf_str(&id));
	}
	buf_fini(&id);
	return is_found;
}

/* Figures */

static const char *
format_number(struct arena *arena, double number)
{
	return arena_printf(arena, number >= 9.95 ? "%.0f" : "%.2g", number);
}

static const char *
format_time(struct arena *arena, double seconds)
{
	return seconds < 0.9995 ?
	    arena_printf(arena, "%s ms", format_number(arena, 1000 * seconds)) :
	    arena_printf(arena, "%s s", format_number(arena, seconds));
}

static const char *
format_replicas(struct arena *arena, double n)
{
	return arena_printf(arena, "%.0f replica%s", n, round(n) == 1 ? "" : "s");
}

/* Returns a phrase such as "12 calls/s of 80 ms on 4 replicas". */
static const char *
format_level(struct arena *arena, const struct service_level *level)
{
	return arena_printf(arena, "%s calls/s%s%s%s%s", format_number(arena, level->rate),
	    level->latency_s > 0 ? " of " : "",
	    level->latency_s > 0 ? format_time(arena, level->latency_s) : "",
	    level->ready > 0 ? " on " : "",
	    level->ready > 0 ? format_replicas(arena, level->ready) : "");
}

static const char *
describe_comparison(struct arena *arena, const struct diagnosis *d)
{
	if (d->now.n_ticks == 0)
		return "Its calls are not measured now.";
	if (d->trouble.before.n_ticks == 0)
		return arena_printf(arena, "It has %s, and there is no earlier measurement.",
		    format_level(arena, &d->now));
	return arena_printf(arena, "It has %s, and had %s before.", format_level(arena, &d->now),
	    format_level(arena, &d->trouble.before));
}

static const char *
describe_slower_calls(struct arena *arena, const struct diagnosis *d)
{
	return arena_printf(arena,
	    "Its calls have become slower: %s instead of %s, without more load.",
	    format_time(arena, d->trouble.slower_s), format_time(arena, d->trouble.usual_s));
}

static const char *
describe_more_calls(struct arena *arena, const struct diagnosis *d)
{
	return arena_printf(arena, "It gets more calls: at least %s per second instead of %s.",
	    format_number(arena, d->trouble.most_rate),
	    format_number(arena, d->trouble.before.rate));
}

/* Sentences */

[[gnu::format(printf, 2, 3)]] static void
add_sentence(struct target_incident *in, const char *format, ...)
{
	struct buf text = { 0 };
	va_list args;

	if (in->problem.cause[0] != '\0')
		buf_printf(&text, "%s ", in->problem.cause);
	va_start(args, format);
	buf_vprintf(&text, format, args);
	va_end(args);
	in->problem.cause = buf_move(in->arena, &text).p;
}

/* Quotes another problem of the target, whose summary may already be that of the incident. */
static void
add_problem_text(struct target_incident *in, const struct problem *part)
{
	const char *cause = part->public_cause != NULL ? part->public_cause : part->cause;

	if (part->summary != in->problem.summary)
		add_sentence(in, "%s.", part->summary);
	add_sentence(in, "%s%s", cause, str_ends_with(str_from_c(cause), STR(".")) ? "" : ".");
	if (part->public_cause != NULL && in->private_cause == NULL &&
	    str_starts_with(str_from_c(part->cause), str_from_c(cause))) {
		in->private_cause = part->cause + strlen(cause);
		in->problem.cause_region = part->cause_region;
	}
}

static const struct status_step *
last_step(const struct target_incident *in)
{
	return &vec_last(&in->object->steps);
}

/* Returns the problem of a limit, unless that has ended while the trouble goes on. */
static const struct problem *
find_at_max(const struct target_incident *in)
{
	const struct problem *at_max = in->symptoms[RANK_AT_MAX];

	return at_max != NULL && at_max->is_held && in->diagnosis->trouble.since_s != 0 ? NULL :
											  at_max;
}

static void
add_limit(struct target_incident *in)
{
	const struct problem *at_max = find_at_max(in);
	struct author author = author_of_override(in->scan, in->object, in->arena);

	if (at_max != NULL)
		add_problem_text(in, at_max);
	else if (author.action != NULL)
		add_sentence(in, "It stays at %s, because %s. The policy recommends %u.",
		    format_replicas(in->arena, last_step(in)->desired), author.action,
		    last_step(in)->proposed);
	else
		add_sentence(in, "A limit keeps it at %s. The policy recommends %u.",
		    format_replicas(in->arena, last_step(in)->desired), last_step(in)->proposed);
	if (in->cause == CAUSE_NONE)
		in->problem.remedy = arena_printf(in->arena, "%s %s", in->problem.remedy,
		    "Raise the limit only if the load has risen.");
	if (in->cause != CAUSE_LIMIT)
		return;
	if (at_max != NULL) {
		in->problem.remedy = at_max->remedy;
		in->problem.shared_cause = at_max->shared_cause;
	} else if (author.action != NULL) {
		in->problem.remedy = author.remedy;
	}
}

static void
add_change(struct target_incident *in)
{
	struct author author = author_of_cut(in->scan, in->object, in->arena);

	/* A later edit has replaced the row of that change. */
	if (in->named_cut_s == in->diagnosis->cut_s &&
	    (author.action == NULL || strstr(in->named, author.action) == NULL)) {
		add_sentence(in, "%s", in->named);
		return;
	}
	add_sentence(in, "Its size has fallen from %u, because %s.", in->diagnosis->cut_from,
	    author.action != NULL ? author.action : "its rules, spec or documents have changed");
	if (author.action == NULL)
		return;
	in->problem.remedy = author.remedy;
	in->problem.shared_cause = author.is_shared ? author.action : NULL;
	in->private_cause = author.secret;
	in->problem.cause_region = author.region;
}

static void
add_missing_replicas(struct target_incident *in)
{
	const struct status_step *step = last_step(in);

	if (in->actuation != NULL) {
		add_problem_text(in, in->actuation);
		in->problem.remedy = in->actuation->remedy;
	} else if (in->cause == CAUSE_PLATFORM) {
		add_sentence(in, "The platform runs only %u of the %s that Regent has asked for.",
		    step->observed, format_replicas(in->arena, step->desired));
	} else {
		add_sentence(in, "Replicas do not start: %u of %u are not ready.",
		    step->desired - MIN(in->object->ready, step->desired), step->desired);
	}
}

static void
add_cause(struct target_incident *in)
{
	const struct diagnosis *d = in->diagnosis;
	const struct tick_facts *facts = &in->object->facts;

	if (d->trouble.has_more_calls && in->cause != CAUSE_NONE && in->cause > CAUSE_CALLEE)
		add_sentence(in, "%s", describe_more_calls(in->arena, d));
	switch (in->cause) {
	case CAUSE_REPLICA:
		add_sentence(in, "%s", facts->texts[FACT_BROKEN_REPLICA]);
		break;
	case CAUSE_CALLEE:
		add_sentence(in, "Its calls depend on %s, which is in trouble.",
		    facts->texts[FACT_WAITS_FOR]);
		break;
	case CAUSE_CHANGE:
		add_change(in);
		break;
	case CAUSE_PLATFORM:
	case CAUSE_NOT_STARTING:
		add_missing_replicas(in);
		break;
	case CAUSE_SLOWER_CALLS:
		add_sentence(in, "%s", describe_slower_calls(in->arena, d));
		break;
	case CAUSE_NONE:
		add_sentence(in, "Regent cannot tell why. %s", describe_comparison(in->arena, d));
		break;
	case CAUSE_LIMIT:
	case CAUSE_MORE_CALLS:
	case CAUSE_COUNT:
		break;
	}
}

static void
add_ended_cause(struct target_incident *in)
{
	if (in->named != NULL && in->named[0] != '\0')
		add_sentence(in, "%s That has ended, but the metrics still show it.", in->named);
	else
		add_sentence(in, "The cause has ended, but the metrics still show it.");
	if (in->object->facts.texts[FACT_REPLACEMENT] != NULL)
		add_sentence(in, "%s", in->object->facts.texts[FACT_REPLACEMENT]);
	in->problem.remedy = "Wait for the calls to recover.";
}

/* A release that coincides with more calls or with a callee's trouble is no suspect. */
static void
add_release(struct target_incident *in)
{
	const struct diagnosis *d = in->diagnosis;
	bool is_suspect = in->cause == CAUSE_NONE || in->cause == CAUSE_SLOWER_CALLS ||
	    in->cause == CAUSE_NOT_STARTING;
	char time[RFC3339_MAX];

	if (!is_suspect || !diagnosis_follows_release(d))
		return;
	clock_format_rfc3339(d->release_s * NS_PER_S, time);
	add_sentence(in, "A release began at %s.", time);
	in->problem.remedy = "Roll back that release, or compare it with the one before.";
}

/* Says what Regent has done, or what keeps it from doing more. */
static void
add_action(struct target_incident *in)
{
	const struct tick_facts *facts = &in->object->facts;
	const struct status_step *step = last_step(in);
	const enum cause cause = in->cause;
	bool is_capped = find_at_max(in) != NULL || cause == CAUSE_LIMIT;
	uint32_t before = (uint32_t)lround(in->diagnosis->trouble.before.ready);

	if (cause == CAUSE_REPLICA && facts->texts[FACT_BROKEN_REPLICA] != NULL &&
	    !facts->is_replacing)
		in->problem.remedy =
		    "Read the log of a broken replica, and then restart or remove it.";
	if (cause == CAUSE_REPLICA && facts->texts[FACT_REPLACEMENT] != NULL)
		add_sentence(in, "%s", facts->texts[FACT_REPLACEMENT]);
	else if (is_capped)
		add_limit(in);
	else if (cause == CAUSE_PLATFORM || cause == CAUSE_NOT_STARTING || step->size_unknown)
		return;
	else if (!facts->spec.enforcing)
		add_sentence(in, "It is in observe mode, and the policy recommends %s.",
		    format_replicas(in->arena, step->proposed));
	else if (in->symptoms[RANK_INEFFECTIVE] != NULL)
		add_sentence(in, "%s", in->symptoms[RANK_INEFFECTIVE]->cause);
	else if (before != 0 && step->desired > before)
		add_sentence(in, "Regent has raised its size from %u to %u, and %u %s ready.",
		    before, step->desired, MIN(in->object->ready, step->desired),
		    in->object->ready == 1 ? "is" : "are");
	else
		add_sentence(in, "Regent %s %s.",
		    step->desired == before ? "keeps it at" : "has decided on",
		    format_replicas(in->arena, step->desired));
}

static const char *
describe_symptom(const struct target_incident *in, const struct problem *first)
{
	const char *name = strrchr(in->object->key, '/') + 1;

	if (in->symptoms[RANK_ERRORS] != NULL)
		return in->symptoms[RANK_ERRORS]->summary;
	if (in->symptoms[RANK_AT_MAX] != NULL && in->cause != CAUSE_SLOWER_CALLS &&
	    in->cause != CAUSE_CALLEE)
		return first->summary;
	if (100 * in->object->facts.error_rate > SYMPTOM_ERRORS_PERCENT)
		return describe_failures(in->arena, in->object);
	if (in->object->facts.misses_slo)
		return arena_printf(in->arena, "%s misses its SLO of %s", name,
		    format_time(in->arena, in->object->facts.spec.slo_ms / 1000));
	if (in->cause == CAUSE_MORE_CALLS || in->cause == CAUSE_LIMIT || in->cause == CAUSE_CHANGE)
		return arena_printf(in->arena, "%s is overloaded", name);
	if (in->cause == CAUSE_REPLICA)
		return arena_printf(in->arena, "%s has a broken replica", name);
	return in->cause == CAUSE_NONE ? first->summary :
					 arena_printf(in->arena, "%s is slow", name);
}

const char *
describe_failures(struct arena *arena, const struct status_object *object)
{
	/* The newest reading shows a new outage in full, but has few calls. */
	double share = MAX(object->facts.error_rate, (double)object->diagnosis.now.failed_share);

	return arena_printf(arena, "%s fails %.0f%% of its calls", strrchr(object->key, '/') + 1,
	    100 * share);
}

void
incident_describe_callee(const struct status_object *object, struct problem *problem,
    struct arena *arena)
{
	const struct diagnosis *d = &object->diagnosis;

	if (d->cause == CAUSE_SLOWER_CALLS)
		problem->cause = describe_slower_calls(arena, d);
	else if (d->cause == CAUSE_MORE_CALLS)
		problem->cause = describe_more_calls(arena, d);
	else if (d->trouble.before.n_ticks != 0)
		problem->cause = describe_comparison(arena, d);
	problem->is_fading |= d->is_fading;
	if (diagnosis_follows_release(d))
		problem->remedy =
		    "Roll back its latest release, or compare it with the one before.";
}

/* Merging */

static void
absorb(struct target_incident *in, struct problem *part)
{
	if (part == NULL)
		return;
	in->problem.other_categories |= 1u << problem_types[part->type].category;
	part->id = NULL;
}

static int64_t
find_start(const struct target_incident *in)
{
	int64_t since_s = INT64_MAX, onset_s = in->diagnosis->trouble.since_s;

	for (size_t i = 0; i < RANK_COUNT; i++)
		if (in->symptoms[i] != NULL)
			since_s = MIN(since_s, in->symptoms[i]->since_s);
	return onset_s >= since_s - ONSET_S ? MIN(onset_s, since_s) : since_s;
}

/* The problem of a limit stays for some ticks after the limit has let go. If the calls are well,
 * nothing else is to be explained meanwhile. */
static bool
is_only_limited(const struct target_incident *in)
{
	for (size_t i = RANK_AT_MAX + 1; i < RANK_COUNT; i++)
		if (in->symptoms[i] != NULL)
			return false;
	return in->diagnosis->trouble.since_s == 0 && !in->object->facts.misses_slo;
}

/* The problem of an actuator is the incident if it is the cause, because it can be critical. */
static void
merge(struct target_incident *in, struct arena *kept)
{
	const struct diagnosis *d = in->diagnosis;
	struct problem *first = NULL, *place;

	for (size_t i = RANK_COUNT; i-- > 0;)
		first = in->symptoms[i] != NULL ? in->symptoms[i] : first;
	in->cause = d->cause == CAUSE_NONE && is_only_limited(in) ? CAUSE_LIMIT : d->cause;
	/* The actuator's own report needs no waiting. */
	if (in->actuation != NULL && diagnosis_needs_replicas(d) &&
	    (in->cause == CAUSE_MORE_CALLS || in->cause == CAUSE_NONE) &&
	    in->object->ready < last_step(in)->desired)
		in->cause = CAUSE_PLATFORM;
	if (d->has_ended || (in->cause != CAUSE_PLATFORM && in->cause != CAUSE_NOT_STARTING))
		in->actuation = NULL;
	if (in->since_s == 0)
		in->since_s = find_start(in);
	place = in->actuation != NULL ? in->actuation : first;
	in->problem = *place;
	in->problem.since_s = in->since_s;
	in->problem.summary = describe_symptom(in, first);
	in->problem.cause = "";
	in->problem.public_cause = NULL;
	in->problem.shared_cause = in->actuation != NULL ? in->actuation->shared_cause : NULL;
	in->problem.remedy = remedies[in->cause];
	in->problem.is_fading = d->is_being_cured && in->actuation == NULL;
	if (d->has_ended) {
		add_ended_cause(in);
	} else {
		add_cause(in);
		in->named = arena_strdup(kept, in->problem.cause);
		in->named_cut_s = in->cause == CAUSE_CHANGE ? d->cut_s : 0;
		add_release(in);
		add_action(in);
	}
	if (in->lost_metrics != NULL && d->trouble.was_overloaded &&
	    in->lost_metrics->since_s >= in->since_s - GAP_BEFORE_S) {
		add_sentence(in, "Some of its metrics are missing meanwhile.");
		absorb(in, in->lost_metrics);
	}
	if (in->unmet_budget != NULL && in->unmet_budget->since_s >= in->since_s)
		absorb(in, in->unmet_budget);
	for (size_t i = 0; i < RANK_COUNT; i++)
		absorb(in, in->symptoms[i]);
	if (in->private_cause != NULL) {
		in->problem.public_cause = in->problem.cause;
		in->problem.cause = arena_printf(in->arena, "%s%s", in->problem.cause,
		    in->private_cause);
	}
	*place = in->problem;
}

static void
collect_symptom(struct incidents *next, const struct incidents *previous,
    struct target_incident context, struct problem *problem)
{
	struct target_incident *in = map_get(&next->by_key, problem->key);
	const struct target_incident *old = map_get(&previous->by_key, problem->key);

	if (in == NULL) {
		context.object = status_cache_find(context.scan->sources->status_cache,
		    problem->key);
		if (context.object == NULL || context.object->kind != ROW_TARGET)
			return;
		context.diagnosis = &context.object->diagnosis;
		context.since_s = old != NULL ? old->since_s : 0;
		if (old != NULL && old->named != NULL) {
			context.named = arena_strdup(next->arena, old->named);
			context.named_cut_s = old->named_cut_s;
		}
		in = arena_memdup(next->arena, &context, sizeof(context));
		(void)map_put(&next->by_key, str_copy(next->arena, problem->key), in);
	}
	in->symptoms[find_rank(problem)] = problem;
}

static void
collect_related(struct target_incident *in, struct problem *problem)
{
	bool is_actuation = problem->type >= PROBLEM_TARGET_STUCK &&
	    problem->type <= PROBLEM_WORKLOAD_PROBLEM;

	if (problem->type == PROBLEM_METRICS_LOST && problem->instance.len == 0)
		in->lost_metrics = problem;
	else if (problem->type == PROBLEM_SLO_BUDGET_UNMET)
		in->unmet_budget = problem;
	else if (is_actuation &&
	    (in->actuation == NULL ||
		problem_types[problem->type].severity <
		    problem_types[in->actuation->type].severity))
		in->actuation = problem;
}

size_t
incidents_merge(struct incidents *incidents, struct health_scan *scan, struct problem *listed,
    size_t n, struct arena *arena)
{
	struct incidents next = { .arena = arena_new() };
	struct map_entry *entry;
	size_t n_kept = 0;

	for (size_t i = 0; i < n; i++)
		if (problem_is_symptom(&listed[i]))
			collect_symptom(&next, incidents,
			    (struct target_incident){ .scan = scan, .arena = arena }, &listed[i]);
	for (size_t i = 0; next.by_key.n != 0 && i < n; i++) {
		struct target_incident *in = map_get(&next.by_key, listed[i].key);

		if (in != NULL)
			collect_related(in, &listed[i]);
	}
	for (size_t i = 0; (entry = map_next(&next.by_key, &i)) != NULL;)
		merge(entry->data, next.arena);
	for (size_t i = 0; i < n; i++)
		if (listed[i].id != NULL)
			listed[n_kept++] = listed[i];
	map_fini(&incidents->by_key);
	arena_free(incidents->arena);
	*incidents = next;
	return n_kept;
}
