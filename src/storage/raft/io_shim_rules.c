/* Names and descriptions of the I/O shim's rules. */
#include "storage/raft/io_shim.h"

#include <string.h>

static const struct {
	const char *name, *text;
} rules[GUARD__COUNT] = {
#define X(name, description) [GUARD_##name] = { #name, description },
#include "storage/raft/io_shim_rules.def"
#undef X
};

const char *
shim_rule_name(enum shim_rule rule)
{
	return rules[rule].name;
}

const char *
shim_rule_text(enum shim_rule rule)
{
	return rules[rule].text;
}

bool
shim_rule_parse(const char *name, enum shim_rule *ret_rule)
{
	for (unsigned i = 0; i < GUARD__COUNT; i++) {
		if (strcmp(name, rules[i].name) != 0)
			continue;
		*ret_rule = (enum shim_rule)i;
		return true;
	}
	return false;
}
