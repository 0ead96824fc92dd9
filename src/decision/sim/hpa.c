/* The Kubernetes HPA by its default behaviour: no tolerance below a tenth, the
 * highest recommendation of the window down, at most four replicas or as many as
 * there are up in 15 seconds. */
#include "decision/sim/internal.h"

#include <math.h>

enum { SLOTS = 4096 }; /* recommendations and changes that it looks back at */
#define TOLERANCE 0.10

struct moment { /* a recommendation, or a change */
	int64_t at_s;
	int64_t n;
};

struct loop_hpa {
	int64_t down_window_s;
	unsigned most;
	struct moment said[SLOTS], done[SLOTS]; /* rings */
	size_t n_said, n_done;
};

struct loop_hpa *
loop_hpa_new(unsigned replicas, unsigned most, int64_t down_window_s)
{
	struct loop_hpa *hpa = mem_zalloc(sizeof(*hpa));

	hpa->down_window_s = down_window_s;
	hpa->most = most;
	hpa->said[hpa->n_said++] = (struct moment){ 0, replicas };
	return hpa;
}

void
loop_hpa_free(struct loop_hpa *hpa)
{
	mem_free(hpa);
}

static size_t
oldest(size_t n)
{
	return n > SLOTS ? n - SLOTS : 0;
}

/* From what the metric asks for to what the behaviour lets through. */
static unsigned
behave(struct loop_hpa *hpa, int64_t now_s, unsigned replicas, unsigned asked)
{
	unsigned highest = asked, wanted = replicas, start, most;
	int64_t added = 0;
	size_t i;

	hpa->said[hpa->n_said++ % SLOTS] = (struct moment){ now_s, asked };
	for (i = hpa->n_said; i-- > oldest(hpa->n_said);) {
		const struct moment *said = &hpa->said[i % SLOTS];

		if (said->at_s > now_s - hpa->down_window_s)
			highest = MAX(highest, (unsigned)said->n);
	}
	if (wanted < asked)
		wanted = asked;
	else if (wanted > highest)
		wanted = highest;
	for (i = hpa->n_done; i-- > oldest(hpa->n_done);) {
		const struct moment *done = &hpa->done[i % SLOTS];

		if (done->at_s > now_s - LOOP_HPA_S && done->n > 0)
			added += done->n;
	}
	start = replicas - (unsigned)added;
	most = MAX(replicas, MAX(start + 4, 2 * start));
	wanted = MIN(MAX(MIN(wanted, most), 1), hpa->most);
	if (wanted != replicas)
		hpa->done[hpa->n_done++ % SLOTS] = (struct moment){ now_s,
			(int64_t)wanted - replicas };
	return wanted;
}

unsigned
loop_hpa_decide(struct loop_hpa *hpa, int64_t now_s, unsigned replicas,
    double rate, double target)
{
	double ratio = rate / (target * replicas);
	unsigned asked = fabs(ratio - 1) <= TOLERANCE ? replicas :
	    (unsigned)ceil(rate / target - 1e-9);

	return behave(hpa, now_s, replicas, MIN(MAX(asked, 1), hpa->most));
}
