/* Who may stay at a listener, for stream.c: all of it counted, and nothing of
 * sockets. */
#pragma once

#include <stdbool.h>
#include <stddef.h>

#include "base/base.h"

/* Of one that is connected; a member of what it is the place of. */
struct place {
	struct place *newer, *older; /* strangers, in the order they came in */
	bool stranger;
	bool heard; /* it said anything at all */
	struct place_host *host; /* its machine; NULL = it has left */
	size_t partial; /* bytes that it sent of what is not whole */
};

struct places { /* starts zeroed, but for the limits; 0 = none */
	unsigned strangers_max, all_max, host_max;
	unsigned n_strangers, n_all;
	struct place *newest, *oldest; /* strangers */
	struct map hosts;
	size_t partial; /* of all */
};

void places_fini(struct places *places); /* all have left */
/* One more, from this machine: a stranger, where these have a limit. */
void place_join(struct places *places, struct place *place, struct str machine);
void place_leave(struct places *places,
    struct place *place); /* or never came */
void place_keep(struct places *places, struct place *place);
void place_holds(struct places *places, struct place *place, size_t partial);
/* Who has to go, so that this one may stay? NULL = nobody any more; itself, where
 * all others may stay. */
struct place *places_crowded(const struct places *places, struct place *place);
