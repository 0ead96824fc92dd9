/* What an object's latest tick found, in the form that the health model reads. */
#pragma once

#include "decision/pipeline/pipeline.h"

enum tick_fact {
	FACT_POLICY_ERROR, /* also for an undefined result */
	FACT_MISSING_METRICS,
	FACT_LOW_COVERAGE,
	FACT_NO_HELP,
	FACT_ANOMALY,
	FACT_SETTINGS_ERROR,
	FACT_COUNT,
};

struct tick_facts { /* all zeros is empty */
	char *texts[FACT_COUNT]; /* NULL if the fact does not hold */
	enum pipeline_failure failure;
	bool warm; /* the metric windows are full */
	bool stuck, budget_unmet;
	bool rejects_calls; /* a circuit does, other than by an override */
};

/* Replaces the facts with those of a target's tick. */
void tick_facts_set_target(struct tick_facts *facts, const struct pipeline_result *result);

/* Replaces the facts with those of a circuit's tick. */
void tick_facts_set_circuit(struct tick_facts *facts, const struct pipeline_result *result);

/* Frees the texts. */
void tick_facts_fini(struct tick_facts *facts);
