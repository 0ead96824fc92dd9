/* Observation of replica counts: runs observe-command, and feeds the counts of any
 * source to drift detection. */
#include "agent/actuator/internal.h"

enum {
	/* An observation is fresh for this many intervals, plus the slack. */
	OBSERVED_INTERVALS = 2,
	OBSERVED_SLACK_MS = 2000,
	FAILURE_LOG_INTERVAL_S = 60,
};

bool
observer_is_fresh(const struct managed_target *target)
{
	int64_t ms = OBSERVED_SLACK_MS +
	    OBSERVED_INTERVALS *
		(int64_t)target->actuator->runtime->config->observe_ms;

	if (target->kube.workload != NULL)
		return target->has_observed && target->kube.workload->observed;
	return target->has_observed &&
	    clock_mono_ns() - target->observed_mono_ns < ms * NS_PER_MS;
}

bool
actuator_observing_is_late(const struct actuator *actuator)
{
	return run_queue_delay_ms(&actuator->observe_queue) >
	    OBSERVED_SLACK_MS + (int64_t)actuator->runtime->config->observe_ms;
}

int64_t
target_progress_s(const struct managed_target *target)
{
	const struct compiled_bundle *policy =
	    bundle_cache_current(target->actuator->bundles);
	const struct row_target *row = state_cache_target(target->actuator->cache,
	    str_from_c(target->key));
	struct scale_settings settings;

	pipeline_scale_settings(policy == NULL ? NULL : policy->policy,
	    str_from_c(target->key), row->spec.raw, &settings);
	return settings.progress_s;
}

uint64_t
observer_size(const struct managed_target *target)
{
	return target->requested != ACTUATOR_READY_UNKNOWN ? target->requested :
	    target->observed;
}

/* Keeps the error, or "", for the controllers. Its start and its end are reported at once. */
static void
set_error(struct managed_target *target, const char *error)
{
	if (target->observe_error == NULL ||
	    (target->observe_error[0] == '\0') != (error[0] == '\0'))
		target->last_run.reported_ns = 0;
	mem_free(target->observe_error);
	target->observe_error = mem_strdup(error);
	utf8_sanitize(target->observe_error);
}

void
observer_record(struct managed_target *target, const struct wire_counted *counts,
    bool overlapped)
{
	if (target->failure_logged_ns != 0) {
		log_info("observation succeeds again: target=%s", target->key);
		set_error(target, "");
	}
	target->failure_logged_ns = 0;
	target->has_observed = true;
	target->observed = counts->replicas;
	target->requested = counts->requested;
	target->ready = counts->ready == ACTUATOR_READY_UNKNOWN ? counts->ready :
	    MIN(counts->ready, counts->replicas);
	target->observed_ns = clock_wall_ns();
	target->observed_mono_ns = clock_mono_ns();
	target->takeover.awaits_observation = false;
	if (overlapped || target->scaling)
		return;
	takeover_check_size(target);
	if (target->applied.revision != 0 &&
	    drift_observe(&target->drift, observer_size(target), target->applied.desired,
	    target_progress_s(target), target->observed_mono_ns))
		journal_save(target);
}

/* Returns the log level for a failed observation. A failure can repeat every
 * few seconds for hours, so it is a warning at first and then once per minute. */
static enum log_level
failure_log_level(struct managed_target *target)
{
	int64_t now_ns = clock_mono_ns();

	if (target->failure_logged_ns != 0 &&
	    now_ns - target->failure_logged_ns < FAILURE_LOG_INTERVAL_S * NS_PER_S)
		return LOG_DEBUG;
	target->failure_logged_ns = now_ns;
	return LOG_WARN;
}

void
observer_handle_result(struct managed_target *target,
    const struct hook_result *result)
{
	struct arena *arena = arena_new();
	struct wire_counted counts;
	char text[HOOK_TEXT_MAX];
	struct diag diag = { 0 };

	target->observer_ran = true;
	target->takeover.awaits_observation = false;
	pool_backend_handle_result(target, result);
	if (result->e != OK)
		log_line(failure_log_level(target),
		    "cannot observe replicas: target=%s error=%s output=" STR_FMT,
		    target->key, hook_result_text(result, text),
		    (int)MIN(result->errors.len, (size_t)STDERR_LOG_MAX),
		    result->errors.p);
	else if (hook_parse_counts(arena, result->output, &counts, &diag) != OK)
		log_line(failure_log_level(target),
		    "observe-command must print {\"replicas\":N} or "
		    "{\"replicas\":N,\"ready\":M}: target=%s error=%s",
		    target->key, diag.text);
	else
		observer_record(target, &counts, target->overlapped);
	if (target->failure_logged_ns != 0)
		set_error(target, result->e == OK ? diag.text : arena_printf(arena, "%s\n" STR_FMT,
		    hook_result_text(result, text),
		    (int)MIN(result->errors.len, (size_t)STDERR_LOG_MAX), result->errors.p));
	arena_free(arena);
}

void
observer_start(struct managed_target *target, enum backend_action action, hook_fn *on_done)
{
	struct diag diag = { 0 };

	if (!backend_has_observer(target) && target->failure_logged_ns != 0) {
		set_error(target, ""); /* A reload has removed the failing command. */
		target->failure_logged_ns = 0;
	}
	if (!backend_has_observer(target) || (target->pool.config != NULL && target->scaling) ||
	    !target->assigned || target->observing ||
	    !run_queue_enter(&target->actuator->observe_queue, target))
		return;
	target->overlapped = target->scaling;
	target->observing = backend_start(target, action, on_done, &target->observer, &diag) == OK;
	if (target->observing)
		return;
	run_queue_leave(&target->actuator->observe_queue, target);
	target->takeover.awaits_observation = false;
	set_error(target, diag.text);
	log_line(failure_log_level(target),
	    "cannot start the observer: target=%s error=%s", target->key, diag.text);
}
