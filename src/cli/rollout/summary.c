/* Describes a rollout: one line per step, its conclusion, and the next commands. */
#include "cli/rollout/summary.h"

#include <inttypes.h>

#include "cli/client/client.h"
#include "cli/rollout/evidence.h"
#include "cli/core/unknown_value.h"

enum { LISTED_KEYS_MAX = 10 }; /* in text; JSON has all of them */

#define SCOPE_STATUS(FIELD) \
	FIELD(region, STR, REQUIRED, "region name") \
	FIELD(namespace, STR, OPTIONAL, "namespace; absent for the whole region") \
	FIELD(active, U64, REQUIRED, "the scope's active version; 0 = none")
WIRE_STRUCT(scope_status, SCOPE_STATUS)

void
rollout_view_read(struct value row, struct rollout_view *ret)
{
	struct scope_status status;

	scope_status_read(row, &status);
	*ret = (struct rollout_view){ .scope = SCOPE_OF(status), .active = status.active };
	row_rollout_read(row, &ret->row);
	ret->state = rollout_state_get(&ret->row);
	if (ret->row.completed_steps.tag == VALUE_ARRAY)
		ret->n_completed = ret->row.completed_steps.len;
}

/* -- Steps ---------------------------------------------------------------- */

static struct str
get_text(struct value value)
{
	return value.tag == VALUE_STRING ? value_str(value) : STR("");
}

/* Appends `text` after `prefix`, unless it is empty. */
static void
add_part(const char *prefix, struct str text, struct buf *out)
{
	if (text.len != 0)
		buf_printf(out, "%s" STR_FMT, prefix, STR_ARG(text));
}

static void
add_step_head(enum row_step step, const char *verdict, struct buf *out)
{
	static const char *const titles[] = { [ROW_STEP_REPLAY] = "Replay",
		[ROW_STEP_SHADOW] = "Shadow",
		[ROW_STEP_CANARY] = "Canary",
		[ROW_STEP_ALL] = "Watch" };

	buf_printf(out, "%-8s %-7s  ", titles[step], verdict);
}

static void
add_findings(struct str reason, const struct row_rollout_comparison *comparison, struct buf *out)
{
	struct str text = reason.len != 0 ? reason : get_text(comparison->summary);

	if (text.len == 0)
		text = get_text(comparison->waiting_for);
	buf_add_str(out, text.len != 0 ? text : STR("no findings"));
}

void
rollout_write_completed_step(const struct rollout_view *view, uint32_t index, struct buf *out)
{
	static const char *const verdicts[] = { [ROW_VERDICT_PENDING] = "ended",
		[ROW_VERDICT_PASSED] = "passed",
		[ROW_VERDICT_INCONCLUSIVE] = "inconclusive",
		[ROW_VERDICT_FAILED] = "FAILED" };
	struct row_rollout_step step;

	row_rollout_step_read(view->row.completed_steps.items[index], &step);
	if (unknown_values_write(&row_rollout_step_table, step.raw, out))
		return;
	add_step_head(step.step, verdicts[step.verdict], out);
	add_findings(step.reason, &step.comparison, out);
	add_part("; advanced by ", step.user, out);
	add_part(": ", step.note, out);
	buf_add_byte(out, '\n');
}

static void
add_progress(const struct row_rollout *r, struct buf *out)
{
	uint64_t length_s = r->step == ROW_STEP_SHADOW ? r->rules.shadow_s :
	    r->step == ROW_STEP_CANARY		       ? r->rules.canary_s :
							 r->rules.watch_s;
	struct str outer = rollout_paused_by(r);

	if (r->step == ROW_STEP_REPLAY)
		buf_add_c(out, "recorded history");
	else
		buf_printf(out, "%" PRIu64 " of %" PRIu64 " s", r->comparison.seconds, length_s);
	if (outer.len != 0) {
		buf_printf(out, "; waiting for the rollout in " STR_FMT, STR_ARG(outer));
		return;
	}
	add_part("; missing evidence: ", get_text(r->comparison.waiting_for), out);
	add_part("; ", get_text(r->comparison.summary), out);
}

void
rollout_write_current_step(const struct rollout_view *view, struct buf *out)
{
	const struct row_rollout *r = &view->row;
	enum rollout_state state = view->state;

	if (state == ROLLOUT_STATE_PROMOTED && r->watch_until != 0)
		state = rollout_paused_by(r).len != 0 ? ROLLOUT_STATE_PAUSED :
							ROLLOUT_STATE_RUNNING;
	if (state == ROLLOUT_STATE_FAILED || state == ROLLOUT_STATE_ROLLED_BACK)
		add_step_head(r->step, "FAILED", out);
	else
		add_step_head(r->step,
		    state == ROLLOUT_STATE_PROMOTED ? "passed" : rollout_state_name(state), out);
	if (state == ROLLOUT_STATE_RUNNING || state == ROLLOUT_STATE_PAUSED)
		add_progress(r, out);
	else
		add_findings(rollout_state_reason(r), &r->comparison, out);
	buf_add_byte(out, '\n');
}

/* -- Conclusion ----------------------------------------------------------- */

void
rollout_write_hint(const struct rollout_view *view, const char *purpose, const char *command,
    const char *flags, struct buf *out)
{
	struct arena *arena = arena_new();

	buf_printf(out, "  %-29s regent %s %s%s\n", purpose, command,
	    scope_flags(arena, view->scope), flags);
	arena_free(arena);
}

/* Appends the sentence that says what decides instead of the candidate. */
static void
add_active_version(const struct rollout_view *view, struct buf *out)
{
	if (view->active == 0)
		buf_printf(out, " No bundle is active in " SCOPE_FMT ".", SCOPE_ARG(view->scope));
	else
		buf_printf(out, " Version %" PRIu64 " stays active.", view->active);
}

static void
add_restored(struct value restored, struct buf *out)
{
	for (uint32_t i = 0; restored.tag == VALUE_OBJECT && i < restored.len; i++) {
		if (i == LISTED_KEYS_MAX) {
			buf_printf(out, " %u more targets were restored.", restored.len - i);
			break;
		}
		add_part(" ", get_text(restored.pairs[i].key), out);
		buf_add_c(out, " is back at ");
		show_text(restored.pairs[i].val, out);
		buf_add_c(out, " replicas.");
	}
}

static void
conclude_stopped(const struct rollout_view *view, struct buf *out)
{
	const struct row_rollout *r = &view->row;
	struct buf flags = { 0 };

	if (r->step >= ROW_STEP_CANARY && view->active != 0) {
		buf_printf(out, "Rolled back to version %" PRIu64 ".", view->active);
	} else {
		buf_printf(out, "Version %" PRIu64 " %s.", r->version,
		    r->step >= ROW_STEP_CANARY ? "was rolled back" : "never took effect");
		add_active_version(view, out);
	}
	add_restored(r->restored, out);
	buf_add_byte(out, '\n');
	/* Without the durations, a scope that has no staging would activate it at once. */
	buf_printf(&flags, " --shadow %" PRIu64 "s --canary %" PRIu64 "s --wait", r->rules.shadow_s,
	    r->rules.canary_s);
	rollout_write_hint(view, "Push a corrected version:", "bundle push DIR", buf_cstr(&flags),
	    out);
	buf_fini(&flags);
	if (r->aborted)
		return;
	/* A later step usually fails on its outcomes, which an approval does not overrule. */
	if (r->step < ROW_STEP_CANARY && r->approved_by.len == 0)
		rollout_write_hint(view, "If the change is intended:", "rollout approve",
		    " --note TEXT", out);
	rollout_write_hint(view, "Dismiss the alert:", "rollout abort", "", out);
}

static void
conclude_promoted(const struct rollout_view *view, struct buf *out)
{
	const struct row_rollout *r = &view->row;

	buf_printf(out, "Promoted: version %" PRIu64 " is active in " SCOPE_FMT ".", r->version,
	    SCOPE_ARG(view->scope));
	if (r->watch_until != 0 && rollout_paused_by(r).len == 0) {
		/* A pause postpones the end of the watch. */
		uint64_t left_s = r->rules.watch_s - MIN(r->comparison.seconds, r->rules.watch_s);
		int64_t end_ns = clock_wall_ns() + (int64_t)MIN(left_s, INT32_MAX) * NS_PER_S;

		buf_add_c(out, " A regression rolls it back until ");
		show_time(value_int(MAX(r->watch_until, end_ns)), out);
		buf_add_byte(out, '.');
	}
	buf_add_byte(out, '\n');
	rollout_write_hint(view, "Undo:", "bundle rollback", "", out);
}

void
rollout_write_conclusion(const struct rollout_view *view, struct buf *out)
{
	const struct row_rollout *r = &view->row;
	struct str outer = rollout_paused_by(r);

	if (outer.len != 0 && r->phase != ROW_WAITING)
		buf_printf(out,
		    "The rollout in " STR_FMT
		    " comes first. When it ends, this %s resumes by itself.\n",
		    STR_ARG(outer), r->step == ROW_STEP_ALL ? "watch" : "one");
	switch (view->state) {
	case ROLLOUT_STATE_RUNNING:
	case ROLLOUT_STATE_PAUSED:
		if (r->phase == ROW_WAITING)
			rollout_write_hint(view, "Continue:", "rollout resume", "", out);
		else
			rollout_write_hint(view, "Wait for the verdict:", "rollout status",
			    " --wait", out);
		break;
	case ROLLOUT_STATE_PROMOTED:
		conclude_promoted(view, out);
		break;
	case ROLLOUT_STATE_INCONCLUSIVE:
		if (r->step == ROW_STEP_ALL) {
			rollout_write_hint(view, "Push a corrected version:", "bundle push DIR", "",
			    out);
			break;
		}
		buf_printf(out, "Version %" PRIu64 " waits for your decision%s.", r->version,
		    r->step == ROW_STEP_CANARY && outer.len == 0 ?
			", and still controls the canary" :
			"");
		add_active_version(view, out);
		buf_add_byte(out, '\n');
		rollout_write_hint(view, "Go on without the evidence:", "rollout approve",
		    " --note TEXT", out);
		rollout_write_hint(view, "End the rollout:", "rollout abort", "", out);
		break;
	case ROLLOUT_STATE_FAILED:
	case ROLLOUT_STATE_ROLLED_BACK:
	case ROLLOUT_STATE_ABORTED:
		conclude_stopped(view, out);
		break;
	}
}

/* -- The full report ------------------------------------------------------ */

static void
add_header(const struct rollout_view *view, struct buf *out)
{
	const struct row_rollout *r = &view->row;

	buf_printf(out, SCOPE_FMT ": version %" PRIu64 ": ", SCOPE_ARG(view->scope), r->version);
	if (r->step != ROW_STEP_ALL)
		buf_printf(out, "%s at %s", rollout_state_name(view->state),
		    row_enum_name(ROW_ENUM_step, (int)r->step));
	else
		buf_add_c(out, r->phase == ROW_DONE ? "active" : "rolled back");
	buf_add_c(out, " since ");
	show_time(value_int(r->phase == ROW_WAITING || r->phase == ROW_STOPPED ? r->phase_changed :
										 r->since),
	    out);
	if (view->active == 0)
		buf_add_c(out, "; no version is active");
	else if (r->phase != ROW_DONE)
		buf_printf(out, "; version %" PRIu64 " is active", view->active);
	buf_add_c(out, "\nStarted ");
	show_time(value_int(r->time), out);
	add_part(" by ", r->user, out);
	add_part(": ", r->note, out);
	add_part("\nApproved by ", r->approved_by, out);
	add_part(": ", r->approval, out);
	buf_add_byte(out, '\n');
}

/* Appends the canary. Objects that the rules name take precedence over chosen ones. */
static void
add_canary(const struct row_rollout *r, struct buf *out)
{
	struct value keys = r->rules.canary_objects;

	if (r->rules.canary_labels.tag == VALUE_OBJECT) {
		buf_add_c(out, "Canary labels: ");
		show_text(r->rules.canary_labels, out);
		buf_add_byte(out, '\n');
	} else if (keys.tag != VALUE_ARRAY) {
		keys = r->canary;
	}
	if (keys.tag != VALUE_ARRAY || keys.len == 0)
		return;
	for (uint32_t i = 0; i < keys.len && i < LISTED_KEYS_MAX; i++)
		add_part(i == 0 ? "Canary objects: " : ", ", get_text(keys.items[i]), out);
	if (keys.len > LISTED_KEYS_MAX)
		buf_printf(out, " and %u more", keys.len - LISTED_KEYS_MAX);
	buf_add_byte(out, '\n');
}

void
rollout_write_status(struct arena *arena, const struct rollout_view *view, struct buf *out)
{
	const struct row_rollout *r = &view->row;

	add_header(view, out);
	add_canary(r, out);
	buf_add_byte(out, '\n');
	for (uint32_t i = 0; i < view->n_completed; i++) {
		struct row_rollout_step step;

		row_rollout_step_read(r->completed_steps.items[i], &step);
		rollout_write_completed_step(view, i, out);
		rollout_evidence_write(arena, &step.comparison, out);
	}
	/* A promoted version has a current step only if it is or was watched. */
	if (r->phase != ROW_DONE || r->watch_until != 0 || r->comparison.seconds != 0) {
		rollout_write_current_step(view, out);
		rollout_evidence_write(arena, &r->comparison, out);
	}
	buf_add_byte(out, '\n');
	rollout_write_conclusion(view, out);
}
