/* Admits edits into the free room of a budget without reading its other members.
 *
 * A check that reads them notes what they leave free. The next edits of the region subtract the
 * most that their targets may use. An edit that does not fit is checked in full, so the cache
 * never refuses one.
 *
 * Decisions use room too. The note therefore expires after a time that grows with the number of
 * members, which keeps the scans of a bulk edit at a fixed part of its time. A tick enforces the
 * budget in any case. No function is thread-safe. */
#pragma once

#include "api/wire/wire.h"

/* The use of one budget by the edited target, or by all members. */
#define BUDGET_USE(FIELD) \
	FIELD(id, STR, REQUIRED, "the budget, and the version of its rules and documents") \
	FIELD(max, U64, REQUIRED, "its maximum, in millionths") \
	FIELD(amount, U64, REQUIRED, "the most that may be used, in millionths") \
	FIELD(members, U64, OPTIONAL, "targets that were read")
WIRE_STRUCT(budget_use, BUDGET_USE)

struct budget_rooms { /* All zeros is empty. */
	struct map by_region;
};

/* Replaces the region's notes with `uses`, a list of budget_use for all members. Any other value
 * only removes them. */
void budget_rooms_set(struct budget_rooms *rooms, struct str region, struct value uses);

/* Returns true if each budget in `uses`, a list of budget_use for one target, has that much room.
 * With `reserves`, the room is then taken. */
bool budget_rooms_fit(struct budget_rooms *rooms, struct str region, struct value uses,
    bool reserves);

/* Frees the notes of all regions. */
void budget_rooms_fini(struct budget_rooms *rooms);
