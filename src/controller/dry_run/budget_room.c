/* Keeps the free room that the latest full check of each region has found. */
#include "controller/dry_run/budget_room.h"

#include "base/clock.h"

enum { VALID_MS_PER_MEMBER = 2, VALID_MS_MAX = 10000 };

struct room {
	struct budget_use use;
	int64_t until_ns; /* monotonic */
};

struct region_rooms {
	struct arena *arena; /* owns this struct */
	VEC(struct room) list;
};

void
budget_rooms_set(struct budget_rooms *rooms, struct str region, struct value uses)
{
	struct region_rooms *own = map_delete(&rooms->by_region, region);
	struct arena *arena;

	if (own != NULL)
		arena_free(own->arena);
	if (uses.tag != VALUE_ARRAY)
		return;
	arena = arena_new();
	own = arena_zalloc(arena, sizeof(*own));
	own->arena = arena;
	for (uint32_t i = 0; i < uses.len; i++) {
		struct room room;
		uint64_t valid_ms;

		budget_use_read(value_copy(arena, uses.items[i]), &room.use);
		valid_ms = MIN(room.use.members * VALID_MS_PER_MEMBER, (uint64_t)VALID_MS_MAX);
		room.until_ns = clock_mono_ns() + (int64_t)valid_ms * NS_PER_MS;
		avec_push(arena, &own->list, room);
	}
	(void)map_put(&rooms->by_region, str_copy(arena, region), own);
}

/* Returns NULL unless the room of that budget is known, and has the amount. */
static struct room *
find_room(const struct region_rooms *own, const struct budget_use *wanted)
{
	for (size_t i = 0; own != NULL && i < own->list.n; i++) {
		struct room *room = &own->list.items[i];
		const uint64_t free = room->use.max - MIN(room->use.max, room->use.amount);

		if (str_eq(room->use.id, wanted->id) && room->use.max == wanted->max &&
		    wanted->amount <= free && clock_mono_ns() < room->until_ns)
			return room;
	}
	return NULL;
}

bool
budget_rooms_fit(struct budget_rooms *rooms, struct str region, struct value uses, bool reserves)
{
	const struct region_rooms *own = map_get(&rooms->by_region, region);

	for (uint32_t i = 0; uses.tag == VALUE_ARRAY && i < uses.len; i++) {
		struct budget_use wanted;
		struct room *room;

		budget_use_read(uses.items[i], &wanted);
		room = find_room(own, &wanted);
		if (room == NULL)
			return false;
		/* If a later budget has no room, the full check replaces this note. */
		if (reserves)
			room->use.amount += wanted.amount;
	}
	return uses.tag == VALUE_ARRAY;
}

void
budget_rooms_fini(struct budget_rooms *rooms)
{
	const struct map_entry *entry;

	for (size_t i = 0; (entry = map_next(&rooms->by_region, &i)) != NULL;)
		arena_free(((struct region_rooms *)entry->data)->arena);
	map_fini(&rooms->by_region);
}
