/* Names and descriptions of the I/O shim's rules. */
#include "storage/raft/io_shim.h"

#include <string.h>

static const struct {
	const char *name, *text;
} rules[GUARD__COUNT] = {
#define X(name, what) [GUARD_##name] = { #name, what },
#include "storage/raft/io_shim_rules.def"
#undef X
};

const char *
guard_rule_name(enum guard_rule rule)
{
	return rules[rule].name;
}

const char *
guard_rule_text(enum guard_rule rule)
{
	return rules[rule].text;
}

bool
guard_rule_parse(const char *name, enum guard_rule *ret_rule)
{
	for (unsigned i = 0; i < GUARD__COUNT; i++) {
		if (strcmp(name, rules[i].name) != 0)
			continue;
		*ret_rule = (enum guard_rule)i;
		return true;
	}
	return false;
}
