/* Proportional scaling with a deadband, and with the most cautious assumption about
 * each pod that was not measured. */
#include "decision/need/hpa_formula.h"

#include <math.h>

static bool
is_tolerated(const struct scale_input *in, double ratio)
{
	return ratio >= 1 - (double)in->settings->down_tolerance / 100 &&
	    ratio <= 1 + (double)in->settings->up_tolerance / 100;
}

static double
requested(const struct scale_input *in)
{
	return in->requested_known ? in->requested : in->observed;
}

/* Converts a target to thousandths, without the error of its binary fraction. */
static double
milli(struct value target)
{
	double exact = value_to_double(target) * 1000;

	return fabs(exact - round(exact)) < exact * 1e-12 ? round(exact) : exact;
}

/* A mean over pods. Each pod weighs its request for a utilization, and otherwise 1. */
struct pod_mean {
	double sum, target;
	double measured, unready, missing; /* Weights. */
	double assumed; /* The mean of the missing pods in a scale-in. */
};

/* Means are truncated, to whole percent or thousandths. */
static double
for_mean(const struct scale_input *in, const struct wire_sample *sample, struct pod_mean mean)
{
	double first = floor(mean.sum / mean.measured) / mean.target, ratio, replicas;
	double pods = (double)sample->pods + (double)sample->missing;
	double weight = mean.measured + mean.missing;
	bool out = first > 1;

	if (is_tolerated(in, first) && first >= 1)
		return requested(in);
	if (out) {
		pods += (double)sample->unready;
		weight += mean.unready;
	} else {
		mean.sum += mean.missing * mean.assumed;
	}
	ratio = floor(mean.sum / weight) / mean.target;
	if (is_tolerated(in, ratio) || (ratio > 1) != out)
		return requested(in);
	replicas = ceil(ratio * pods);
	if (pods == (double)sample->pods)
		return replicas;
	/* An assumption must not reverse the direction. */
	return out ? MAX(replicas, requested(in)) : MIN(replicas, requested(in));
}

static double
for_total(const struct scale_input *in, double total, double per_replica)
{
	return in->existing != 0 && is_tolerated(in, total / (per_replica * in->existing)) ?
	    in->existing :
	    ceil(total / per_replica);
}

/* Without a ready pod, the HPA would recommend zero at any load. */
static double
for_value(const struct scale_input *in, double ratio, uint64_t ready)
{
	if (requested(in) == 0)
		return ceil(ratio);
	return is_tolerated(in, ratio) || ready == 0 ? requested(in) : ceil(ratio * (double)ready);
}

bool
hpa_replicas(const struct scale_input *in, const struct metric_entry *entry,
    const struct wire_sample *s, uint32_t *ret)
{
	bool single = metric_traits[entry->from].shape == METRIC_SHAPE_TOTAL;
	double each = milli(value_defined(entry->average) ? entry->average : entry->per_replica);
	double percent = value_to_double(entry->utilization), sum = (double)s->sum, replicas;

	if (!in->observed_known)
		return false;
	if (single && milli(entry->value) > 0)
		replicas = for_value(in, sum / milli(entry->value), s->pods);
	else if (single && each > 0)
		replicas = for_total(in, sum, each);
	else if (percent > 0 && s->requests != 0)
		replicas = for_mean(in, s,
		    (struct pod_mean){ sum * 100, percent, (double)s->requests,
			(double)s->unready_requests, (double)s->missing_requests,
			MAX(percent, 100) });
	else if (each > 0 && s->pods != 0)
		replicas = for_mean(in, s,
		    (struct pod_mean){
			sum, each, (double)s->pods, (double)s->unready, (double)s->missing, each });
	else
		return false;
	*ret = (uint32_t)MIN(replicas, (double)SCALE_REPLICAS_MAX);
	return true;
}
