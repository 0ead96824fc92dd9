/* The switch of the invariants. invariant.h explains it. */
#include "base/invariant.h"

bool invariants_enabled = true;

void
invariants_disable_in_production(void)
{
#if !__has_feature(address_sanitizer) && !__has_feature(thread_sanitizer)
	invariants_enabled = false;
#endif
}
