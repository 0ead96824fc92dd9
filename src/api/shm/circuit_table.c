/* Agent side of the shared-memory circuit table: slot allocation and
 * double-buffered updates. The agent keeps a private copy and reads the mapping
 * only when it adopts the table of a previous agent. */
#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/file.h>
#include <unistd.h>

#include "api/shm/shm.h"
#include "api/shm/internal.h"
#include "regent/version.h"

enum {
	TIME_TOLERANCE_MS = 20, /* smaller time differences are not republished */
	TABLE_MODE = 0644,
	RESERVE_SLOTS = 64, /* slots preallocated at a time */
	GENERATIONS_KEPT = 8, /* past generations kept per slot */
};

/* The agent's private copy of a slot. */
struct entry {
	char *name; /* NULL = free */
	unsigned slot;
	struct circuit_slot_status status;
	struct circuit_entry published;
	char settings[CIRCUIT_SETTINGS_SIZE];
	uint64_t generations[GENERATIONS_KEPT]; /* generations, by stamp % BEFORE */
	unsigned n_generations;
	bool seen; /* put during the current update */
};

struct circuit_table {
	struct circuit_file file;
	struct circuit_table_map *map;
	unsigned guard; /* SIGBUS guard of `map` */
	char dir[CIRCUIT_PATH_MAX], socket[CIRCUIT_SOCKET_SIZE];
	int lock;
	unsigned lanes;
	struct entry *entries[CIRCUIT_SLOTS]; /* allocated below `n_slots` */
	unsigned n_slots; /* high-water mark */
	unsigned first_free; /* no slot below it is free */
	struct circuit_slot_status initial; /* of a slot before its first use */
	struct map by_name;
};

static_assert((int)CIRCUIT_SLOTS_MAX == (int)CIRCUIT_SLOTS, "slots");

/* Single slots */

static void
store_word(struct circuit_table *table, const struct entry *entry)
{
	atomic_store_explicit(&table->map->slots[entry->slot].word,
	    slot_status_pack(&entry->status), memory_order_release);
}

/* Assigns a slot to a circuit. The incarnation changes before the name does. */
static void
slot_assign(struct circuit_table *table, struct entry *entry, struct str name)
{
	struct circuit_slot *slot = &table->map->slots[entry->slot];
	char bytes[CIRCUIT_NAME_SIZE] = { 0 };

	memcpy(bytes, name.p, name.len);
	entry->name = mem_memdup0(name.p, name.len);
	entry->status.used = false;
	entry->status.incarnation = (entry->status.incarnation + 1) & 0xffff;
	if (entry->status.incarnation == 0)
		entry->status.incarnation = 1;
	entry->status.stamp++;
	entry->n_generations = 0;
	entry->status.version++;
	store_word(table, entry);
	words_store(slot->name, CIRCUIT_NAME_SIZE / 8, bytes);
	IGNORE_RESULT(map_put(&table->by_name, str_from(entry->name, name.len), entry));
}

static void
slot_release(struct circuit_table *table, struct entry *entry)
{
	IGNORE_RESULT(map_delete(&table->by_name, str_from_c(entry->name)));
	mem_free(entry->name);
	entry->name = NULL;
	table->first_free = MIN(table->first_free, entry->slot);
	entry->status.used = false;
	entry->status.version++;
	store_word(table, entry);
}

static void
slot_publish(struct circuit_table *table, struct entry *entry, const struct circuit_entry *e)
{
	struct circuit_slot *slot = &table->map->slots[entry->slot];
	const uint64_t numbers[CIRCUIT__NUMBERS] = {
		[CIRCUIT_GENERATION] = e->generation,
		[CIRCUIT_PERMITS] = e->permits,
		[CIRCUIT_UNTIL_NS] = (uint64_t)e->until_ns,
		[CIRCUIT_RETRY_NS] = (uint64_t)e->retry_ns,
		[CIRCUIT_SHARE] = e->share,
		[CIRCUIT_LIMIT] = e->limit,
		[CIRCUIT_AUDIENCE] = e->audience,
		[CIRCUIT_TRIP_FAILURES] = e->trip_failures,
		[CIRCUIT_TRIP_WAIT_MS] = e->trip_wait_ms,
		[CIRCUIT_TRIP_MAX_WAIT_MS] = e->trip_max_wait_ms,
		[CIRCUIT_SEED] = circuit_seed(str_from_c(entry->name)),
	};
	struct circuit_copy *copy;

	if (!entry->status.used || entry->published.generation != e->generation) {
		entry->status.stamp++;
		entry->generations[entry->status.stamp % GENERATIONS_KEPT] = e->generation;
		entry->n_generations = MIN(entry->n_generations + 1, (unsigned)GENERATIONS_KEPT);
	}
	entry->published = *e;
	memset(entry->settings, 0, sizeof(entry->settings));
	if (e->settings.len != 0 && e->settings.len < CIRCUIT_SETTINGS_SIZE)
		memcpy(entry->settings, e->settings.p, e->settings.len);
	entry->published.settings = str_from_c(entry->settings);
	entry->status.used = true;
	entry->status.qualified = e->qualified;
	entry->status.observe = e->observe;
	entry->status.state = e->state;
	entry->status.mode = e->mode;
	entry->status.copy ^= 1;
	entry->status.version++;
	copy = &slot->copies[entry->status.copy];
	words_store(copy->numbers, CIRCUIT__NUMBERS, numbers);
	words_store(copy->settings, CIRCUIT_SETTINGS_SIZE / 8, entry->settings);
	store_word(table, entry);
}

static bool
is_near(int64_t a, int64_t b)
{
	int64_t tolerance = TIME_TOLERANCE_MS * NS_PER_MS;

	return a == b || (a != 0 && b != 0 && (a < b ? b - a : a - b) < tolerance);
}

static bool
is_published(const struct entry *entry, const struct circuit_entry *e)
{
	const struct circuit_entry *published = &entry->published;
	struct str settings = e->settings.len < CIRCUIT_SETTINGS_SIZE ? e->settings : STR("");

	return entry->status.used && published->state == e->state && published->mode == e->mode &&
	    published->observe == e->observe && published->generation == e->generation &&
	    published->limit == e->limit && published->permits == e->permits &&
	    published->audience == e->audience && published->trip_failures == e->trip_failures &&
	    published->trip_wait_ms == e->trip_wait_ms &&
	    published->trip_max_wait_ms == e->trip_max_wait_ms && published->share == e->share &&
	    is_near(published->until_ns, e->until_ns) &&
	    is_near(published->retry_ns, e->retry_ns) && str_eq(published->settings, settings);
}

/* Table updates */

/* Returns the size in bytes of a table with `n_slots` slots. */
static size_t
table_bytes(unsigned n_slots)
{
	return offsetof(struct circuit_table_map, slots) + n_slots * sizeof(struct circuit_slot);
}

static struct entry *
append_entry(struct circuit_table *table)
{
	struct entry *entry = mem_zalloc(sizeof(*entry));

	entry->slot = table->n_slots++;
	entry->status = table->initial;
	return table->entries[entry->slot] = entry;
}

/* Returns a free slot, preferring previously used ones to keep the table short.
 * Returns NULL if the table or the file system is full. */
static struct entry *
find_free_entry(struct circuit_table *table)
{
	for (; table->first_free < table->n_slots; table->first_free++)
		if (table->entries[table->first_free]->name == NULL)
			return table->entries[table->first_free];
	if (table->n_slots == CIRCUIT_SLOTS)
		return NULL;
	if (table->n_slots % RESERVE_SLOTS == 0 &&
	    circuit_file_reserve(&table->file, table_bytes(table->n_slots + RESERVE_SLOTS), NULL) !=
		OK)
		return NULL;
	return append_entry(table);
}

void
circuit_table_begin(struct circuit_table *table)
{
	unsigned i;

	for (i = 0; i < table->n_slots; i++)
		table->entries[i]->seen = false;
}

bool
circuit_table_put(struct circuit_table *table, struct str name, const struct circuit_entry *e)
{
	struct entry *entry = map_get(&table->by_name, name);

	/* A new incarnation makes applications look the name up again. */
	if (entry != NULL && entry->status.qualified != e->qualified) {
		slot_release(table, entry);
		entry = NULL;
	}
	if (entry == NULL) {
		if (name.len == 0 || name.len >= CIRCUIT_NAME_SIZE ||
		    memchr(name.p, '\0', name.len) != NULL)
			return false;
		entry = find_free_entry(table);
		if (entry == NULL)
			return false;
		slot_assign(table, entry, name);
	}
	entry->seen = true;
	if (!is_published(entry, e))
		slot_publish(table, entry, e);
	atomic_store_explicit(&table->map->head.n_slots, table->n_slots, memory_order_release);
	return true;
}

void
circuit_table_end(struct circuit_table *table)
{
	unsigned i;

	for (i = 0; i < table->n_slots; i++) {
		struct entry *entry = table->entries[i];

		if (entry->name != NULL && !entry->seen)
			slot_release(table, entry);
	}
}

static void
get_slot_info(const struct entry *entry, struct circuit_slot_info *ret)
{
	*ret = (struct circuit_slot_info){ .name = str_from_c(entry->name),
		.slot = entry->slot,
		.stamp = entry->status.stamp & (CIRCUIT_STAMPS - 1),
		.generation = entry->published.generation };
}

bool
circuit_table_at(const struct circuit_table *table, unsigned slot, struct circuit_slot_info *ret)
{
	if (slot >= table->n_slots || !table->entries[slot]->status.used)
		return false;
	get_slot_info(table->entries[slot], ret);
	return true;
}

bool
circuit_table_generation_at(const struct circuit_table *table, unsigned slot, unsigned stamp,
    uint64_t *ret_generation)
{
	const struct entry *entry = slot < table->n_slots ? table->entries[slot] : NULL;

	if (entry == NULL ||
	    ((entry->status.stamp - stamp) & (CIRCUIT_STAMPS - 1)) >= entry->n_generations)
		return false;
	*ret_generation = entry->generations[stamp % GENERATIONS_KEPT];
	return true;
}

bool
circuit_table_find(const struct circuit_table *table, struct str name,
    struct circuit_slot_info *ret)
{
	const struct entry *entry = map_get(&table->by_name, name);

	if (entry == NULL || !entry->status.used)
		return false;
	get_slot_info(entry, ret);
	return true;
}

void
circuit_table_heartbeat(struct circuit_table *table, int64_t mono_ns)
{
	atomic_store_explicit(&table->map->head.alive_ns,
	    (uint64_t)(mono_ns + CIRCUIT_LEASE_MS * NS_PER_MS), memory_order_release);
}

unsigned
circuit_table_lanes(const struct circuit_table *table)
{
	return table->lanes;
}

/* Table file */

/* Adopts an existing table. Each slot gets a new stamp at its next update,
 * which invalidates earlier permits. */
static void
adopt(struct circuit_table *table)
{
	uint64_t n = atomic_load(&table->map->head.n_slots);
	unsigned i;

	for (i = 0; i < MIN(n, (uint64_t)CIRCUIT_SLOTS); i++) {
		struct entry *entry = append_entry(table);
		struct circuit_slot *slot = &table->map->slots[i];
		char name[CIRCUIT_NAME_SIZE];

		entry->status = slot_status_unpack(atomic_load(&slot->word));
		words_load(slot->name, CIRCUIT_NAME_SIZE / 8, name);
		name[CIRCUIT_NAME_SIZE - 1] = '\0';
		if (!entry->status.used || name[0] == '\0' ||
		    map_has(&table->by_name, str_from_c(name))) {
			entry->status.used = false;
			store_word(table, entry);
			continue;
		}
		entry->name = mem_strdup(name);
		IGNORE_RESULT(map_put(&table->by_name, str_from_c(entry->name), entry));
		entry->published.generation = UINT64_MAX; /* differs from every real generation */
	}
}

/* Returns true if the header has this program's magic number and format version. */
static bool
is_compatible(const struct circuit_table_header *head)
{
	return head->magic == CIRCUIT_TABLE_MAGIC && head->version == REGENT_FORMAT_CIRCUIT;
}

static void
header_init(struct circuit_table *table)
{
	const char *socket = table->socket;
	struct circuit_table_header *head = &table->map->head;
	uint64_t first = rng_os_u64();

	/* An application that reads the path concurrently fails one request at
	 * worst. */
	if (strncmp(head->socket, socket, sizeof(head->socket)) != 0)
		IGNORE_RESULT(snprintf(head->socket, sizeof(head->socket), "%s", socket));
	atomic_store(&head->lanes, table->lanes);
	if (!table->file.fresh)
		return;
	/* Start from random values, because applications may have cached slots
	 * of a previous file. */
	table->initial.incarnation = (unsigned)(first & 0xffff);
	table->initial.stamp = (unsigned)(first >> 16) & 0xffff;
	head->version = REGENT_FORMAT_CIRCUIT;
	head->magic = CIRCUIT_TABLE_MAGIC;
}

static enum err
acquire_lock(struct circuit_table *table, struct diag *diag)
{
	const char *dir = table->dir;
	char path[CIRCUIT_PATH_MAX];

	if (!circuit_path(path, dir, "lock", 0))
		return err_set(diag, ERR_LIMIT, "%s: path is too long", dir);
	table->lock = open(path, O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600);
	if (table->lock < 0)
		return err_errno(diag, path);
	if (flock(table->lock, LOCK_EX | LOCK_NB) == 0)
		return OK;
	if (errno == EWOULDBLOCK)
		return err_set(diag, ERR_BUSY, "%s: in use by another agent", dir);
	return err_errno(diag, path);
}

/* Maps the table file. A file with another format version is unlinked and
 * replaced; applications that mapped it keep it. */
static enum err
open_file(const char *dir, struct circuit_file *ret, struct diag *diag)
{
	char path[CIRCUIT_PATH_MAX];
	struct circuit_file file;
	unsigned tries;
	enum err e = OK;

	if (!circuit_path(path, dir, CIRCUIT_TABLE_FILE, 0))
		return err_set(diag, ERR_LIMIT, "%s: path is too long", dir);
	for (tries = 0; tries < 2; tries++) {
		e = circuit_file_open(path, geteuid(), TABLE_MODE, sizeof(struct circuit_table_map),
		    table_bytes(0), &file, diag);
		if (e != OK)
			return e;
		if (file.fresh || is_compatible(file.map)) {
			*ret = file;
			return OK;
		}
		circuit_file_close(&file);
		if (unlink(path) != 0)
			return err_errno(diag, path);
	}
	return err_set(diag, ERR_BUSY, "%s: another process keeps recreating the file", path);
}

static void
entries_free(struct circuit_table *table)
{
	unsigned i;

	for (i = 0; i < table->n_slots; i++) {
		mem_free(table->entries[i]->name);
		mem_free(table->entries[i]);
	}
	table->n_slots = table->first_free = 0;
	map_fini(&table->by_name);
}

/* Maps the table file and replaces the current mapping with it. */
static enum err
table_remap(struct circuit_table *table, struct diag *diag)
{
	struct circuit_file file = { .fd = -1 };
	unsigned guard;
	enum err e = open_file(table->dir, &file, diag);

	if (e == OK)
		e = sigbus_guard_open(file.map, file.size, &guard, diag);
	if (e != OK) {
		circuit_file_close(&file);
		return e;
	}
	if (table->map != NULL)
		sigbus_guard_close(table->guard);
	circuit_file_close(&table->file);
	entries_free(table);
	table->file = file;
	table->map = file.map;
	table->guard = guard;
	if (!file.fresh)
		adopt(table);
	header_init(table);
	return OK;
}

bool
circuit_table_repair(struct circuit_table *table, struct diag *diag)
{
	return (sigbus_guard_triggered(table->guard) || !circuit_file_is_intact(&table->file)) &&
	    circuit_dir_create(table->dir, diag) == OK && table_remap(table, diag) == OK;
}

enum err
circuit_table_open(const char *dir, const char *socket, struct circuit_table **ret,
    struct diag *diag)
{
	struct circuit_table *table = mem_zalloc(sizeof(*table));
	long processors = sysconf(_SC_NPROCESSORS_CONF);
	enum err e;

	table->lock = table->file.fd = -1;
	table->lanes = (unsigned)MIN(MAX(processors, 1), (long)CIRCUIT_LANES_MAX);
	if (strlen(socket) >= CIRCUIT_SOCKET_SIZE)
		e = err_set(diag, ERR_LIMIT, "%s: path is too long", socket);
	else
		e = circuit_dir_create(dir, diag);
	if (e == OK) { /* both lengths were checked */
		memcpy(table->dir, dir, strlen(dir) + 1);
		memcpy(table->socket, socket, strlen(socket) + 1);
		e = acquire_lock(table, diag);
	}
	if (e == OK)
		e = table_remap(table, diag);
	if (e != OK) {
		circuit_table_close(table);
		return e;
	}
	*ret = table;
	return OK;
}

void
circuit_table_close(struct circuit_table *table)
{
	if (table == NULL)
		return;
	if (table->map != NULL)
		sigbus_guard_close(table->guard);
	entries_free(table);
	circuit_file_close(&table->file);
	if (table->lock >= 0)
		IGNORE_RESULT(close(table->lock));
	mem_free(table);
}
