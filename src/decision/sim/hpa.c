/* A model of the Kubernetes Horizontal Pod Autoscaler with its default
 * behavior: 10% tolerance, the highest recommendation of the stabilization
 * window for scale-in, and at most four replicas or 100% more per 15 s. */
#include "decision/sim/internal.h"

#include <math.h>

enum { SLOTS = 4096 }; /* Stored recommendations and changes. */
#define TOLERANCE 0.10

struct sample { /* A recommendation or a change. */
	int64_t at_s;
	int64_t n;
};

struct sim_hpa {
	int64_t scale_down_stabilization_s;
	unsigned max;
	struct sample recommendations[SLOTS], changes[SLOTS]; /* Ring buffers. */
	size_t n_recommendations, n_changes;
};

struct sim_hpa *
sim_hpa_new(unsigned replicas, unsigned max, int64_t scale_down_stabilization_s)
{
	struct sim_hpa *hpa = mem_zalloc(sizeof(*hpa));

	hpa->scale_down_stabilization_s = scale_down_stabilization_s;
	hpa->max = max;
	hpa->recommendations[hpa->n_recommendations++] = (struct sample){ 0, replicas };
	return hpa;
}

void
sim_hpa_free(struct sim_hpa *hpa)
{
	mem_free(hpa);
}

static size_t
oldest(size_t n)
{
	return n > SLOTS ? n - SLOTS : 0;
}

/* Applies the stabilization window and the rate limit to a recommendation. */
static unsigned
apply_behavior(struct sim_hpa *hpa, int64_t now_s, unsigned replicas, unsigned recommended)
{
	unsigned highest = recommended, wanted = replicas, start, max;
	int64_t added = 0;
	size_t i;

	hpa->recommendations[hpa->n_recommendations++ % SLOTS] = (struct sample){ now_s,
		recommended };
	for (i = hpa->n_recommendations; i-- > oldest(hpa->n_recommendations);) {
		const struct sample *sample = &hpa->recommendations[i % SLOTS];

		if (sample->at_s <= now_s - hpa->scale_down_stabilization_s)
			break;
		highest = MAX(highest, (unsigned)sample->n);
	}
	if (wanted < recommended)
		wanted = recommended;
	else if (wanted > highest)
		wanted = highest;
	for (i = hpa->n_changes; i-- > oldest(hpa->n_changes);) {
		const struct sample *change = &hpa->changes[i % SLOTS];

		if (change->at_s <= now_s - SIM_HPA_S)
			break;
		added += MAX(change->n, 0);
	}
	start = replicas - (unsigned)added;
	max = MAX(replicas, MAX(start + 4, 2 * start));
	wanted = MIN(MAX(MIN(wanted, max), 1), hpa->max);
	if (wanted != replicas)
		hpa->changes[hpa->n_changes++ % SLOTS] = (struct sample){ now_s,
			(int64_t)wanted - replicas };
	return wanted;
}

unsigned
sim_hpa_decide(struct sim_hpa *hpa, int64_t now_s, unsigned replicas, double rate, double target)
{
	double ratio = rate / (target * replicas);
	unsigned recommended = fabs(ratio - 1) <= TOLERANCE ? replicas :
							      (unsigned)ceil(rate / target - 1e-9);

	return apply_behavior(hpa, now_s, replicas, MIN(MAX(recommended, 1), hpa->max));
}
