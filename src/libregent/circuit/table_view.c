/* Maps the agent's shared-memory table and ring into the application, and finds
 * a circuit's slot. */
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/base.h"
#include "libregent/circuit/client.h"
#include "regent/version.h"

/* -- Mapping -- */

/* Maps zero pages at `at`, or anywhere if it is NULL. */
static void *
map_zeros(void *at, size_t size)
{
	return mmap(at, size, PROT_READ | PROT_WRITE,
	    MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE | (at == NULL ? 0 : MAP_FIXED), -1, 0);
}

int
client_map(struct regent_circuit *circuit)
{
	void *table = map_zeros(NULL, sizeof(*circuit->table));
	void *ring = map_zeros(NULL, sizeof(*circuit->ring));

	if (table != MAP_FAILED && ring != MAP_FAILED) {
		circuit->table = table;
		circuit->ring = ring;
		return 0;
	}
	if (table != MAP_FAILED)
		IGNORE_RESULT(munmap(table, sizeof(*circuit->table)));
	if (ring != MAP_FAILED)
		IGNORE_RESULT(munmap(ring, sizeof(*circuit->ring)));
	return ENOMEM;
}

void
client_unmap(struct regent_circuit *circuit)
{
	IGNORE_RESULT(munmap((void *)(uintptr_t)circuit->table, sizeof(*circuit->table)));
	IGNORE_RESULT(munmap(circuit->ring, sizeof(*circuit->ring)));
}

static bool
is_mapped(const struct client_file *file, const struct stat *st)
{
	return file->dev == st->st_dev && file->ino == st->st_ino;
}

/* Maps the start of a file over the existing mapping. */
static bool
map_over(void *at, size_t size, int fd, int prot, const struct stat *st, struct client_file *file)
{
	if (mmap(at, size, prot, MAP_SHARED | MAP_FIXED, fd, 0) == MAP_FAILED)
		return false;
	*file = (struct client_file){ st->st_dev, st->st_ino };
	return true;
}

/* -- Table and ring -- */

/* Returns true if the file is a table in a supported format. */
static bool
is_table(int fd, const struct stat *st)
{
	struct { /* The version-independent prefix of circuit_table_header. */
		uint64_t magic;
		uint32_t version, lanes;
	} head;

	return S_ISREG(st->st_mode) && st->st_size == (off_t)sizeof(struct circuit_table_map) &&
	    pread(fd, &head, sizeof(head), 0) == (ssize_t)sizeof(head) &&
	    head.magic == CIRCUIT_TABLE_MAGIC && head.version == REGENT_FORMAT_CIRCUIT;
}

/* Drops the mapping of a table whose file is gone, once no agent maintains it. Its overrides
 * would otherwise never end. */
static void
forget_table(struct regent_circuit *circuit)
{
	if (circuit->table_file.ino != 0 && !client_agent_is_alive(circuit, client_now_ns()) &&
	    map_zeros((void *)(uintptr_t)circuit->table, sizeof(*circuit->table)) != MAP_FAILED)
		circuit->table_file = (struct client_file){ 0 };
}

/* Maps the table if the file changed. A running agent recreates a deleted
 * table. Without one, deleting it is how an operator lifts an override. A table in
 * another format counts as none. */
static void
find_table(struct regent_circuit *circuit)
{
	char path[CIRCUIT_PATH_MAX];
	struct stat st;
	int fd;

	IGNORE_RESULT(snprintf(path, sizeof(path), "%s/" CIRCUIT_TABLE_FILE, circuit->dir));
	if (stat(path, &st) != 0) {
		if (errno == ENOENT)
			forget_table(circuit);
		return;
	}
	if (is_mapped(&circuit->table_file, &st))
		return;
	fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
	if (fd < 0)
		return;
	if (fstat(fd, &st) == 0 && is_table(fd, &st))
		IGNORE_RESULT(map_over((void *)(uintptr_t)circuit->table, sizeof(*circuit->table),
		    fd, PROT_READ, &st, &circuit->table_file));
	else
		forget_table(circuit);
	IGNORE_RESULT(close(fd));
}

static bool
is_ring(const struct stat *st)
{
	return S_ISREG(st->st_mode) && st->st_uid == geteuid() &&
	    st->st_size == (off_t)sizeof(struct circuit_ring_map);
}

static bool
map_ring(struct regent_circuit *circuit)
{
	char path[CIRCUIT_PATH_MAX];
	bool mapped = false;
	struct stat st;
	int fd;

	IGNORE_RESULT(snprintf(path, sizeof(path), "%s/" CIRCUIT_RING_FILE, circuit->dir,
	    (unsigned)geteuid()));
	if (stat(path, &st) != 0 || is_mapped(&circuit->ring_file, &st))
		return circuit->ring_file.ino != 0;
	fd = open(path, O_RDWR | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK);
	if (fd >= 0 && fstat(fd, &st) == 0 && is_ring(&st))
		mapped = map_over(circuit->ring, sizeof(*circuit->ring), fd, PROT_READ | PROT_WRITE,
		    &st, &circuit->ring_file);
	if (fd >= 0)
		IGNORE_RESULT(close(fd));
	return mapped || circuit->ring_file.ino != 0;
}

/* Maps the ring. The table determines its format and number of lanes. */
static void
find_ring(struct regent_circuit *circuit)
{
	unsigned lanes = 0;

	if (circuit->table_file.ino != 0 && map_ring(circuit))
		lanes = atomic_load(&circuit->table->head.lanes);
	atomic_store(&circuit->lanes, MIN(lanes, CIRCUIT_LANES_MAX));
}

/* -- Name lookup -- */

/* Returns 2 for an exact match, 1 for a suffix after a '/', and otherwise 0. */
static int
name_matches(const char *key, const char *name)
{
	size_t key_len = strlen(key), len = strlen(name);

	if (key_len == len)
		return memcmp(key, name, len) == 0 ? 2 : 0;
	return key_len > len && key[key_len - len - 1] == '/' &&
	    memcmp(key + key_len - len, name, len) == 0;
}

/* Copies a slot's name and returns its incarnation, or 0 if it is unused or
 * changed meanwhile. */
static unsigned
slot_name(const struct circuit_slot *slot, char name[CIRCUIT_NAME_SIZE])
{
	struct circuit_slot_status before = slot_status_unpack(atomic_load(&slot->word));
	struct circuit_slot_status after;

	words_load(slot->name, CIRCUIT_NAME_SIZE / 8, name);
	name[CIRCUIT_NAME_SIZE - 1] = '\0';
	after = slot_status_unpack(atomic_load(&slot->word));
	return before.used && after.used && before.incarnation == after.incarnation ?
	    before.incarnation :
	    0;
}

/* Returns true if the cached slot still holds the circuit. */
static bool
location_is_valid(const struct regent_circuit *circuit)
{
	uint64_t location = atomic_load(&circuit->location);
	struct circuit_slot_status mark =
	    slot_status_unpack(atomic_load(&circuit->table->slots[location >> 16].word));

	return location != 0 && mark.used && mark.incarnation == (location & 0xffff);
}

static void
find_name(struct regent_circuit *circuit)
{
	uint64_t n = atomic_load(&circuit->table->head.n_slots);
	char name[CIRCUIT_NAME_SIZE];
	uint64_t i, found = 0;
	bool ambiguous = false;
	/* NAME and KIND/NAME have at most one slash. */
	bool is_short = strchr(circuit->name, '/') == strrchr(circuit->name, '/');

	if (location_is_valid(circuit))
		return;
	for (i = 0; i < MIN(n, (uint64_t)CIRCUIT_SLOTS); i++) {
		unsigned incarnation = slot_name(&circuit->table->slots[i], name);
		int match = incarnation == 0 ? 0 : name_matches(name, circuit->name);

		if (match == 0 ||
		    (is_short &&
			slot_status_unpack(atomic_load(&circuit->table->slots[i].word)).qualified))
			continue;
		ambiguous = found != 0 && match == 1;
		found = i << 16 | incarnation;
		if (match == 2 || ambiguous)
			break;
	}
	atomic_store(&circuit->location, ambiguous ? 0 : found);
	if (found == 0 && strchr(circuit->name, '@') != NULL)
		client_announce(circuit);
}

/* -- Periodic refresh -- */

void
client_refresh(struct regent_circuit *circuit, int64_t now_ns)
{
	pid_t self, refresher = atomic_load(&circuit->refresher);
	int saved = errno, cancel;

	if (now_ns < atomic_load_explicit(&circuit->refresh_ns, memory_order_relaxed))
		return;
	/* The lock holds a PID, because a forked child can inherit it without
	 * the thread that held it. */
	self = getpid();
	if (refresher == self ||
	    !atomic_compare_exchange_strong(&circuit->refresher, &refresher, self))
		return;
	IGNORE_RESULT(pthread_setcancelstate(PTHREAD_CANCEL_DISABLE, &cancel));
	find_table(circuit);
	find_ring(circuit);
	find_name(circuit);
	atomic_store(&circuit->refresh_ns, now_ns + CLIENT_REFRESH_MS * NS_PER_MS);
	atomic_store(&circuit->refresher, 0);
	IGNORE_RESULT(pthread_setcancelstate(cancel, NULL));
	errno = saved;
}
