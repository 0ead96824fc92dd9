/* Internal interfaces of a target's decision. Unless stated otherwise, results are
 * allocated in the object's arena. */
#pragma once

#include "api/wire/sample.h"
#include "decision/policy/internal.h"
#include "decision/target/target.h"

/* Targets (target.c) */

struct metric_age {
	int64_t age_s; /* Negative if unknown. */
	int64_t delay_s; /* The age that is normal for the source. */
};
struct metric_coverage { /* Both are 0 unless the metric is measured at the replicas. */
	uint64_t measured, expected;
};
struct target_sample { /* A metric from Kubernetes. */
	struct str name;
	enum metric_from source;
	bool expected; /* The spec names it. */
	bool is_mean; /* It is an average over pods. */
	struct value value; /* Null if it is missing. */
	const char *error; /* Why it is missing, or NULL. */
	struct metric_age age;
	struct metric_coverage coverage;
	bool has_pods; /* The HPA's formula can use the next two fields. */
	struct metric_entry entry;
	struct wire_sample pods;
};
struct target_need { /* The sources of the need (need.c). */
	const struct policy *policy; /* The bundle's where it has a size, or else the default. */
	struct value input; /* Its input, which also has input.rules. */
	const struct rule_match *headroom; /* The highest, or NULL. */
	struct scale_proposal of_load; /* The policy's size without that headroom. */
	struct rule_match *rule; /* The `needs` or `headroom` that sets the need, or NULL. */
};
/* The sources whose samples usually come several seconds apart, as a bit mask. */
#define PERIODIC_SOURCES \
	(1u << METRIC_SOURCE_SCRAPE | 1u << METRIC_SOURCE_REMOTE_WRITE | 1u << METRIC_SOURCE_OTLP)

struct target_ctx { /* The context of one target at one tick. */
	struct object object;
	struct scale_settings settings;
	/* These are large, so they are not embedded and not zeroed. */
	struct scale_memory *memory;
	struct target_windows *windows;
	struct value input; /* The policy's input. */
	struct row_input parsed; /* `input`, parsed by target_parsed_input(). */
	struct rule_results rules;
	struct target_need need;
	struct scale_input in; /* The guards' input. */
	enum row_size size; /* The basis of the desired count. */
	bool adopted; /* The observed size replaced the stored count. */
	bool is_first_observation; /* A new target starts from its observed size at this tick. */
	uint32_t min,
	    max; /* From the spec and the schedule. Those of `in` apply to the decision. */
	struct platform_bounds platform;
	bool found_out_of_bounds; /* The guards start from min or max instead of that size. */
	uint64_t takeover; /* These are from the last valid pipeline_observed. */
	bool yielded, rolling, busy;
	struct drift_correction correction; /* Its time is 0 unless it has not been logged yet. */
	struct row_status before; /* Status at the previous tick. */
	/* Results of target_detect_anomaly(): descriptions of an anomaly and of
	 * a divergent candidate, or NULL; and the baseline if it changed. */
	const char *anomaly, *candidate_divergence;
	struct value baseline;
	bool has_query_error;
	bool is_idle; /* No call has completed recently. */
	bool has_sparse_latencies; /* Agents report them only every few seconds, as from scrapes. */
	struct window_arrivals arrivals;
	bool has_gauge_surge; /* The windows have a gauge at its level of the last two seconds. */
	struct value queried; /* Query results and samples by name, or undefined. */
	struct value raw_samples; /* By name; undefined without Kubernetes and plugins. */
	VEC(struct target_sample) samples;
	struct metric_coverage scraped_calls; /* Of the pods that the actuator scrapes. */
	struct metric_coverage heard; /* Of the replicas that report their own calls. */
	bool were_unheard; /* Too few of them have reported throughout the window. */
	struct value sampled; /* Their values by name, or undefined. */
	struct value measured_cpu; /* cpu_avg before its correction, if any. */
	struct value inverse; /* The result of scaling_spec_inverse(). */
	double load; /* Factor for per-replica metrics in a backtest; 0 = none. */
};
/* Sets the guards' bounds for a workload that has `size` replicas (bounds.c). */
void target_set_bounds(struct target_ctx *target, uint32_t size);
/* Returns the count that is nearest to `n` within the platform's bounds (bounds.c). */
uint32_t target_within_platform(const struct target_ctx *target, uint32_t n);
/* Raises a scheduled maximum to `floor`, but not beyond the spec's own (bounds.c). */
void target_raise_scheduled_max(struct target_ctx *target, uint32_t floor);
/* Fills the guards' input from the spec, the settings and the tick. */
void target_begin(struct target_ctx *target, uint32_t desired);
/* Reads the target's bounds from its spec and its schedule, and sets those of the guards. */
void target_read_bounds(struct target_ctx *d);
/* Evaluates the rules and the policy on `input`, and applies the guards and the limits. */
void target_decide(struct target_ctx *target, struct scale_decision *ret);
/* Returns the parsed input. It is parsed on first use, since few ticks need it. */
const struct row_input *target_parsed_input(struct target_ctx *target);
/* Returns true if the coverage is enough for a scale-in (metric_status.c). */
bool metric_coverage_is_complete(struct metric_coverage coverage);
/* Sets `heard` and `were_unheard`. If the replicas are heard, it removes the lost agents from the
 * windows and the evidence (replica_coverage.c). */
void target_count_replicas(struct target_ctx *target);
/* Describes the input's missing agents in the guards' evidence. */
void target_note_missing_agents(struct target_ctx *target);
/* Evaluates the shadow version on the same input. `previous` is the guard state
 * before the decision. */
void target_evaluate_shadow(const struct target_ctx *target, const struct scale_memory *previous,
    const struct scale_decision *decision, struct pipeline_shadow *shadow);
/* Compares `desired` with the baseline and the shadow version, and updates the
 * baseline. */
void target_detect_anomaly(struct target_ctx *target, uint32_t desired);
/* Samples a target in observe mode, after the guards have made `decision`.
 * Advances `own`, which may be NULL. */
struct observe_sample target_observe_sample(struct target_ctx *target,
    const struct scale_decision *decision, struct own_size *own);
/* Implements scale_input.signal; `ctx` is a struct target_ctx. */
bool target_signal(void *ctx, size_t i, struct str *ret_name);
/* Returns `input` with the target's first `n` signals at zero in both windows. */
struct value target_zero_signals(struct target_ctx *target, struct value input, size_t n);

/* Surges (surge.c) */

/* Returns the change of the spec or the settings without which a surge of the calls, or of a gauge,
 * must wait for the tick. Returns NULL if none is needed. */
const char *target_surge_obstacle(const struct target_ctx *target, bool is_gauge);
/* Prepares the windows and the guards' input for an event. Returns false if there is no surge, or
 * if the target must wait for its tick. */
bool target_apply_surge(struct target_ctx *target);
/* Returns `input` with input.arrivals, where that applies. A `rate` of 0 is left out. */
struct value target_with_arrivals(const struct target_ctx *target, struct value input, double rate);
/* Forgets a rise of the arrivals unless it raises the need. Call it after target_find_need(). */
void target_confirm_surge(struct target_ctx *target);
/* Returns true if a surge has added replicas to a size that Regent controls. */
bool target_surge_scales_out(const struct target_ctx *target,
    const struct scale_decision *decision);

/* Rules as limits (rule_limits.c) */

/* Adds the limits of `rules` to the guards' input. Call it after target_find_need(). */
void target_set_rule_limits(struct target_ctx *target);
/* Returns why a match must not remove replicas, such as a gap in one of its metrics, or NULL. */
const char *target_rule_gap(const struct target_ctx *target, const struct rule_match *match);
/* Sets the effect that each matching rule has had on `decision`. */
void target_record_effects(struct target_ctx *target, const struct scale_decision *decision);

/* The need (need.c) */

/* Returns the need, and stores its sources. Records a failure if there is none. */
struct scale_proposal target_find_need(struct target_ctx *target);
/* Returns the need that the same sources give for another input. */
struct scale_proposal target_need_for(const struct target_ctx *target, struct value input);

/* Reasons (reason.c) */

/* Returns the one line that is stored with a decision. */
const char *target_reason(struct target_ctx *target, const struct scale_decision *decision);
/* Returns tick_result.explanation. */
struct value target_explanation(struct target_ctx *target, const struct scale_decision *decision);

/* The forecast and the capacity (forecast_input.c) */

/* Adds input.forecast and input.capacity to `input`. `forecaster` may be NULL. */
void target_add_forecast(struct target_ctx *target, struct forecaster *forecaster);
/* Reads input.capacity for the guards. */
struct scale_capacity target_read_capacity(const struct target_ctx *target);
/* Returns `input` without input.capacity.step_replicas. */
struct value target_without_step(struct arena *arena, struct value input);

/* Emulation of the HPA (hpa_emulation.c) */

/* Returns the setting `emulate`, or SCALE_EMULATE_OFF unless the spec has only goals for the
 * HPA's formula. */
enum scale_emulation target_emulation(const struct target_ctx *target);
/* Returns `replicas` with the HPA's result for each query among the spec's `metrics`, at
 * `headroom` times its value. */
struct value target_with_query_replicas(const struct target_ctx *target, struct value replicas,
    double headroom);
/* Restricts the guards' input to what the HPA would use. */
void target_emulate_hpa(struct target_ctx *target);

/* Groups (group_budget.c) */

/* Returns the claim of a target whose guards arrived at `wanted` replicas. */
struct group_claim target_group_claim(const struct target_ctx *target, uint32_t wanted);
/* Passes the tick's allowance, if there is one, to the guards. */
void target_apply_allowance(struct target_ctx *target);
/* Encodes `allowance`. Returns undefined if it is not known. */
struct value allowance_value(struct arena *arena, const struct row_allowance *allowance);

/* Establishing a target's size (target_size.c) */

/* Fills the guards' replica counts from the report, if it is fresh. */
void target_read_observation(struct target_ctx *target, const struct pipeline_observed *observed);
/* Determines the basis of the stored count, and replaces an unconfirmed count
 * with the observed one, which was reported at `reported_ns`. */
void target_size_begin(struct target_ctx *target, int64_t reported_ns);
/* Starts the guards from the proposal if the target has no usable count. */
void target_size_propose(struct target_ctx *target);
/* Makes the count usable if the decision gave it a basis. */
void target_size_end(struct target_ctx *target, const struct scale_decision *decision);
/* Returns true if an edit or an override has changed the count since the last decision. The
 * state machine then clears that decision's reason. */
bool target_was_resized_by_command(const struct object *object);
/* Returns true if a target has an unexpired override besides any emergency stop. */
bool target_has_own_override(const struct object *object);
/* Returns the `activation` of the request rate, or 0. */
double rate_activation(const struct row_target_spec *spec);

/* Samples from Kubernetes (samples.c) */

/* Decodes pipeline_observed.samples into `arena`. Returns undefined if there are none. */
struct value samples_decode(struct arena *arena, struct str bytes);
/* Decodes the samples, and removes from the windows each metric that has another source. */
void target_select_sources(struct target_ctx *target, const struct pipeline_observed *observed);
/* Reads the samples, and adds them to the query results and the evidence. */
void target_read_samples(struct target_ctx *target, const struct pipeline_observed *observed);
/* Returns `input` with `hpa_replicas`. `means_only` keeps only the counts that would be
 * the same at any size of the target. */
struct value target_with_hpa_replicas(const struct target_ctx *target, struct value input,
    bool means_only);
/* Returns `input` with the members of `hpa_replicas` computed for `headroom` times the load. */
struct value target_hpa_with_headroom(const struct target_ctx *target, struct value input,
    double headroom);

/* Missing and late metrics (metric_status.c, metric_delay.c) */

/* Returns the age of the samples behind one of the target's queries. */
struct metric_age target_query_age(const struct target_ctx *target, struct value_pair query);
/* Returns true if a value is too old to be used. */
bool target_is_stale(const struct target_ctx *target, struct metric_age age);
/* Adds `metric_status` to the input, and describes the expected metrics that are
 * late, partial, stale or missing in the guards' evidence. */
void target_add_metric_status(struct target_ctx *target, const struct pipeline_observed *observed);
/* Returns why a rule cannot rely on a metric of the input, such as "jobs is stale", or NULL. The
 * name may be RULE_ANY_METRIC. */
const char *target_metric_gap(const struct target_ctx *target, struct str name);
/* Records the target's size, and converts late CPU utilization to that size: in
 * the windows, or in the returned copy of the query results `queried`. Call it
 * before the input is built. */
struct value target_compensate_delay(struct target_ctx *target, struct value queried);

struct query_timing {
	int64_t offset_s; /* The query looks back by this time. */
	int64_t range_s; /* It is a rate over this time; 0 = not a rate. */
	int64_t lookback_s; /* Any other range, within which the query accepts old samples. */
	int64_t delay_s; /* A change shows fully in its result within this time. */
};
/* Estimates the timing of a PromQL query from its text. */
struct query_timing query_timing(struct value query);
/* From this length on, an offset compares the present with an earlier hour or day. */
enum { QUERY_COMPARISON_S = 3600 };

/* Returns {summary, advice} on how fast the target reacts to a surge. Call it after deciding. */
struct value target_reaction(const struct target_ctx *d);

/* Circuits that affect a target (scale_in_freeze.c) */

/* Describes the circuit that blocks scale-in of the target, and such a circuit
 * of a dependency. Each result is NULL if there is none. */
void freeze_find(const struct object *object, const struct scale_settings *settings,
    const char **ret_in, const char **ret_out);

/* Returns the relevant fields of the circuits that affect the target, as an
 * array for pipeline_tick_circuits(). */
struct value related_circuits(const struct object *object);
