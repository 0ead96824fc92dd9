/* Separates a target's load from its signals, so that a guard can find out which of them a
 * proposal rests on. The load is CPU, the request rate, and each metric that has a goal in the
 * spec. All other metrics are signals. */
#include "decision/need/need.h"

#define IDLE_CPU 0.25

static bool
is_load(const struct target_ctx *d, struct value name)
{
	struct metric_entry entry;

	for (uint32_t i = 0; metric_entry_at(d->object.tracked, i, &entry); i++)
		if (value_eq(name, value_string(metric_entry_name(d->object.arena, &entry))))
			return true;
	return name.tag != VALUE_STRING || str_eq_c(value_str(name), "cpu_avg") ||
	    str_eq_c(value_str(name), "request_rate");
}

bool
target_signal(void *ctx, size_t i, struct str *ret_name)
{
	struct value metrics = target_parsed_input(ctx)->metrics;

	for (uint32_t k = 0; metrics.tag == VALUE_OBJECT && k < metrics.len; k++)
		if (!is_load(ctx, metrics.pairs[k].key) && i-- == 0) {
			*ret_name = value_str(metrics.pairs[k].key);
			return true;
		}
	return false;
}

static double
number_or(struct value metrics, const char *name, double absent)
{
	struct value v = value_get(metrics, value_string_c(name));

	return value_is_number(v) ? value_to_double(v) : absent;
}

/* Rejected calls are demand, so their rate is a signal only while the replicas
 * are nearly idle. The request rate then includes them. */
static struct value
zero_rejections(struct arena *arena, struct value metrics)
{
	double admitted = MAX(1 - number_or(metrics, "rejected_rate", 0), 0.01);
	double offered = number_or(metrics, "request_rate", 0) / admitted;

	if (number_or(metrics, "cpu_avg", 1) >= IDLE_CPU)
		return metrics;
	return metrics_with(arena, metrics,
	    OBJECT(arena, { "rejected_rate", value_int(0) },
		{ "request_rate", metric_round(arena, MIN(offered, 1e15)) }));
}

static struct value
zero_signals(struct target_ctx *d, struct value metrics, size_t n)
{
	struct arena *arena = d->object.arena;
	struct str name;

	for (size_t i = 0; metrics.tag == VALUE_OBJECT && i < n && target_signal(d, i, &name); i++)
		metrics = str_eq_c(name, "rejected_rate") ?
		    zero_rejections(arena, metrics) :
		    value_object_with(arena, metrics, value_string(name), value_int(0));
	return metrics;
}

struct value
target_zero_signals(struct target_ctx *d, struct value input, size_t n)
{
	struct arena *arena = d->object.arena;
	struct row_input parsed, recent;

	row_input_read(input, &parsed);
	row_input_read(parsed.window.recent, &recent);
	input = ROW_REWRITE(arena, input, input, .metrics = zero_signals(d, parsed.metrics, n));
	if (!recent.known)
		return input;
	recent.raw = ROW_REWRITE(arena, recent.raw, input,
	    .metrics = zero_signals(d, recent.metrics, n));
	return ROW_REWRITE(arena, input, input,
	    .window = ROW_REWRITE(arena, parsed.window.raw, window, .recent = recent.raw));
}
