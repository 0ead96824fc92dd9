/* Follows each object's differences (difference.h) over the ticks of a step. One that is beyond
 * the limits fails the step once it has lasted, because two close thresholds are crossed at
 * slightly different times. */
#include "decision/rollout/comparison.h"

#include <math.h>
#include <stdio.h>

#include "api/wire/wire.h"
#include "decision/rollout/setting_changes.h"
#include "decision/rollout/timeline.h"

enum {
	WHAT_MAX = 40, /* Bytes of row_divergence.field. */
	HOLD_FRACTION = 4, /* An interval also suffices if it is this part of the step. */
	INCIDENT_HOLD_S = 180,
	INCIDENT_LATENCY_FACTOR = 2,
	HALVED_REPLICAS_MIN = 3, /* Smallest loss to which `max_halved_targets_percent` applies. */
};
#define MAGNITUDE_MIN 0.01 /* Of a difference that is not numeric. */

static const struct {
	enum comparison_change change;
	uint64_t hold_s; /* How long it may be beyond the limits. */
} kinds[DIFFERENCE_KINDS] = {
	[DIFFERENCE_SETTING] = { CHANGE_SETTINGS, 0 },
	[DIFFERENCE_CALL_SETTING] = { CHANGE_CALL_SETTINGS, 30 },
	[DIFFERENCE_MORE] = { CHANGE_MORE, 3600 }, /* It costs money, not availability. */
	[DIFFERENCE_FEWER] = { CHANGE_FEWER, 180 },
	[DIFFERENCE_ADMITS] = { CHANGE_ADMITS, 20 },
	[DIFFERENCE_REJECTS] = { CHANGE_REJECTS, 20 },
	[DIFFERENCE_FAILURE] = { CHANGE_FAILURE, 180 },
};

struct finding { /* The largest difference of some ticks. */
	enum difference_kind kind;
	uint64_t at_s, baseline, candidate;
	char what[WHAT_MAX], summary[DIFFERENCE_TEXT_MAX];
};

struct interval { /* Consecutive ticks beyond the limits. */
	uint64_t ticks, seconds, from_s;
	bool in_incident; /* The versions may only differ in when they react. */
	struct finding finding;
};

struct excess { /* Of one kind. */
	struct interval current, longest;
};

struct episode { /* It lasts while either version rejects calls of a circuit. */
	bool opened[DIFFERENCE_SIDES];
	bool unhealthy;
	uint64_t ticks;
};

struct entry { /* One object. */
	struct str key;
	struct pipeline_shadow *shadow; /* Of a target in a live step. */
	struct difference latest;
	uint64_t latest_tick; /* Counted from 1; 0 = not compared yet. */
	struct comparison_status status;
	uint64_t evaluations, errors, results; /* The last two are the candidate's. */
	struct episode episode;
	bool opened_alone; /* The candidate holds it open, and the baseline would not. */
	double lowest_latency_ms;
	struct excess *excesses[DIFFERENCE_KINDS]; /* NULL until first use. */
	/* For the report. */
	uint64_t times, first_s, last_s;
	struct finding largest;
	enum row_verdict verdict;
	const struct finding *shown;
};

struct comparison {
	struct arena *arena; /* Owns the entries. */
	struct map by_key;
	VEC(struct entry *) entries;
	struct row_rollout_comparison sums; /* Only those of SUMS. */
	uint64_t period_s;
	struct rollout_timeline timeline;
};

/* clang-format off */
#define SUMS(X) \
	X(ticks) \
	X(targets) X(differing) X(halved) X(current) X(candidate) X(circuits) X(opened) \
	    X(kept_closed) X(failed)
/* clang-format on */

static void
copy_sums(struct row_rollout_comparison *to, const struct row_rollout_comparison *from)
{
#define X(name) to->name = from->name;
	SUMS(X)
#undef X
}

static struct entry *
get_entry(struct comparison *c, struct str key)
{
	struct entry *entry = map_get(&c->by_key, key);

	if (entry == NULL) {
		entry = arena_zalloc(c->arena, sizeof(*entry));
		entry->key = str_from(arena_strndup(c->arena, key.p, key.len), key.len);
		(void)map_put(&c->by_key, entry->key, entry);
		avec_push(c->arena, &c->entries, entry);
	}
	return entry;
}

static bool
differs(const struct difference *d, enum difference_kind kind)
{
	return d->by_kind[kind].what != NULL;
}

/* Life cycle */

static enum difference_kind
stored_kind(const struct row_divergence *row)
{
	if (str_eq_c(row->field, "replicas"))
		return row->candidate < row->current ? DIFFERENCE_FEWER : DIFFERENCE_MORE;
	if (str_eq_c(row->field, "rejected_percent"))
		return row->candidate < row->current ? DIFFERENCE_ADMITS : DIFFERENCE_REJECTS;
	/* A call setting shows again at the next tick. */
	return str_eq_c(row->field, "failure") ? DIFFERENCE_FAILURE : DIFFERENCE_SETTING;
}

static void
load_entry(struct comparison *c, struct value stored)
{
	struct row_divergence row;
	struct entry *entry;
	struct finding *f;

	row_divergence_read(stored, &row);
	if (row.key.len == 0 || row.field.len == 0)
		return;
	entry = get_entry(c, row.key);
	entry->times = row.ticks;
	entry->first_s = row.first;
	entry->last_s = row.last;
	entry->verdict = row.verdict;
	entry->shown = f = &entry->largest;
	*f = (struct finding){ .kind = stored_kind(&row),
		.at_s = row.at,
		.baseline = row.current,
		.candidate = row.candidate };
	(void)snprintf(f->what, sizeof(f->what), STR_FMT, STR_ARG(row.field));
	(void)snprintf(f->summary, sizeof(f->summary), STR_FMT, STR_ARG(row.summary));
	entry->status.changes = kinds[f->kind].change;
}

struct comparison *
comparison_new(const struct row_rollout_comparison *stored)
{
	struct comparison *c = mem_zalloc(sizeof(*c));

	c->arena = arena_new();
	if (stored == NULL)
		return c;
	copy_sums(&c->sums, stored);
	rollout_timeline_load(&c->timeline, stored->periods);
	for (uint32_t i = 0; stored->divergences.tag == VALUE_ARRAY && i < stored->divergences.len;
	    i++)
		load_entry(c, stored->divergences.items[i]);
	return c;
}

void
comparison_free(struct comparison *c)
{
	if (c == NULL)
		return;
	map_fini(&c->by_key);
	arena_free(c->arena);
	mem_free(c);
}

/* Observing objects */

/* Returns the relative size of a difference, from 0 to 1. */
static double
magnitude(uint64_t a, uint64_t b)
{
	return fabs((double)a - (double)b) / ((double)MAX(a, b) + 1);
}

void
comparison_add(struct comparison *c, struct str key, const struct difference *d)
{
	struct entry *entry = get_entry(c, key);

	entry->latest = *d;
	entry->latest_tick = c->sums.ticks + 1;
	entry->status.has_traffic |= d->has_traffic;
	entry->status.changes_now = 0;
	entry->status.magnitude = MAGNITUDE_MIN;
	for (enum difference_kind kind = 0; kind < DIFFERENCE_KINDS; kind++) {
		if (!differs(d, kind))
			continue;
		entry->status.changes_now |= kinds[kind].change;
		if (kind != DIFFERENCE_SETTING)
			entry->status.magnitude = fmax(entry->status.magnitude,
			    magnitude((uint64_t)MAX(d->by_kind[kind].values[SIDE_BASELINE], 0),
				(uint64_t)MAX(d->by_kind[kind].values[SIDE_CANDIDATE], 0)));
	}
	entry->status.changes |= entry->status.changes_now;
}

void
comparison_begin(struct comparison *c, const struct comparison_subject *subject, struct tick *tick)
{
	struct entry *entry;

	tick->active = subject->treated ? subject->candidate : subject->baseline;
	tick->shadow = NULL;
	if (subject->kind != ROW_TARGET)
		return;
	entry = get_entry(c, subject->key);
	if (entry->shadow == NULL)
		entry->shadow = arena_zalloc(c->arena, sizeof(*entry->shadow));
	tick->shadow = entry->shadow;
	tick->shadow->active = subject->treated ? subject->baseline : subject->candidate;
	tick->shadow->evaluated = false;
}

/* Returns true if the versions give the target different sizes now. */
static bool
observe_target(struct comparison *c, struct entry *entry, const struct comparison_subject *subject,
    const struct tick_result *result, struct arena *arena)
{
	const bool treated = subject->treated;
	const struct value spec = wire_get(subject->row, "spec");
	const struct pipeline_shadow *shadow = entry->shadow;
	const struct pipeline_version_result *results[] = { &shadow->active_result,
		&shadow->candidate_result };
	const struct setting_difference setting = { shadow->setting.name,
		{ shadow->setting.values[treated], shadow->setting.values[!treated] } };
	struct difference d;

	if (!shadow->evaluated)
		return entry->status.in_effect;
	difference_of_target(results[treated], results[!treated], &setting, result->before, &d);
	d.has_traffic = difference_has_traffic(result->input);
	if (setting.name != NULL)
		difference_set_settings(&d,
		    setting_changes(ROW_TARGET, entry->key,
			&(struct object_version){ subject->baseline.policy, spec },
			&(struct object_version){ subject->candidate.policy, spec }, arena));
	comparison_add(c, entry->key, &d);
	/* The shadow starts from the actual size, where its guards may hold it for a while. */
	if (results[0]->desired == results[0]->settled &&
	    results[0]->settled != results[1]->settled)
		return true;
	return results[0]->desired != results[1]->desired &&
	    (entry->status.changes & (CHANGE_FEWER | CHANGE_MORE)) != 0;
}

/* Returns true if callers would notice which version decides. A circuit is compared once per
 * tick of targets, and when it trips. */
static bool
observe_circuit(struct comparison *c, struct entry *entry, const struct comparison_subject *subject,
    const struct tick_result *result, const struct tick *tick, struct arena *arena)
{
	const struct policy_active versions[] = { subject->baseline, subject->candidate };
	const struct episode *episode = &entry->episode;
	const struct difference *latest = &entry->latest;
	/* An incident to which one version reacts a moment earlier is not its doing. */
	bool lasts = episode->ticks >= ROLLOUT_TICKS_MIN;
	bool shared = episode->opened[SIDE_BASELINE] && episode->opened[SIDE_CANDIDATE];

	if (entry->latest_tick <= c->sums.ticks || result->transition == TRANSITION_TRIP) {
		struct difference d;

		difference_of_circuit(tick, subject->row, versions, false, arena, &d);
		comparison_add(c, entry->key, &d);
	}
	if (result->state == ROW_CLOSED || latest->results[SIDE_BASELINE] != 0)
		entry->opened_alone = false;
	else if (differs(latest, DIFFERENCE_REJECTS) && !shared)
		entry->opened_alone |= lasts || difference_is_healthy(latest);
	if (entry->opened_alone || differs(latest, DIFFERENCE_CALL_SETTING))
		return true;
	if (latest->results[SIDE_BASELINE] != 0 && latest->results[SIDE_CANDIDATE] != 0)
		return latest->results[SIDE_BASELINE] != latest->results[SIDE_CANDIDATE];
	return differs(latest, DIFFERENCE_ADMITS) && result->state == ROW_CLOSED && lasts &&
	    !shared;
}

struct comparison_status
comparison_observe(struct comparison *c, const struct comparison_subject *subject,
    const struct tick_result *result, struct tick *tick, struct arena *arena)
{
	struct entry *entry = get_entry(c, subject->key);
	bool different;

	tick->shadow = NULL;
	different = subject->kind == ROW_TARGET ?
	    observe_target(c, entry, subject, result, arena) :
	    observe_circuit(c, entry, subject, result, tick, arena);
	entry->status.in_effect = subject->treated && different;
	return entry->status;
}

void
comparison_forget(struct comparison *c, struct str key)
{
	struct entry *entry = map_get(&c->by_key, key);

	if (entry != NULL)
		*entry = (struct entry){ .key = entry->key, .shadow = entry->shadow };
}

/* Ending a tick */

/* Replaces the finding if the difference is of a more important kind, or larger. */
static void
finding_update(struct finding *f, const struct difference *d, enum difference_kind kind,
    uint64_t tick_s)
{
	uint64_t a = (uint64_t)MAX(d->by_kind[kind].values[SIDE_BASELINE], 0);
	uint64_t b = (uint64_t)MAX(d->by_kind[kind].values[SIDE_CANDIDATE], 0);

	if (f->what[0] != '\0' &&
	    (kind < f->kind ||
		(kind == f->kind && magnitude(a, b) <= magnitude(f->baseline, f->candidate))))
		return;
	*f = (struct finding){ .kind = kind, .at_s = tick_s, .baseline = a, .candidate = b };
	(void)snprintf(f->what, sizeof(f->what), "%s", d->by_kind[kind].what);
	difference_describe(d, kind, f->summary);
}

static bool
is_slow(const struct entry *entry)
{
	return entry->latest.latency_ms > INCIDENT_LATENCY_FACTOR * entry->lowest_latency_ms;
}

static void
track_episode(struct entry *entry)
{
	const struct difference *d = &entry->latest;
	struct episode *episode = &entry->episode;

	if (d->latency_ms > 0 &&
	    (entry->lowest_latency_ms == 0 || d->latency_ms < entry->lowest_latency_ms))
		entry->lowest_latency_ms = d->latency_ms;
	if (d->results[SIDE_BASELINE] + d->results[SIDE_CANDIDATE] == 0) {
		*episode = (struct episode){ .ticks = 0 };
		return;
	}
	episode->ticks++;
	for (int side = 0; side < DIFFERENCE_SIDES; side++)
		episode->opened[side] |= d->results[side] != 0;
	episode->unhealthy |= !difference_is_healthy(d);
}

/* Applies the limits, and what the object's earlier ticks say in the candidate's favor. */
static bool
exceeds(const struct entry *entry, enum difference_kind kind, const struct row_rollout_rules *rules)
{
	const struct difference *d = &entry->latest;

	/* A policy that has a result at other times keeps the size on purpose. */
	if (kind == DIFFERENCE_FAILURE && d->failures[SIDE_CANDIDATE] == TICK_UNDEFINED &&
	    entry->results != 0)
		return false;
	return difference_exceeds(d, kind, rules);
}

static bool
is_in_incident(const struct entry *entry, enum difference_kind kind)
{
	const struct episode *episode = &entry->episode;

	if (kind == DIFFERENCE_REJECTS)
		return episode->opened[SIDE_BASELINE] || episode->unhealthy || is_slow(entry);
	if (kind == DIFFERENCE_ADMITS)
		return episode->opened[SIDE_CANDIDATE] || entry->latest.lacks_evidence;
	return kind == DIFFERENCE_CALL_SETTING && is_slow(entry);
}

/* Returns the seconds of an interval that count against the candidate. */
static uint64_t
counted_s(const struct interval *interval)
{
	return interval->in_incident && interval->seconds < INCIDENT_HOLD_S ? 0 : interval->seconds;
}

static void
track_excess(struct comparison *c, struct entry *entry, enum difference_kind kind,
    const struct row_rollout_rules *rules, uint64_t tick_s)
{
	struct excess *excess = entry->excesses[kind];
	bool beyond = exceeds(entry, kind, rules);

	if (!beyond && (excess == NULL || excess->current.ticks == 0))
		return;
	if (excess == NULL)
		excess = entry->excesses[kind] = arena_zalloc(c->arena, sizeof(*excess));
	excess->current.in_incident |= is_in_incident(entry, kind);
	if (beyond) {
		if (excess->current.ticks++ == 0)
			excess->current.from_s = tick_s;
		excess->current.seconds += c->period_s;
		finding_update(&excess->current.finding, &entry->latest, kind, tick_s);
		return;
	}
	if (counted_s(&excess->current) > excess->longest.seconds)
		excess->longest = excess->current;
	excess->current = (struct interval){ .ticks = 0 };
}

static void
add_to_sums(struct row_rollout_comparison *sums, const struct difference *d)
{
	uint64_t baseline = d->results[SIDE_BASELINE], candidate = d->results[SIDE_CANDIDATE];

	sums->failed += differs(d, DIFFERENCE_FAILURE);
	if (d->kind == ROW_CIRCUIT) {
		sums->circuits++;
		sums->opened += baseline == 0 && candidate != 0;
		sums->kept_closed += baseline != 0 && candidate == 0;
		return;
	}
	sums->targets++;
	sums->current += baseline;
	sums->candidate += candidate;
	sums->differing += differs(d, DIFFERENCE_FEWER) || differs(d, DIFFERENCE_MORE);
	sums->halved += d->failures[SIDE_BASELINE] == TICK_OK && candidate < d->needed &&
	    2 * candidate <= d->needed;
}

static void
track_entry(struct comparison *c, struct entry *entry, const struct row_rollout_rules *rules,
    uint64_t tick_s)
{
	const struct difference *d = &entry->latest;
	bool different = false;

	add_to_sums(&c->sums, d);
	entry->evaluations++;
	entry->results += d->failures[SIDE_CANDIDATE] == TICK_OK;
	entry->errors += differs(d, DIFFERENCE_FAILURE) &&
	    d->failures[SIDE_CANDIDATE] != TICK_UNDEFINED;
	if (d->kind == ROW_CIRCUIT)
		track_episode(entry);
	for (enum difference_kind kind = 0; kind < DIFFERENCE_KINDS; kind++) {
		track_excess(c, entry, kind, rules, tick_s);
		different |= differs(d, kind);
		if (differs(d, kind) && entry->verdict != ROW_VERDICT_FAILED)
			finding_update(&entry->largest, d, kind, tick_s);
	}
	if (!different)
		return;
	if (entry->times++ == 0)
		entry->first_s = tick_s;
	entry->last_s = tick_s;
}

void
comparison_end_tick(struct comparison *c, const struct row_rollout_rules *rules,
    const struct tick *tick)
{
	const struct row_rollout_comparison before = c->sums;
	uint64_t tick_s = (uint64_t)(tick->tick_ns / NS_PER_S);

	c->period_s = (uint64_t)MAX(tick->period_ns / NS_PER_S, 1);
	c->sums.ticks++;
	for (size_t i = 0; i < c->entries.n; i++)
		if (c->entries.items[i]->latest_tick == c->sums.ticks)
			track_entry(c, c->entries.items[i], rules, tick_s);
	rollout_timeline_add(&c->timeline,
	    (struct timeline_period){ .from_s = tick_s,
		.ticks = 1,
		.targets = c->sums.targets - before.targets,
		.differ = c->sums.differing - before.differing,
		.current = c->sums.current - before.current,
		.candidate = c->sums.candidate - before.candidate });
}

/* The report */

static bool
has_lasted(const struct comparison *c, const struct interval *interval)
{
	uint64_t seconds = counted_s(interval);

	return seconds != 0 &&
	    (seconds >= kinds[interval->finding.kind].hold_s ||
		(interval->ticks >= ROLLOUT_TICKS_MIN &&
		    interval->ticks * HOLD_FRACTION >= c->sums.ticks));
}

/* Returns false for an object that was deleted. Circuits can miss a tick of targets. */
static bool
is_present(const struct comparison *c, const struct entry *entry)
{
	return entry->latest_tick != 0 && entry->latest_tick + ROLLOUT_TICKS_MIN > c->sums.ticks;
}

static struct finding
dated_finding(const struct interval *interval)
{
	struct finding f = interval->finding;
	unsigned long long s = interval->seconds, from_s = interval->from_s;
	size_t len = strlen(f.summary);

	if (f.kind != DIFFERENCE_FAILURE)
		(void)snprintf(f.summary + len, sizeof(f.summary) - len,
		    " for %llu %s from %02llu:%02llu UTC", s < 120 ? s : s / 60,
		    s < 120 ? "s" : "min", from_s / 3600 % 24, from_s / 60 % 60);
	return f;
}

static enum row_verdict
judge_entry(const struct comparison *c, struct entry *entry, const struct row_rollout_rules *rules)
{
	enum row_verdict verdict = ROW_VERDICT_PASSED;

	entry->shown = &entry->largest;
	if (entry->verdict == ROW_VERDICT_FAILED ||
	    (entry->errors >= ROLLOUT_TICKS_MIN &&
		entry->errors * 100 > entry->evaluations * rules->max_eval_error_percent))
		return ROW_VERDICT_FAILED;
	for (int kind = DIFFERENCE_KINDS - 1; kind >= 0; kind--) {
		const struct excess *excess = entry->excesses[kind];
		const struct interval *worst;

		if (excess == NULL)
			continue;
		worst = counted_s(&excess->current) > excess->longest.seconds ? &excess->current :
										&excess->longest;
		if (has_lasted(c, worst)) {
			entry->largest = dated_finding(worst);
			entry->shown = &entry->largest;
			return ROW_VERDICT_FAILED;
		}
		if (excess->current.ticks != 0 && is_present(c, entry)) {
			entry->shown = &excess->current.finding;
			verdict = ROW_VERDICT_PENDING;
		}
	}
	return verdict;
}

static double
rank(const struct entry *entry)
{
	int severity = entry->verdict == ROW_VERDICT_FAILED ? 2 :
							      entry->verdict == ROW_VERDICT_PENDING;

	return severity * DIFFERENCE_KINDS + (int)entry->shown->kind +
	    magnitude(entry->shown->baseline, entry->shown->candidate);
}

static struct value
copy_text(struct arena *arena, struct str text)
{
	return value_copy(arena, value_string(text));
}

static struct value
entries_value(const struct entry *const *entries, size_t n, struct arena *arena)
{
	struct value *rows = arena_array(arena, COMPARISON_LISTED_MAX, sizeof(*rows));

	for (size_t i = 0; i < n; i++) {
		const struct entry *e = entries[i];

		rows[i] = ROW_WRITE(arena, divergence, .key = copy_text(arena, e->key),
		    .ticks = wire_u64(arena, e->times), .first = wire_u64(arena, e->first_s),
		    .last = wire_u64(arena, e->last_s), .at = wire_u64(arena, e->shown->at_s),
		    .current = wire_u64(arena, e->shown->baseline),
		    .candidate = wire_u64(arena, e->shown->candidate),
		    .field = copy_text(arena, str_from_c(e->shown->what)),
		    .summary = copy_text(arena, str_from_c(e->shown->summary)),
		    .verdict = row_enum_value(ROW_ENUM_verdict, (int)e->verdict));
	}
	return value_array(rows, n);
}

/* `worst` is NULL if no object differs. */
static enum row_verdict
judge_region(const struct row_rollout_comparison *sums, const struct row_rollout_rules *rules,
    const struct entry *worst, size_t n_failed, struct arena *arena, const char **ret_reason)
{
	const char *text;

	if (worst == NULL) {
		*ret_reason = "no decision differs";
		return ROW_VERDICT_PASSED;
	}
	text = strrchr(arena_printf(arena, "/" STR_FMT, STR_ARG(worst->key)), '/') + 1;
	text = arena_printf(arena, "%s: %s", text, worst->shown->summary);
	if (n_failed == 0 && sums->ticks >= ROLLOUT_TICKS_MIN &&
	    sums->halved * 100 > sums->targets * rules->max_halved_targets_percent &&
	    sums->current >= sums->candidate + HALVED_REPLICAS_MIN * sums->ticks) {
		*ret_reason = arena_printf(arena,
		    "the candidate would halve %.3g%% of the targets; %s",
		    100.0 * (double)sums->halved / (double)sums->targets, text);
		return ROW_VERDICT_FAILED;
	}
	if (worst->verdict == ROW_VERDICT_PENDING)
		text = arena_printf(arena, "a large difference to end (%s)", text);
	else if (n_failed > 1)
		text = arena_printf(arena, "%s; %zu objects are beyond the limits", text, n_failed);
	else if (n_failed == 0)
		text = arena_printf(arena, "%llu of %llu objects differ; %s",
		    (unsigned long long)sums->changed, (unsigned long long)sums->objects, text);
	*ret_reason = text;
	return worst->verdict;
}

enum row_verdict
comparison_report(struct comparison *c, const struct row_rollout_rules *rules, struct arena *arena,
    struct row_rollout_comparison *compared, const char **ret_reason)
{
	const struct entry *worst[COMPARISON_LISTED_MAX + 1] = { NULL };
	size_t n = 0, n_failed = 0;

	copy_sums(compared, &c->sums);
	compared->objects = compared->with_traffic = compared->changed = compared->settings = 0;
	for (size_t i = 0; i < c->entries.n; i++) {
		struct entry *entry = c->entries.items[i];
		size_t at = n;

		if (entry->times == 0 && !is_present(c, entry))
			continue;
		compared->objects++;
		compared->with_traffic += entry->status.has_traffic;
		if (entry->times == 0)
			continue;
		compared->changed++;
		compared->settings += (entry->status.changes & CHANGE_CALL_SETTINGS) != 0;
		entry->verdict = judge_entry(c, entry, rules);
		n_failed += entry->verdict == ROW_VERDICT_FAILED;
		for (; at > 0 && rank(entry) > rank(worst[at - 1]); at--)
			worst[at] = worst[at - 1];
		worst[at] = entry;
		n += n < COMPARISON_LISTED_MAX;
	}
	compared->periods = rollout_timeline_value(&c->timeline, arena);
	compared->divergences = entries_value(worst, n, arena);
	return judge_region(compared, rules, worst[0], n_failed, arena, ret_reason);
}

enum row_verdict
comparison_judge(struct comparison *c, const struct row_rollout_rules *rules,
    const struct tick *tick, struct arena *arena, struct row_rollout_comparison *compared,
    const char **ret_reason)
{
	comparison_end_tick(c, rules, tick);
	return comparison_report(c, rules, arena, compared, ret_reason);
}
