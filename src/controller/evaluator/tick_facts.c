/* Extracts the facts for the health model from the result of a tick. */
#include "controller/evaluator/tick_facts.h"

enum { FACT_TEXT_MAX = 512 }; /* bytes */

/* Stores a copy of `text`, or clears the fact if it is empty. */
static void
set_str(struct tick_facts *facts, enum tick_fact fact, struct str text)
{
	mem_free(facts->texts[fact]);
	facts->texts[fact] = text.len == 0 ? NULL :
	    mem_memdup0(text.p, MIN(text.len, (size_t)FACT_TEXT_MAX));
}

static void
set_text(struct tick_facts *facts, enum tick_fact fact, const char *text)
{
	set_str(facts, fact, str_from_c(text == NULL ? "" : text));
}

/* Returns why `guard` limited the count, or "" if it did not. That is the parenthesized
 * part of a trace line such as "freshness 4 (no agent reports)". */
static struct str
guard_reason(const struct pipeline_result *result, const char *guard)
{
	if (result->guard == NULL || strcmp(result->guard, guard) != 0)
		return STR("");
	for (size_t i = result->n_trace; i-- > 0;) {
		struct str line = str_from_c(result->trace[i]);
		ptrdiff_t begin = str_find(line, STR("("), 0);

		if (begin > 0 && str_starts_with(line, str_from_c(guard)) &&
		    str_ends_with(line, STR(")")))
			return str_from(line.p + begin + 1, line.len - (size_t)begin - 2);
	}
	return STR("");
}

void
tick_facts_set_target(struct tick_facts *facts, const struct pipeline_result *result)
{
	struct str freshness = guard_reason(result, "freshness");

	facts->failure = result->failure;
	facts->warm = result->evidence.warm;
	facts->stuck = result->stuck;
	facts->budget_unmet = result->budget_unmet;
	set_text(facts, FACT_POLICY_ERROR, result->failure == PIPELINE_OK ? NULL : result->text);
	set_text(facts, FACT_MISSING_METRICS, result->evidence.missing_metrics);
	/* Few samples mean an idle target, not missing agents. */
	set_str(facts, FACT_LOW_COVERAGE, facts->warm &&
	    str_find(freshness, STR("samples"), 0) < 0 ? freshness : STR(""));
	set_str(facts, FACT_NO_HELP, guard_reason(result, "no_help"));
	set_text(facts, FACT_ANOMALY, result->anomaly);
}

void
tick_facts_set_circuit(struct tick_facts *facts, const struct pipeline_result *result)
{
	facts->rejects_calls = result->mode == BREAKER_AUTO && result->state != ROW_CLOSED;
	set_text(facts, FACT_SETTINGS_ERROR, result->settings_error);
}

void
tick_facts_fini(struct tick_facts *facts)
{
	for (size_t i = 0; i < FACT_COUNT; i++)
		mem_free(facts->texts[i]);
}
