/* The author of a PolicyBundle is told to use `regent`, and that of a RuleSet to use kubectl. */
#include "agent/operator/bundle_progress.h"

#include <stdio.h>

#include "agent/operator/sync_result.h"
#include "api/rollout_state.h"
#include "base/scope.h"

void
bundle_progress_reset(struct resource *r, const struct row_active *active)
{
	struct bundle_progress *p = &r->progress;

	cause_clear(&p->state);
	*p = (struct bundle_progress){ .ready = "False", .version = active->version };
	(void)snprintf(p->digest, sizeof(p->digest), STR_FMT, STR_ARG(active->sha256));
}

const char *
bundle_progress_approval(const struct row_active *active, const struct row_document *source,
    struct arena *arena)
{
	const struct row_rollout *rollout = &active->rollout;
	char *digest = arena_alloc(arena, SHA256_HEX_SIZE);
	const char *text;

	if (!rollout_needs_attention(rollout) || rollout->phase == ROW_DONE ||
	    rollout->rolled_back || !str_eq(rollout->sha256, source->sha256))
		return NULL;
	text = arena_printf(arena, STR_FMT " %llu %d %d", STR_ARG(rollout->sha256),
	    (unsigned long long)rollout->activation, (int)rollout->step, (int)rollout->phase);
	sha256_hex(text, strlen(text), digest);
	digest[APPROVAL_DIGITS] = '\0';
	return digest;
}

static const char *
flags(const struct resource *r, struct arena *arena)
{
	return scope_flags(arena,
	    (struct scope){ str_from_c(r->type->op->config->region), str_from_c(r->namespace) });
}

/* Describes an unfinished rollout of the delivery. A remedy comes first, because a long message is
 * truncated. */
static void
describe_rollout(struct resource *r, const struct row_active *active,
    const struct row_document *source, struct arena *arena)
{
	const struct row_rollout *rollout = &active->rollout;
	const char *digest = bundle_progress_approval(active, source, arena);
	unsigned long long version = rollout->version;
	struct str reason = rollout_state_reason(rollout);
	struct str paused_by = k8s_string(rollout->raw, "paused_by");
	struct bundle_progress *p = &r->progress;
	bool is_stopped = rollout->phase == ROW_STOPPED;

	if (!is_stopped) {
		p->ready = "Unknown";
		p->step = row_enum_name(ROW_ENUM_step, (int)rollout->step);
	}
	if (digest != NULL)
		cause_set(&p->state, is_stopped ? "RolloutStopped" : "RolloutInconclusive",
		    "version %llu needs approval to continue: run `%s`; " STR_FMT, version,
		    r->type->kind == KIND_RULE_SET ?
			approval_command(r, digest, arena) :
			arena_printf(arena, "regent rollout approve %s --note REASON",
			    flags(r, arena)),
		    STR_ARG(reason));
	else if (is_stopped)
		cause_set(&p->state,
		    rollout_state_get(rollout) == ROLLOUT_STATE_ROLLED_BACK ? "RolledBack" :
									      "RolloutStopped",
		    STR_FMT, STR_ARG(reason));
	else if (paused_by.len != 0)
		cause_set(&p->state, "RollingOut",
		    "version %llu waits in the step %s until the rollout of %s ends", version,
		    p->step, scope_describe(arena, scope_parse(paused_by)));
	else
		cause_set(&p->state, "RollingOut", "version %llu is %s the step %s%s" STR_FMT,
		    version, rollout->phase == ROW_WAITING ? "waiting after" : "in", p->step,
		    rollout->reason.len == 0 ? "" : ": ", STR_ARG(rollout->reason));
}

void
bundle_progress_describe(struct resource *r, const struct row_active *active,
    const struct row_document *source, struct arena *arena)
{
	const struct row_rollout *rollout = &active->rollout;
	uint64_t held_version = k8s_u64(source->held, "version");
	bool is_candidate = rollout->known && str_eq(rollout->sha256, source->sha256);
	struct bundle_progress *p = &r->progress;

	cause_clear(&r->rejected);
	if (is_candidate && rollout_state_get(rollout) != ROLLOUT_STATE_ABORTED)
		p->verdict = row_enum_name(ROW_ENUM_verdict, (int)rollout->verdict);
	if (str_eq(active->sha256, source->sha256)) {
		p->ready = "True";
		cause_set(&p->state, "Synced", "version %llu is active",
		    (unsigned long long)active->version);
	} else if (k8s_u64(source->held, "revision") > active->activation &&
	    held_version > rollout->version) {
		cause_set(&p->state, "Held",
		    "the change needs approval: run `regent bundle activate %s --version %llu "
		    "--approve REASON`; " STR_FMT,
		    flags(r, arena), (unsigned long long)held_version,
		    STR_ARG(k8s_string(source->held, "reason")));
	} else if (is_candidate && rollout->phase != ROW_DONE) {
		describe_rollout(r, active, source, arena);
	} else if (r->type->kind == KIND_RULE_SET) {
		cause_set(&p->state, "Superseded",
		    "a user has replaced or rolled back the namespace's bundle, which lasts until "
		    "one of its RuleSets changes");
	} else {
		cause_set(&p->state, "Superseded",
		    "a user has replaced or rolled back this bundle: change its source, or run "
		    "`regent bundle activate`");
	}
}
