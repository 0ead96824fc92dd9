/* Parses an entry of a target's `metrics`. */
#include "api/row/metric_entry.h"

#include "api/row/spec.h"
#include "api/wire/wire.h"

const struct metric_traits metric_traits[METRIC_FROM__COUNT] = {
#define SOURCE(id, reader, shape, label, ...) \
	{ METRIC_READER_##reader, METRIC_SHAPE_##shape, label },
#include "api/row/metric_sources.def"
};

bool
metric_is_sampled(enum metric_from from)
{
	return metric_traits[from].reader == METRIC_READER_KUBERNETES ||
	    metric_traits[from].reader == METRIC_READER_ACTUATOR;
}

void
metric_entry_read(struct value from, struct metric_entry *ret)
{
	const struct spec_field *f = spec_metric_fields;

	while (f->name != NULL &&
	    (f->role != SPEC_SOURCE || !value_defined(wire_get(from, f->name))))
		f++;
	ret->source = f->name == NULL ? VALUE_UNDEF : wire_get(from, f->name);
	ret->from = METRIC_FROM_AGENTS;
	while (f->name != NULL && f->sources != 1u << ret->from)
		ret->from++;
#define READ(name, storage, ...) ret->name = WIRE_READ_##storage(from, #name, OPTIONAL);
	SPEC_METRIC_FIELDS(READ)
#undef READ
}

bool
metric_entry_at(struct value list, uint32_t i, struct metric_entry *ret)
{
	if (list.tag != VALUE_ARRAY || i >= list.len)
		return false;
	metric_entry_read(list.items[i], ret);
	return true;
}

bool
metric_entry_has_target(const struct metric_entry *entry)
{
	return value_defined(entry->utilization) || value_defined(entry->average) ||
	    value_defined(entry->per_replica) || value_defined(entry->value);
}

double
metric_entry_goal(const struct metric_entry *entry)
{
	/* An entry has at most one of these, and the others read as 0. */
	return value_to_double(entry->utilization) / 100 + value_to_double(entry->average) +
	    value_to_double(entry->value) + value_to_double(entry->per_replica);
}

bool
metric_entry_is_cpu_goal(const struct metric_entry *entry)
{
	return str_eq_c(entry->resource, "cpu") && metric_entry_has_target(entry);
}

bool
metric_entry_only_counts_calls(const struct metric_entry *entry)
{
	return entry->from == METRIC_FROM_SCRAPE && str_eq_c(entry->name, "request_rate") &&
	    !metric_entry_has_target(entry);
}

bool
metric_entry_is_input_only(const struct metric_entry *entry)
{
	return !metric_entry_has_target(entry) && !value_defined(entry->drain) &&
	    !metric_entry_only_counts_calls(entry);
}

bool
metric_entry_is_mean(const struct metric_entry *entry)
{
	return entry->from == METRIC_FROM_RESOURCE || entry->from == METRIC_FROM_PODS ||
	    value_defined(entry->average);
}

struct str
metric_entry_name(struct arena *arena, const struct metric_entry *entry)
{
	struct str container = entry->container.len == 0 ? STR("") : entry->container;

	if (entry->from != METRIC_FROM_RESOURCE)
		return entry->name;
	return str_from_c(arena_printf(arena, STR_FMT "_%s%s" STR_FMT, STR_ARG(entry->resource),
	    value_defined(entry->average) ? "usage" : "avg", container.len == 0 ? "" : ".",
	    STR_ARG(container)));
}
