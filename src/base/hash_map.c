/* Insertion-ordered hash map: an array of entries plus an index table with open
 * addressing and linear probing, at most 3/4 full.
 *
 * SipHash-1-3 (Aumasson and Bernstein, 2012) with a random key prevents
 * attackers from choosing colliding keys. */
#include "base/hash_map.h"

#include <assert.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <time.h>

#include "base/mem.h"

static uint64_t hash_key[2];
static pthread_once_t hash_once = PTHREAD_ONCE_INIT;

static void
hash_init_key(void)
{
	if (getrandom(hash_key, sizeof(hash_key), 0) != sizeof(hash_key)) {
		hash_key[0] = (uint64_t)time(NULL);
		hash_key[1] = (uint64_t)(uintptr_t)&hash_key;
	}
}

static inline uint64_t
rotl(uint64_t x, unsigned n)
{
	return x << n | x >> (64 - n);
}

static inline void
sip_round(uint64_t v[4])
{
	v[0] += v[1];
	v[1] = rotl(v[1], 13) ^ v[0];
	v[0] = rotl(v[0], 32);
	v[2] += v[3];
	v[3] = rotl(v[3], 16) ^ v[2];
	v[0] += v[3];
	v[3] = rotl(v[3], 21) ^ v[0];
	v[2] += v[1];
	v[1] = rotl(v[1], 17) ^ v[2];
	v[2] = rotl(v[2], 32);
}

uint64_t
hash_bytes(const void *p, size_t len)
{
	const unsigned char *at = p;
	uint64_t v[4], word, last = (uint64_t)len << 56;
	size_t i;

	pthread_once(&hash_once, hash_init_key);
	v[0] = hash_key[0] ^ 0x736f6d6570736575u;
	v[1] = hash_key[1] ^ 0x646f72616e646f6du;
	v[2] = hash_key[0] ^ 0x6c7967656e657261u;
	v[3] = hash_key[1] ^ 0x7465646279746573u;
	for (; len >= 8; len -= 8, at += 8) {
		memcpy(&word, at, 8);
		v[3] ^= word;
		sip_round(v);
		v[0] ^= word;
	}
	for (i = 0; i < len; i++)
		last |= (uint64_t)at[i] << (8 * i);
	v[3] ^= last;
	sip_round(v);
	v[0] ^= last;
	v[2] ^= 0xff;
	sip_round(v);
	sip_round(v);
	sip_round(v);
	return v[0] ^ v[1] ^ v[2] ^ v[3];
}

void
map_fini(struct map *map)
{
	mem_free(map->entries);
	mem_free(map->slots);
	*map = (struct map){ 0 };
}

/* Returns the slot that holds `key`, or the free slot where it belongs. */
static size_t
map_slot(const struct map *map, struct str key, uint64_t hash)
{
	size_t mask = map->n_slots - 1, i = (size_t)hash & mask;

	for (; map->slots[i] != 0; i = (i + 1) & mask) {
		struct map_entry *e = &map->entries[map->slots[i] - 1];

		if (e->hash == hash && e->key.p != NULL && str_eq(e->key, key))
			break;
	}
	return i;
}

static struct map_entry *
map_find(const struct map *map, struct str key)
{
	size_t i;

	if (map->n == 0)
		return NULL;
	i = map_slot(map, key, hash_bytes(key.p, key.len));
	return map->slots[i] == 0 ? NULL : &map->entries[map->slots[i] - 1];
}

void *
map_get(const struct map *map, struct str key)
{
	struct map_entry *e = map_find(map, key);

	return e == NULL ? NULL : e->data;
}

bool
map_has(const struct map *map, struct str key)
{
	return map_find(map, key) != NULL;
}

/* Makes room for another entry by dropping deleted entries and rehashing. */
static void
map_rebuild(struct map *map)
{
	size_t i, live = 0, n_slots = 4; /* Most maps of an object have one or two entries. */

	while (n_slots * 3 / 4 < map->n * 2 + 1)
		n_slots *= 2;
	for (i = 0; i < map->n_entries; i++)
		if (map->entries[i].key.p != NULL)
			map->entries[live++] = map->entries[i];
	assert(live == map->n);
	map->n_entries = live;
	map->entries = mem_realloc(map->entries, n_slots * 3 / 4 * sizeof(*map->entries));
	mem_free(map->slots);
	map->slots = mem_calloc(n_slots, sizeof(*map->slots));
	map->n_slots = n_slots;
	for (i = 0; i < live; i++) {
		size_t at = (size_t)map->entries[i].hash & (n_slots - 1);

		while (map->slots[at] != 0)
			at = (at + 1) & (n_slots - 1);
		map->slots[at] = (uint32_t)i + 1;
	}
}

void *
map_put(struct map *map, struct str key, void *data)
{
	uint64_t hash = hash_bytes(key.p, key.len);
	size_t at = map->n == 0 ? 0 : map->slots[map_slot(map, key, hash)];

	assert(key.p != NULL);
	if (at != 0) {
		struct map_entry *e = &map->entries[at - 1];
		void *old = e->data;

		e->data = data;
		e->key = key;
		return old;
	}
	if (map->n_slots == 0 || map->n_entries + 1 > map->n_slots * 3 / 4)
		map_rebuild(map);
	map->entries[map->n_entries] = (struct map_entry){ key, data, hash };
	map->slots[map_slot(map, key, hash)] = (uint32_t)++map->n_entries;
	map->n++;
	return NULL;
}

void *
map_delete(struct map *map, struct str key)
{
	struct map_entry *e = map_find(map, key);

	if (e == NULL)
		return NULL;
	e->key.p = NULL;
	map->n--;
	return e->data;
}

struct map_entry *
map_next(const struct map *map, size_t *i)
{
	while (*i < map->n_entries) {
		struct map_entry *e = &map->entries[(*i)++];

		if (e->key.p != NULL)
			return e;
	}
	return NULL;
}
