/* Determines who holds a target's lease, however its actuator is selected, and who may. */
#include "api/row/spec.h"
#include "api/wire/wire.h"
#include "base/clock.h"

uint64_t
row_target_hook_ms(const struct row_target_spec *spec, uint64_t fallback)
{
	int64_t ms = spec_duration(spec->hook_timeout, NS_PER_MS);

	/* Only killing a plugin would end its write sooner, and other targets share it. */
	if (ms != 0 && spec->actuator.plugin.len != 0)
		ms = MAX(ms, (int64_t)WIRE_LEASE_HOOK_MS);
	return ms == 0 ? fallback : (uint64_t)ms;
}

struct row_lease
row_target_lease(const struct row_target *target)
{
	const struct row_target_spec *spec = &target->spec;

	if (value_defined(spec->actuator.labels))
		return target->lease;
	return (struct row_lease){ .known = spec->actuator.agent.len != 0,
		.raw = VALUE_UNDEF,
		.agent = spec->actuator.agent,
		.token = target->fence,
		.hold_ms = WIRE_LEASE_GIVE_UP_MS + row_target_hook_ms(spec, WIRE_LEASE_HOOK_MS) };
}

bool
row_labels_match(struct value selector, struct value labels)
{
	if (selector.tag != VALUE_OBJECT || labels.tag != VALUE_OBJECT)
		return false;
	for (uint32_t i = 0; i < selector.len; i++) {
		const struct value *label = value_object_get(labels, selector.pairs[i].key);

		if (label == NULL || !value_eq(*label, selector.pairs[i].val))
			return false;
	}
	return true;
}

bool
row_agent_fits_group(struct str id, struct str group)
{
	return group.len != 0 && id.len > group.len && str_starts_with(id, group) &&
	    id.p[group.len] == '-';
}

bool
row_agent_actuates(struct value actuates, struct str key, bool namespace_assigned)
{
	for (uint32_t i = 0; actuates.tag == VALUE_ARRAY && i < actuates.len; i++) {
		struct str entry = actuates.items[i].tag == VALUE_STRING ?
		    value_str(actuates.items[i]) :
		    STR("");

		if (str_eq_c(entry, "*") ? !namespace_assigned :
					   str_eq(key, entry) || str_is_below(key, entry))
			return true;
	}
	return false;
}
