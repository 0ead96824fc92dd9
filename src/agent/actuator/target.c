/* Facts about one target that all other files of the actuator use. */
#include "agent/actuator/backend.h"

#include <assert.h>

enum {
	/* An observation is fresh for this many intervals, plus OBSERVED_SLACK_MS. */
	OBSERVED_INTERVALS = 2,
};

/* The phases that may follow each phase of a run. */
static const unsigned run_next[] = {
	[RUN_IDLE] = PHASE_BIT(RUN_JOURNALING) | PHASE_BIT(RUN_SCALING) |
	    PHASE_BIT(RUN_BACKING_OFF),
	[RUN_JOURNALING] = PHASE_BIT(RUN_IDLE),
	[RUN_SCALING] = PHASE_BIT(RUN_IDLE),
	[RUN_BACKING_OFF] = PHASE_BIT(RUN_IDLE),
};

void
target_set_run(struct managed_target *target, enum run_phase next)
{
	assert(run_next[target->run] & PHASE_BIT(next));
	target->run = next;
}

const struct row_target *
target_row(const struct managed_target *target)
{
	return state_cache_target(target->actuator->cache, str_from_c(target->key));
}

bool
target_has_lease(const struct managed_target *target)
{
	return clock_boot_ns() < target->lease_until_ns;
}

bool
target_has_observer(const struct managed_target *target)
{
	const struct actuator_backend *backend = target->backend;

	return backend->observe != NULL &&
	    (backend->can_observe == NULL || backend->can_observe(target));
}

uint64_t
target_observe_period(const struct managed_target *target)
{
	uint64_t tick_ms = target->actuator->runtime->config->observe_ms;
	uint64_t ms = target->backend->interval_ms == NULL ? 0 :
							     target->backend->interval_ms(target);

	return ms <= tick_ms ? 1 : (ms + tick_ms - 1) / tick_ms;
}

bool
target_is_observed(const struct managed_target *target)
{
	uint64_t ms = OBSERVED_SLACK_MS +
	    OBSERVED_INTERVALS * target_observe_period(target) *
		target->actuator->runtime->config->observe_ms;

	if (!target_has_count(target))
		return false;
	return target->backend->is_fresh != NULL ?
	    target->backend->is_fresh(target) :
	    clock_mono_ns() - target->observed_mono_ns < (int64_t)ms * NS_PER_MS;
}

uint64_t
target_size(const struct managed_target *target)
{
	return target->requested != ACTUATOR_READY_UNKNOWN ? target->requested : target->observed;
}

/* An HPA that applies the decisions sets the requested count only at its next sync. */
bool
target_reports_requested(const struct managed_target *target)
{
	return target_has_count(target) && target->requested != ACTUATOR_READY_UNKNOWN &&
	    !target->status.delegated;
}

struct value
target_ready_value(const struct managed_target *target, struct arena *arena)
{
	return target_has_count(target) && target->ready != ACTUATOR_READY_UNKNOWN ?
	    wire_u64(arena, target->ready) :
	    VALUE_UNDEF;
}

static const struct policy *
current_policy(const struct managed_target *target)
{
	return bundle_cache_policy(target->actuator->bundles, str_from_c(target->key));
}

int64_t
target_progress_s(const struct managed_target *target)
{
	struct scale_settings settings;

	policy_scale_settings(current_policy(target), str_from_c(target->key),
	    target_row(target)->spec.raw, &settings);
	return settings.progress_s;
}

uint64_t
target_max(const struct managed_target *target)
{
	return policy_scale_max(current_policy(target), str_from_c(target->key),
	    &target_row(target)->spec, clock_wall_ns() / NS_PER_S);
}

bool
target_set_text(struct managed_target *target, char **field, const char *text)
{
	if (strcmp(*field != NULL ? *field : "", text) == 0)
		return false;
	mem_free(*field);
	*field = text[0] == '\0' ? NULL : mem_strdup(text);
	target->last_run.reported_ns = 0;
	return true;
}

bool
target_set_problem(struct managed_target *target, const char *reason, const char *message)
{
	if (!target->status.known)
		target->last_run.reported_ns = 0;
	target->status.known = true;
	target_set_text(target, &target->status.reason, reason);
	return target_set_text(target, &target->status.message, message);
}

void
target_log_problem(const struct managed_target *target, const char *reason, const char *message)
{
	if (strcmp(target->status.reason != NULL ? target->status.reason : "", reason) == 0)
		return;
	if (reason[0] == '\0')
		log_info("workload problem is resolved: target=%s", target->key);
	else
		log_warn("workload has a problem: target=%s reason=%s error=%s", target->key,
		    reason, message);
}

void
target_status_fini(struct target_status *status)
{
	mem_free(status->reason);
	mem_free(status->message);
	mem_free(status->autoscaler);
	mem_free(status->plugin);
	*status = (struct target_status){ 0 };
}
