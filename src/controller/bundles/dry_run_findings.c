/* Judges the objects of a dry run: first all on live input, then under stress.
 *
 * Only a loss of capacity or availability fails a dry run, because documents also serve
 * as switches that add capacity in an emergency. Other large differences are listed. */
#include "controller/bundles/dry_run_findings.h"

#include <math.h>
#include <stdlib.h>

#include "controller/bundles/internal.h"
#include "controller/replica/eval_inputs.h"
#include "decision/rollout/difference.h"
#include "decision/rollout/stress.h"

enum {
	CHANGE_PERCENT = 50, /* default threshold for listing a difference */
	LISTED_MAX = 20, /* differences that are listed */
	REASON_FINDINGS_MAX = 3, /* findings that the reason quotes */
	REASON_FINDING_BYTES = 300,
	OBJECTS_MIN = 8, /* evaluated even if a stall has used up the time */
	STRESS_CPU_S = 1, /* keeps a frequently polled document cheap */
	PEAKS_MAX = 16, /* The targets that shrank most are tracked. */
	PEAK_S = 600, /* Changes within this time count as one. */
};

#define PEAK(FIELD) \
	FIELD(key, STR, REQUIRED, "target key") \
	FIELD(replicas, U64, REQUIRED, "its size before it began to shrink") \
	FIELD(time, I64, REQUIRED, "when it began")
WIRE_STRUCT(peak, PEAK)

struct finding {
	const struct dry_run_object *object;
	struct row_object_ref ref;
	struct difference difference;
	bool blind; /* This member has no metrics for the target yet. */
	enum row_verdict verdict; /* pending if there is nothing to list */
	const char *text; /* the reason for a verdict other than passed */
	struct peak peak; /* `replicas` is 0 unless the target has recently shrunk */
};

struct run {
	const struct dry_run_options *options;
	struct pipeline_tick *tick;
	struct arena *arena, *scratch;
	struct finding *findings;
	size_t n, evaluated, stressed;
	struct row_rollout_rules rules; /* the defaults */
};

/* Evaluation */

/* Evaluates a target before the change, and after it if there is a `shadow`. */
static struct pipeline_result
evaluate_target(const struct run *run, const struct finding *f, struct pipeline_shadow *shadow)
{
	struct pipeline_observed observed =
	    windows_get_observed(run->options->service->windows, f->ref.key);
	struct pipeline_tick tick = *run->tick;
	struct pipeline_result result;

	tick.active = f->object->versions[BEFORE];
	tick.shadow = shadow;
	pipeline_target(&tick, f->object->row, &observed, run->scratch, &result);
	return result;
}

/* A dry run sees one moment, so it assumes that the target has traffic and needs the
 * replicas that it is heading for. */
static void
compare_target(const struct run *run, struct finding *f)
{
	struct pipeline_shadow shadow = { .active = f->object->versions[AFTER] };
	struct pipeline_result result = evaluate_target(run, f, &shadow);

	difference_of_target(&shadow.active_result, &shadow.candidate_result, NULL,
	    shadow.active_result.settled, &f->difference);
	f->difference.has_traffic = true;
	f->blind = !result.evidence.warm && result.evidence.samples == 0;
}

/* Judgment */

/* Carries the target's earlier size over from recent changes, or starts from its current one. */
static void
track_peak(const struct run *run, struct finding *f)
{
	struct value peaks = run->options->peaks;
	uint64_t before = f->difference.results[BEFORE];
	int64_t now_ns = clock_wall_ns();

	if (f->difference.results[AFTER] < before)
		f->peak = (struct peak){ f->ref.key, before, now_ns };
	for (uint32_t i = 0; peaks.tag == VALUE_ARRAY && i < peaks.len; i++) {
		struct peak peak;

		peak_read(peaks.items[i], &peak);
		if (str_eq(peak.key, f->ref.key) && peak.time > now_ns - PEAK_S * NS_PER_S &&
		    peak.replicas > before)
			f->peak = peak;
	}
}

/* Returns the harm that the live results show, or NULL. */
static const char *
find_harm(const struct run *run, const struct finding *f)
{
	static const enum difference_kind outages[] = { DIFFERENCE_FAILURE, DIFFERENCE_REJECTS,
		DIFFERENCE_FEWER, DIFFERENCE_CALL_SETTING };
	const struct difference *d = &f->difference;
	uint32_t before = d->results[BEFORE], after = d->results[AFTER];
	char text[DIFFERENCE_TEXT_MAX];

	for (size_t i = 0; i < ARRAY_LEN(outages); i++) {
		/* No canary follows that could tell whether an opening helps. */
		bool opens = outages[i] == DIFFERENCE_REJECTS && d->kind == ROW_CIRCUIT &&
		    before == 0 && after != 0;

		if (opens || difference_exceeds(d, outages[i], &run->rules)) {
			difference_describe(d, outages[i], text);
			return arena_strdup(run->arena, text);
		}
	}
	if (after >= before || !difference_is_collapse(&run->rules, f->peak.replicas, after))
		return NULL;
	/* This is a collapse from the size at which a failing policy left the target. */
	if (f->peak.replicas == before)
		return arena_printf(run->arena, "%u -> %u replicas", before, after);
	return arena_printf(run->arena, "%llu -> %u replicas with the other changes of the last "
	    "%d min", (unsigned long long)f->peak.replicas, after, PEAK_S / 60);
}

/* Returns the replicas, or the percentage of admitted calls. */
static double
capacity(const struct difference *d, int side)
{
	return d->kind == ROW_TARGET ? d->results[side] : 100 - d->results[side];
}

static void
compare_live(const struct run *run, struct finding *f)
{
	struct difference *d = &f->difference;
	uint64_t percent = run->options->percent;

	run->tick->tick_ns = latest_tick_ns(f->ref.tick);
	if (f->object->kind == ROW_TARGET) {
		compare_target(run, f);
		track_peak(run, f);
	} else {
		difference_of_circuit(run->tick, f->object->row, f->object->versions, true,
		    run->scratch, d);
	}
	f->text = find_harm(run, f);
	if (f->text != NULL)
		f->verdict = ROW_VERDICT_FAILED;
	else if (d->failures[BEFORE] == PIPELINE_OK && (d->failures[AFTER] != PIPELINE_OK ||
	    fabs(capacity(d, AFTER) - capacity(d, BEFORE)) * 100 >
	    capacity(d, BEFORE) * (double)(percent == UINT64_MAX ? CHANGE_PERCENT : percent)))
		f->verdict = ROW_VERDICT_PASSED;
}

/* Makes the finding inconclusive if missing metrics could hide a collapse of the target. */
static void
require_metrics(const struct run *run, struct finding *f)
{
	struct row_target target;

	row_target_read(f->object->row, &target);
	if (f->text != NULL || !f->blind ||
	    f->difference.results[BEFORE] != f->difference.results[AFTER] ||
	    !difference_is_collapse(&run->rules, target.desired, target.spec.min))
		return;
	f->verdict = ROW_VERDICT_INCONCLUSIVE;
	f->text = "the change may remove replicas, and the leader has no metrics yet";
}

static void
compare_under_stress(const struct run *run, struct finding *f)
{
	struct stress_subject subject = { .tick = run->tick, .kind = f->object->kind,
		.row = f->object->row, .active = f->object->versions[BEFORE],
		.candidate = f->object->versions[AFTER], .only_outages = true };
	struct stress_result result;

	/* A first bundle is meant to differ from the built-in policy. */
	if (f->verdict == ROW_VERDICT_FAILED || subject.active.policy == NULL)
		return;
	run->tick->tick_ns = latest_tick_ns(f->ref.tick);
	if (subject.kind == ROW_TARGET)
		subject.input = evaluate_target(run, f, NULL).input;
	stress_test(&subject, run->scratch, &result);
	if (result.verdict == ROW_VERDICT_FAILED) {
		f->verdict = result.verdict;
		/* The summary starts with the object's name. */
		f->text = arena_strdup(run->arena, strchr(result.summary, ' ') + 1);
	} else if (result.shrinks || result.verdict != ROW_VERDICT_PASSED) {
		require_metrics(run, f);
	}
}

/* Results */

static int
compare_severity(const void *left, const void *right)
{
	const struct finding *a = left, *b = right;

	return a->verdict != b->verdict ? (int)b->verdict - (int)a->verdict :
	    str_cmp(a->ref.key, b->ref.key);
}

static double
remaining_share(const struct finding *f)
{
	return f->peak.replicas == 0 ? 1 : f->difference.results[AFTER] / (double)f->peak.replicas;
}

static int
compare_shrinkage(const void *left, const void *right)
{
	double a = remaining_share(left), b = remaining_share(right);

	return (a > b) - (a < b);
}

static struct value
peaks_value(const struct run *run)
{
	struct value *items = arena_array(run->arena, PEAKS_MAX, sizeof(*items));
	size_t n = 0;

	qsort(run->findings, run->evaluated, sizeof(*run->findings), compare_shrinkage);
	for (; n < run->evaluated && n < PEAKS_MAX && remaining_share(&run->findings[n]) < 1; n++) {
		const struct peak *peak = &run->findings[n].peak;

		items[n] = wire_object(run->arena, (struct wire_field[]){
		    { "key", value_string(peak->key) }, { "time", value_int(peak->time) },
		    { "replicas", wire_u64(run->arena, peak->replicas) }, { NULL, VALUE_UNDEF } });
	}
	return value_array(items, n);
}

/* Summarizes the sorted findings in one line, which fits STATE_NOTE_MAX. */
static const char *
build_reason(const struct run *run)
{
	char *reason = arena_strdup(run->arena, "");
	size_t n = 0;

	for (; n < run->evaluated && run->findings[n].text != NULL; n++)
		if (n < REASON_FINDINGS_MAX)
			reason = arena_printf(run->arena, "%s%s%.*s", reason, n == 0 ? "" : "; ",
			    REASON_FINDING_BYTES, arena_printf(run->arena, STR_FMT ": %s",
			    STR_ARG(run->findings[n].ref.key), run->findings[n].text));
	utf8_sanitize(reason);
	if (n > REASON_FINDINGS_MAX)
		return arena_printf(run->arena, "%s; and %zu more", reason,
		    n - REASON_FINDINGS_MAX);
	return n != 0 || run->evaluated == run->n ? reason : arena_printf(run->arena,
	    "the dry run reached its time limit after %zu of %zu objects", run->evaluated, run->n);
}

static const char *
result_text(struct arena *arena, const struct difference *d, int side)
{
	uint32_t n = d->results[side];

	if (d->failures[side] != PIPELINE_OK)
		return side == AFTER ? d->error : pipeline_failure_name(d->failures[side]);
	if (d->kind == ROW_TARGET)
		return arena_printf(arena, "%u", n);
	return n == 0 ? "closed" : n == 100 ? "open" :
	    arena_printf(arena, "%u%% admitted", 100 - n);
}

static struct value
findings_value(const struct run *run)
{
	struct arena *arena = run->arena;
	struct value *rows = arena_array(arena, LISTED_MAX, sizeof(*rows));
	enum row_verdict verdict = run->evaluated < run->n ? ROW_VERDICT_INCONCLUSIVE :
	    ROW_VERDICT_PASSED;
	size_t n = 0, listed = 0;

	qsort(run->findings, run->evaluated, sizeof(*run->findings), compare_severity);
	for (; n < run->evaluated && run->findings[n].verdict != ROW_VERDICT_PENDING; n++) {
		const struct finding *f = &run->findings[n];

		verdict = MAX(verdict, f->verdict);
		if (listed < LISTED_MAX)
			rows[listed++] = wire_object(arena, WIRE_FIELDS(dry_run_difference,
			    .key = value_string(f->ref.key),
			    .current = value_string_c(result_text(arena, &f->difference, BEFORE)),
			    .candidate = value_string_c(result_text(arena, &f->difference, AFTER)),
			    .finding = wire_text_c(f->text)));
	}
	return wire_object(arena, WIRE_FIELDS(dry_run,
	    .differences = value_array(rows, listed),
	    .more = wire_u64(arena, n - listed),
	    .evaluated = wire_u64(arena, run->evaluated),
	    .skipped = wire_u64(arena, run->n - run->evaluated),
	    .unstressed = wire_u64(arena, run->evaluated - run->stressed),
	    .verdict = row_enum_value(ROW_ENUM_verdict, (int)verdict),
	    .reason = row_text(str_from_c(build_reason(run)))));
}

static bool
has_time(int64_t cpu_ns, int64_t end_ns)
{
	return clock_process_ns() < cpu_ns && clock_mono_ns() < end_ns;
}

struct value
dry_run_findings(const struct dry_run_options *options, struct pipeline_tick *tick,
    const struct dry_run_object objects[], size_t n, int64_t end_ns, struct value *ret_peaks)
{
	struct run run = { options, tick, arena_new(), arena_new(), .n = n };
	int64_t cpu_ns = DRY_RUN_CPU_S * NS_PER_S;

	row_rollout_rules_read(VALUE_UNDEF, &run.rules);
	run.findings = arena_array(run.arena, n + 1, sizeof(*run.findings));
	for (; run.evaluated < n && (run.evaluated < OBJECTS_MIN || has_time(cpu_ns, end_ns));
	    run.evaluated++) {
		struct finding *f = &run.findings[run.evaluated];

		*f = (struct finding){ .object = &objects[run.evaluated] };
		row_object_ref_read(f->object->row, &f->ref);
		compare_live(&run, f);
		arena_reset(run.scratch);
	}
	/* This sorts the targets that shrink most to the front, where time suffices. */
	*ret_peaks = peaks_value(&run);
	cpu_ns = MIN(cpu_ns, clock_process_ns() + STRESS_CPU_S * NS_PER_S);
	for (; run.stressed < run.evaluated && has_time(cpu_ns, end_ns); run.stressed++) {
		compare_under_stress(&run, &run.findings[run.stressed]);
		arena_reset(run.scratch);
	}
	for (size_t i = run.stressed; i < run.evaluated; i++)
		require_metrics(&run, &run.findings[i]);
	return findings_value(&run);
}
