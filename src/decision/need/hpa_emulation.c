/* Makes a target with the setting `emulate` follow the Kubernetes HPA, size for size.
 *
 * Regent's own guards correct a proposal by evaluating the policy on other inputs. The HPA
 * has no such corrections, so here the guards get no way to evaluate it. That leaves
 * stabilization, rate limits, the limits, and whatever an operator has turned on.
 * tests/integration/peers/test_hpa_trajectories.py compares the result with the real controller. */
#include "decision/need/hpa_formula.h"
#include "decision/need/need.h"

/* An SLO or a concurrency gives proposals that do need the corrections. */
enum scale_emulation
target_emulation(const struct target_ctx *d)
{
	const struct row_target_spec *spec = &d->object.target->spec;

	if (d->settings.emulate == SCALE_EMULATE_OFF || d->object.tracked.len == 0 ||
	    value_defined(spec->slo) || spec->concurrency != 0)
		return SCALE_EMULATE_OFF;
	return (enum scale_emulation)d->settings.emulate;
}

/* KEDA serves the result of a query or scaler to the HPA as an external metric, in whole
 * thousandths. */
struct value
target_with_query_replicas(const struct target_ctx *d, struct value replicas, double headroom)
{
	struct value list = d->object.tracked;
	uint32_t ready = d->in.ready_known ? d->in.ready : d->in.observed;

	for (uint32_t i = 0; i < list.len; i++) {
		struct wire_sample sample = { .pods = ready };
		struct metric_entry entry;
		struct value result;
		uint32_t n;

		metric_entry_read(list.items[i], &entry);
		if (metric_traits[entry.from].reader != METRIC_READER_CONTROLLER &&
		    metric_traits[entry.from].reader != METRIC_READER_ACTUATOR)
			continue;
		result = value_get(d->queried, value_string(entry.name));
		if (!value_is_number(result) || value_to_double(result) < 0)
			continue;
		sample.sum = (uint64_t)MIN(value_to_double(result) * headroom * 1000 + 1e-6, 1e18);
		if (hpa_replicas(&d->in, &entry, &sample, &n))
			replicas = value_object_with(d->object.arena, replicas,
			    value_string(entry.name), value_int(n));
	}
	return replicas;
}

void
target_emulate_hpa(struct target_ctx *d)
{
	struct value results = wire_get(d->input, "hpa_replicas");
	struct scale_input *in = &d->in;
	struct decision_evidence *evidence = &in->evidence;
	uint32_t n_results = results.tag == VALUE_OBJECT ? results.len : 0;

	/* An HPA has no headroom. Uncorrected, the factor would apply again to the replicas that it
	 * has added, until the averages show them. */
	if (d->need.headroom == NULL || d->need.headroom->value == 1)
		in->propose = NULL;
	in->signal = NULL;
	if (n_results < d->object.tracked.len) {
		in->hpa_abstains = evidence->missing_metrics != NULL;
		for (uint32_t i = 0; i < n_results; i++)
			in->hpa_abstains &= value_to_double(results.pairs[i].val) < in->desired;
		return;
	}
	/* The formula has all its inputs, so the agents' windows do not matter. */
	evidence->warm = true;
	evidence->samples = UINT32_MAX;
	evidence->coverage = evidence->agents_now = 1;
	evidence->p99_overflows = false;
}
