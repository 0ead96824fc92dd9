/* How the scalers of others say which target they mean, as labels and as KEDA's message:
 * what they say is a key's four parts or refused, and never more than it was. */
#include <stdlib.h>

#include "controller/server/external_metrics.h"
#include "controller/server/keda.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void
must(bool holds)
{
	if (!holds)
		abort();
}

static void
check(enum err e, const struct state_key *said, const struct diag *diag)
{
	struct arena *arena = arena_new();

	must((e == OK) == (diag->text[0] == '\0'));
	must(utf8_valid(str_from_c(diag->text)));
	if (e == OK) {
		must(said->name.len != 0);
		must(strlen(desired_pattern(arena, said)) <= said->region.len +
		    said->space.len + said->kind.len + said->name.len + 6);
	}
	arena_free(arena);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct str bytes = str_from((const char *)data, size);
	struct state_key said = { .space = STR("shop") };
	struct diag diag = { 0 };

	check(desired_selector(bytes, &said, &diag), &said, &diag);
	diag = (struct diag){ 0 };
	check(keda_parse_ref(bytes, &said, &diag), &said, &diag);
	return 0;
}
