/* Fuzzes the target selectors of external autoscalers: Kubernetes label
 * selectors and KEDA messages. An input is either rejected with a message or
 * parsed into a key whose pattern has a bounded length. */
#include <stdlib.h>

#include "controller/server/external_metrics.h"
#include "controller/server/keda.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void
must(bool condition)
{
	if (!condition)
		abort();
}

static void
check(enum err e, const struct state_key *key, const struct diag *diag)
{
	struct arena *arena = arena_new();

	must((e == OK) == (diag->text[0] == '\0'));
	must(utf8_valid(str_from_c(diag->text)));
	if (e == OK) {
		must(key->name.len != 0);
		must(strlen(desired_pattern(arena, key)) <=
		    key->region.len + key->space.len + key->kind.len + key->name.len + 6);
	}
	arena_free(arena);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct str bytes = str_from((const char *)data, size);
	struct state_key key = { .space = STR("shop") };
	struct diag diag = { 0 };

	check(desired_selector(bytes, &key, &diag), &key, &diag);
	diag = (struct diag){ 0 };
	check(keda_parse_ref(bytes, &key, &diag), &key, &diag);
	return 0;
}
