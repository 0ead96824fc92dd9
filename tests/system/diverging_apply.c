/* Makes regentd-diverging, which simulates a version that applies some entries differently:
 * it reads the word "diverge" in an entry as "Diverge". The linker wraps state_apply(). */
#include <string.h>

#include "storage/state/state.h"

__typeof__(state_apply) __real_state_apply, __wrap_state_apply;

enum err
__wrap_state_apply(struct state *state, uint64_t index, uint64_t term, struct str entry,
    struct state_results **ret_results, struct diag *diag)
{
	char *word = memmem(entry.p, entry.len, "diverge", strlen("diverge"));

	if (word != NULL)
		*word = 'D'; /* The apply thread has its own copy of the entry. */
	return __real_state_apply(state, index, term, entry, ret_results, diag);
}
