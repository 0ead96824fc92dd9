/* Turns the latest samples from Kubernetes and plugins (api/wire/sample.h) into metrics and
 * evidence. They bypass the windows, since their sources have averaged them already.
 *
 * Each metric has one source. It is the one that the spec names; `resource` means
 * Kubernetes if that runs the workload, or the actuator's plugin if that measures it. CPU and
 * memory that the spec does not name come from Kubernetes if it has a value, and otherwise from
 * reports. */
#include "decision/evidence/evidence.h"

#include <math.h>

static bool
has_plugin(const struct target_ctx *d)
{
	return d->object.target->spec.actuator.plugin.len != 0;
}

/* Returns true if Kubernetes runs the workload. Its samples exist, though empty, before it
 * has delivered any. Other workloads only have samples from their actuator's own sources. */
static bool
is_on_kubernetes(const struct target_ctx *d)
{
	const struct row_target_spec *spec = &d->object.target->spec;
	struct value all = d->raw_samples;

	for (uint32_t i = 0; all.tag == VALUE_OBJECT && i < all.len; i++) {
		struct value_pair pair = all.pairs[i];
		uint64_t from = wire_u64_or(pair.val, "source", METRIC_FROM__COUNT);

		/* A backtest has only the values. */
		if (pair.val.tag != VALUE_OBJECT && pair.key.tag == VALUE_STRING)
			from = scaling_spec_entry(spec, value_str(pair.key)).from;
		if (from >= METRIC_FROM__COUNT ||
		    metric_traits[from].reader != METRIC_READER_ACTUATOR)
			return true;
	}
	return value_defined(all) && (all.tag != VALUE_OBJECT || all.len == 0);
}

/* Returns true if the workload's platform measures the metric of a `resource`. */
static bool
platform_measures(const struct target_ctx *d, const char *name)
{
	return has_plugin(d) ? value_defined(wire_get(d->raw_samples, name)) : is_on_kubernetes(d);
}

/* Returns true if the entry for the metric `name` leaves it to the agents' reports. */
static bool
is_left_to_agents(const struct target_ctx *d, const struct metric_entry *entry, const char *name)
{
	/* Only agents know the CPU and the memory of a workload whose platform has no metrics. */
	if (entry->from == METRIC_FROM_RESOURCE && !platform_measures(d, name))
		return true;
	return entry->from == METRIC_FROM_AGENTS || metric_entry_only_counts_calls(entry);
}

/* Returns true if the spec takes the metric from anywhere but the agents' reports. */
static bool
spec_names_source(const struct target_ctx *d, const char *name)
{
	struct value list = d->object.target->spec.metrics;
	struct metric_entry entry;

	if (value_defined(value_get(d->object.queries, value_string_c(name))))
		return true;
	for (uint32_t i = 0; metric_entry_at(list, i, &entry); i++)
		if (!is_left_to_agents(d, &entry, name) &&
		    str_eq_c(metric_entry_name(d->object.arena, &entry), name))
			return true;
	return false;
}

/* Returns true if a goal of the spec refers to the value that agents report. */
static bool
spec_names_reports(const struct target_ctx *d, struct str name)
{
	struct metric_entry entry = scaling_spec_entry(&d->object.target->spec, name);

	return entry.from == METRIC_FROM_AGENTS && !metric_entry_is_input_only(&entry);
}

/* Returns true if reports are not the source of cpu_avg or memory_avg. */
static bool
utilization_is_measured(const struct target_ctx *d, const char *name)
{
	struct value raw = value_get(d->raw_samples, value_string_c(name));
	struct wire_sample sample;
	bool has_kubernetes_value;

	wire_sample_read(raw, &sample);
	/* A backtest has only the value. A live sample has one if the pods state their requests. */
	has_kubernetes_value = !has_plugin(d) && (value_is_number(raw) || sample.requests != 0);
	return spec_names_source(d, name) ||
	    (has_kubernetes_value && !spec_names_reports(d, str_from_c(name)));
}

/* Returns true if the window has none of the metrics that are left to reports. */
static bool
has_no_reports(const struct target_ctx *d, const struct window_stats *window)
{
	const struct metric_sums *sums = &window->sums;
	bool is_empty = sums->requests + sums->cpu_n + sums->memory_n + window->latency.total == 0;
	/* An idle target has no calls, but its rate of zero is a report. */
	bool counts_calls = d->memory->reported_s[MEASURE_CALLS] != 0 ||
	    (window_request_rate(window, false) >= 0 && !spec_names_source(d, TICK_QUERY_RATE));

	return is_empty && !counts_calls &&
	    scaling_spec_gauges(d->object.arena, &d->object.target->spec).len == 0;
}

void
target_select_sources(struct target_ctx *d, const struct pipeline_observed *observed)
{
	const struct object *object = &d->object;
	struct window_stats *windows[] = { &d->windows->long_window, &d->windows->short_window };
	bool polls = object->queries.len != 0 ||
	    scaling_spec_has_reader(&object->target->spec, METRIC_READER_ACTUATOR);
	bool cpu, memory, latency, unused;

	d->raw_samples = samples_decode(object->arena, observed->samples);
	if (!value_defined(d->raw_samples))
		d->raw_samples = wire_get(value_get(object->tick->queried,
					      value_string(object->key)),
		    TICK_QUERY_SAMPLED);
	if (!windows[0]->known || (!value_defined(d->raw_samples) && !polls))
		return;
	cpu = utilization_is_measured(d, "cpu_avg");
	memory = utilization_is_measured(d, "memory_avg");
	latency = spec_names_source(d, "p99_latency_ms");
	for (size_t i = 0; i < ARRAY_LEN(windows); i++) {
		windows[i]->sums.cpu_n *= !cpu;
		windows[i]->sums.memory_n *= !memory;
		windows[i]->latency.total *= !latency;
	}
	/* Reporters that contribute nothing must not count as evidence, or as its lack. */
	unused = (cpu || memory || polls) && has_no_reports(d, windows[0]);
	for (size_t i = 0; unused && i < ARRAY_LEN(windows); i++) {
		windows[i]->known = false;
		windows[i]->coverage = 1;
	}
}

static bool
has_other_source(const struct target_ctx *d, struct str name)
{
	const struct metric_sums *sums = &d->windows->long_window.sums;
	bool is_queried = value_defined(value_get(d->object.queries, value_string(name)));
	/* target_select_sources() has left these in the window only if reports are their source. */
	bool is_reported = (sums->cpu_n != 0 && str_eq_c(name, "cpu_avg")) ||
	    (sums->memory_n != 0 && str_eq_c(name, "memory_avg"));

	return is_queried || is_reported || spec_names_reports(d, name);
}

/* Returns true if agents may report the entry's metric outside Kubernetes as well. */
static bool
is_also_reported(const struct metric_entry *entry, struct str name)
{
	return (entry->from == METRIC_FROM_RESOURCE || metric_entry_only_counts_calls(entry)) &&
	    metric_name_is_builtin(name);
}

static void
sample_read(struct target_ctx *d, const struct metric_entry *entry, struct value raw,
    int64_t received_ns, struct target_sample *ret)
{
	struct wire_sample sample;
	double divisor, value;

	wire_sample_read(raw, &sample);
	if (sample.source != entry->from)
		return; /* It is absent, or belongs to an earlier spec. */
	ret->age.age_s = (int64_t)MIN(sample.age_s, (uint64_t)INT32_MAX) +
	    MAX(d->in.tick_ns - received_ns, (int64_t)0) / NS_PER_S;
	ret->age.delay_s = (int64_t)MIN(sample.delay_s, (uint64_t)INT32_MAX);
	ret->coverage = (struct metric_coverage){ sample.pods, sample.pods + sample.missing };
	if (sample.error.len != 0)
		ret->error = one_line(d->object.arena, sample.error);
	divisor = entry->from == METRIC_FROM_RESOURCE && !value_defined(entry->average) ?
	    (double)sample.requests :
	    ret->is_mean ? (double)sample.pods * 1000 :
			   1000;
	if (ret->error != NULL || divisor == 0 || target_is_stale(d, ret->age))
		return;
	value = (double)sample.sum / divisor;
	if (str_eq_c(ret->name, "cpu_avg") && metric_entry_is_mean(entry))
		value = target_spread_pod_cpu(d, value, sample.pods);
	ret->value = metric_round(d->object.arena, value);
	/* A sample without pods is treated like a query result. A plugin may never reach some
	 * replicas, which the HPA's formula would take for idle, and so never scale out. */
	ret->has_pods = metric_traits[entry->from].reader == METRIC_READER_KUBERNETES &&
	    !has_plugin(d);
	ret->entry = *entry;
	ret->pods = sample;
}

/* Returns a backtest's recorded value. rescale_input() converts cpu_avg to its size. */
static struct value
recorded_value(struct target_ctx *d, const struct target_sample *sample, struct value recorded,
    uint32_t measured)
{
	if (!sample->is_mean || measured == 0 || d->in.observed == 0 ||
	    str_eq_c(sample->name, "cpu_avg"))
		return recorded;
	return metric_round(d->object.arena,
	    MIN(MAX(value_to_double(recorded), 0), METRIC_NUMBER_MAX) * measured / d->in.observed);
}

static void
sample_add(struct target_ctx *d, const struct pipeline_observed *observed, struct value all,
    const struct metric_entry *entry, bool in_spec)
{
	struct arena *arena = d->object.arena;
	struct target_sample sample = { .name = metric_entry_name(arena, entry),
		.source = entry->from,
		.age.age_s = -1,
		.is_mean = metric_entry_is_mean(entry),
		.value = VALUE_NIL };
	struct value name = value_string(sample.name), raw = value_get(all, name);
	bool needs_pods = metric_traits[entry->from].shape == METRIC_SHAPE_PER_POD;

	if ((!value_defined(raw) && is_also_reported(entry, sample.name)) ||
	    has_other_source(d, sample.name) || value_defined(value_get(d->sampled, name)))
		return;
	if (needs_pods && d->in.observed_known && d->in.observed == 0)
		return;
	if (value_is_number(raw) && observed->samples.len == 0)
		sample.value = recorded_value(d, &sample, raw, observed->measured);
	else
		sample_read(d, entry, raw, observed->samples_ns, &sample);
	/* These calls arrive through the windows, and the sample only says which pods they omit. */
	if (metric_entry_only_counts_calls(entry) && sample.coverage.expected != 0) {
		d->scraped_calls = sample.coverage;
		return;
	}
	sample.expected = in_spec;
	avec_push(arena, &d->samples, sample);
	d->sampled = value_object_with(arena, d->sampled, name, sample.value);
	if (in_spec || value_is_number(sample.value))
		d->queried = value_object_with(arena, d->queried, name, sample.value);
}

/* Samples are the only evidence of a target for which agents report nothing else. */
static void
evidence_add(struct target_ctx *d)
{
	struct decision_evidence *evidence = &d->in.evidence;
	bool counts = false;

	for (size_t i = 0; i < d->samples.n; i++) {
		const struct target_sample *sample = &d->samples.items[i];
		bool present = value_is_number(sample->value);

		counts |= sample->expected || (present && !d->in.has_metric_source);
		evidence->failed_queries += sample->expected && !present;
	}
	if (!counts || d->windows->long_window.known)
		return;
	evidence->warm = true;
	evidence->samples = UINT32_MAX;
	evidence->coverage = evidence->agents_now = 1;
}

struct value
samples_decode(struct arena *arena, struct str bytes)
{
	struct value samples;

	return bytes.len != 0 && value_from_msgpack(arena, bytes, NULL, &samples, NULL) == OK ?
	    value_copy(arena, samples) :
	    VALUE_UNDEF;
}

void
target_read_samples(struct target_ctx *d, const struct pipeline_observed *observed)
{
	struct value list = d->object.target->spec.metrics;
	struct value all = d->raw_samples;
	struct metric_entry entry;

	for (uint32_t i = 0; metric_entry_at(list, i, &entry); i++)
		if (metric_is_sampled(entry.from))
			sample_add(d, observed, all, &entry, true);
	/* A plugin measures only what the spec names, so any other sample is left over. */
	for (int i = 0; value_defined(all) && !has_plugin(d) && i < 2; i++) {
		entry = (struct metric_entry){ .from = METRIC_FROM_RESOURCE,
			.resource = i == 0 ? STR("cpu") : STR("memory") };
		sample_add(d, observed, all, &entry, false);
	}
	evidence_add(d);
}
