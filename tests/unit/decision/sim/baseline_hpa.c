/* The HPA as an autoscaler for the simulator. It observes calls when they end. */
#include "unit/decision/sim/baselines.h"
#include "decision/sim/internal.h"

struct hpa_scaler {
	const struct sim_scenario *scenario;
	struct sim_hpa *hpa;
	unsigned ended[SIM_HPA_RATE_S]; /* Completed calls per second. */
	int64_t at_s;
};

static void *
hpa_begin(struct sim_ctx *loop)
{
	struct hpa_scaler *p = mem_zalloc(sizeof(*p));

	p->scenario = loop->scenario;
	p->hpa = sim_hpa_new((unsigned)loop->scenario->instances, SIM_REPLICAS_MAX, 300);
	return p;
}

static void
hpa_end(void *scaler)
{
	struct hpa_scaler *p = scaler;

	sim_hpa_free(p->hpa);
	mem_free(p);
}

static void
hpa_ended(void *scaler, const struct call *call, bool ok)
{
	struct hpa_scaler *p = scaler;

	UNUSED(call);
	UNUSED(ok);
	p->ended[p->at_s % SIM_HPA_RATE_S]++;
}

static enum err
hpa_second(void *scaler, int64_t at_s, unsigned replicas, unsigned ready, unsigned *desired,
    struct diag *diag)
{
	struct hpa_scaler *p = scaler;
	double rate = 0;

	/* The HPA works from the Deployment's desired count. */
	UNUSED(replicas);
	UNUSED(ready);
	UNUSED(diag);
	if (at_s >= SIM_HPA_RATE_S && at_s % SIM_HPA_S == 0) {
		for (size_t i = 0; i < SIM_HPA_RATE_S; i++)
			rate += p->ended[i];
		*desired = sim_hpa_decide(p->hpa, at_s, *desired, rate / SIM_HPA_RATE_S,
		    sim_target_rate(p->scenario));
	}
	p->at_s = at_s;
	p->ended[at_s % SIM_HPA_RATE_S] = 0;
	return OK;
}

static const struct sim_scaler scaler_hpa = { "hpa", hpa_begin, hpa_end, NULL, hpa_ended,
	hpa_second };

const struct sim_scaler *
sim_scaler_find(const char *name)
{
	static const struct sim_scaler *const scalers[] = { &scaler_regent, &scaler_hpa };

	for (size_t i = 0; i < ARRAY_LEN(scalers); i++)
		if (strcmp(scalers[i]->name, name) == 0)
			return scalers[i];
	return NULL;
}
