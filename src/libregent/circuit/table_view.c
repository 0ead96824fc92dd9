/* The files of an agent as an application sees them: which ones are there, and
 * where in the table a circuit stands. */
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

/* -- mapping -------------------------------------------------------------- */

/* Zeros, at any address or over what is there. */
static void *
map_zeros(void *at, size_t size)
{
	return mmap(at, size, PROT_READ | PROT_WRITE, MAP_PRIVATE |
	    MAP_ANONYMOUS | MAP_NORESERVE | (at == NULL ? 0 : MAP_FIXED), -1,
	    0);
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
	IGNORE_RESULT(munmap((void *)(uintptr_t)circuit->table,
	    sizeof(*circuit->table)));
	IGNORE_RESULT(munmap(circuit->ring, sizeof(*circuit->ring)));
}

static bool
is_mapped(const struct client_file *file, const struct stat *st)
{
	return file->dev == st->st_dev && file->ino == st->st_ino;
}

/* Maps the first bytes of a file over what is there. */
static bool
map_over(void *at, size_t size, int fd, int prot, const struct stat *st,
    struct client_file *file)
{
	if (mmap(at, size, prot, MAP_SHARED | MAP_FIXED, fd, 0) == MAP_FAILED)
		return false;
	*file = (struct client_file){ st->st_dev, st->st_ino };
	return true;
}

/* -- table and ring ------------------------------------------------------- */

/* Is it a table that this library can read? */
static bool
is_table(int fd, const struct stat *st)
{
	struct { /* the constant beginning of a circuit_head */
		uint64_t magic;
		uint32_t version, lanes;
	} head;

	return S_ISREG(st->st_mode) &&
	    st->st_size == (off_t)sizeof(struct circuit_table_map) &&
	    pread(fd, &head, sizeof(head), 0) == (ssize_t)sizeof(head) &&
	    head.magic == CIRCUIT_TABLE_MAGIC &&
	    head.version == REGENT_FORMAT_CIRCUIT;
}

/* A table that went away stays: what it says lapses by itself. */
static void
find_table(struct regent_circuit *circuit)
{
	char path[CIRCUIT_PATH_MAX];
	struct stat st;
	int fd;

	IGNORE_RESULT(snprintf(path, sizeof(path), "%s/" CIRCUIT_TABLE_FILE,
	    circuit->dir));
	if (stat(path, &st) != 0 || is_mapped(&circuit->table_file, &st))
		return;
	fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
	if (fd < 0)
		return;
	if (fstat(fd, &st) == 0 && is_table(fd, &st))
		IGNORE_RESULT(map_over((void *)(uintptr_t)circuit->table,
		    sizeof(*circuit->table), fd, PROT_READ, &st,
		    &circuit->table_file));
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

	IGNORE_RESULT(snprintf(path, sizeof(path), "%s/" CIRCUIT_RING_FILE,
	    circuit->dir, (unsigned)geteuid()));
	if (stat(path, &st) != 0 || is_mapped(&circuit->ring_file, &st))
		return circuit->ring_file.ino != 0;
	fd = open(path, O_RDWR | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK);
	if (fd >= 0 && fstat(fd, &st) == 0 && is_ring(&st))
		mapped = map_over(circuit->ring, sizeof(*circuit->ring), fd,
		    PROT_READ | PROT_WRITE, &st, &circuit->ring_file);
	if (fd >= 0)
		IGNORE_RESULT(close(fd));
	return mapped || circuit->ring_file.ino != 0;
}

/* Of what format a ring is, and how many lanes it has, the table says. */
static void
find_ring(struct regent_circuit *circuit)
{
	unsigned lanes = 0;

	if (circuit->table_file.ino != 0 && map_ring(circuit))
		lanes = atomic_load(&circuit->table->head.lanes);
	atomic_store(&circuit->lanes, MIN(lanes, CIRCUIT_LANES_MAX));
}

/* -- the place of a name -------------------------------------------------- */

/* The whole name: 2; its end, behind a '/': 1. */
static int
name_matches(const char *key, const char *name)
{
	size_t key_len = strlen(key), len = strlen(name);

	if (key_len == len)
		return memcmp(key, name, len) == 0 ? 2 : 0;
	return key_len > len && key[key_len - len - 1] == '/' &&
	    memcmp(key + key_len - len, name, len) == 0;
}

/* What stands in a slot, and whose it is: 0 where nothing is. */
static unsigned
slot_name(const struct circuit_slot *slot, char name[CIRCUIT_NAME_SIZE])
{
	struct circuit_mark before = mark_unpack(atomic_load(&slot->word));
	struct circuit_mark after;

	words_load(slot->name, CIRCUIT_NAME_SIZE / 8, name);
	name[CIRCUIT_NAME_SIZE - 1] = '\0';
	after = mark_unpack(atomic_load(&slot->word));
	return before.used && after.used &&
	    before.incarnation == after.incarnation ? before.incarnation : 0;
}

/* Does it still stand where it was found? */
static bool
is_in_place(const struct regent_circuit *circuit)
{
	uint64_t where = atomic_load(&circuit->where);
	struct circuit_mark mark =
	    mark_unpack(atomic_load(&circuit->table->slots[where >> 16].word));

	return where != 0 && mark.used && mark.incarnation == (where & 0xffff);
}

static void
find_name(struct regent_circuit *circuit)
{
	uint64_t n = atomic_load(&circuit->table->head.n_slots);
	char name[CIRCUIT_NAME_SIZE];
	uint64_t i, found = 0;
	bool twice = false;

	if (is_in_place(circuit))
		return;
	for (i = 0; i < MIN(n, (uint64_t)CIRCUIT_SLOTS); i++) {
		unsigned incarnation = slot_name(&circuit->table->slots[i],
		    name);
		int match = incarnation == 0 ? 0 :
		    name_matches(name, circuit->name);

		if (match == 0)
			continue;
		twice = found != 0 && match == 1;
		found = i << 16 | incarnation;
		if (match == 2 || twice)
			break;
	}
	atomic_store(&circuit->where, twice ? 0 : found);
	if (found == 0 && strchr(circuit->name, '@') != NULL)
		client_announce(circuit);
}

/* -- once a second -------------------------------------------------------- */

void
client_renew(struct regent_circuit *circuit, int64_t now_ns)
{
	pid_t self, renewer = atomic_load(&circuit->renewer);
	int saved = errno, cancel;

	if (now_ns <
	    atomic_load_explicit(&circuit->renew_ns, memory_order_relaxed))
		return;
	/* A process that was forked while another thread looked has that
	 * thread's mark, and not the thread. */
	self = getpid();
	if (renewer == self ||
	    !atomic_compare_exchange_strong(&circuit->renewer, &renewer, self))
		return;
	IGNORE_RESULT(pthread_setcancelstate(PTHREAD_CANCEL_DISABLE, &cancel));
	find_table(circuit);
	find_ring(circuit);
	find_name(circuit);
	atomic_store(&circuit->renew_ns, now_ns + CLIENT_RENEW_MS * NS_PER_MS);
	atomic_store(&circuit->renewer, 0);
	IGNORE_RESULT(pthread_setcancelstate(cancel, NULL));
	errno = saved;
}
