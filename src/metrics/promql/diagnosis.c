/* Tells a dead exporter from a wrong name. An instance that is down counts only if it has
 * exported the series, because the unused ports of a pool are always down. */
#include "metrics/promql/diagnosis.h"

#include "metrics/promql/promql.h"

#define DOWN "up == 0 and on (job, instance) last_over_time("

/* For one selector, the first step with a result decides. */
static const struct step {
	const char *before, *after; /* the query around the selector */
	const char *finding; /* between the selector and the instances; NULL if all is well */
} steps[] = {
	{ "count(", ")", NULL },
	{ DOWN, "[5m])", "is missing because its exporter is down:" },
	{ DOWN, "[1d])", "is missing because its exporter is down:" },
	{ "count by (job, instance) (last_over_time(", "[1d]))", "no longer arrives from" },
	{ "up == 0 unless on (job) up == 1 unless on () ", "",
	    "matches no series of the last day; jobs that are entirely down:" },
};

struct promql_diagnosis *
promql_diagnosis_new(struct arena *arena, struct str query)
{
	struct promql_diagnosis *d = arena_zalloc(arena, sizeof(*d));

	d->arena = arena;
	/* In a ratio, the narrower selector, such as that of the errors, may rightly be empty. */
	promql_selectors_find(arena, query, true, &d->selectors);
	return d;
}

const char *
promql_diagnosis_query(const struct promql_diagnosis *d)
{
	if (d->finding != NULL || d->selector == d->selectors.n)
		return NULL;
	return arena_printf(d->arena, "topk(%d, %s" STR_FMT "%s)", PROMQL_INSTANCES_MAX + 1,
	    steps[d->step].before, STR_ARG(d->selectors.items[d->selector].text),
	    steps[d->step].after);
}

void
promql_diagnosis_read(struct promql_diagnosis *d, struct str body)
{
	const char *instances = promql_read_instances(d->arena, body);
	struct str selector = d->selectors.items[d->selector].text;

	if (instances == NULL)
		d->selector = d->selectors.n;
	else if (instances[0] != '\0' && steps[d->step].finding == NULL)
		d->selector++;
	else if (instances[0] != '\0')
		d->finding = arena_printf(d->arena, STR_FMT " %s %s", STR_ARG(selector),
		    steps[d->step].finding, instances);
	else if (++d->step == ARRAY_LEN(steps))
		d->finding = arena_printf(d->arena, STR_FMT " matches no series of the last day",
		    STR_ARG(selector));
}
