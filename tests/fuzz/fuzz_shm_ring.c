/* Fuzzes the shared-memory ring buffer, which an untrusted application can
 * overwrite. Every drained record must be in range. */
#include <stdlib.h>
#include <unistd.h>

#include "api/shm/shm.h"
#include "api/shm/internal.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void
must(bool condition)
{
	if (!condition)
		abort();
}

static void
on_record(void *owner, const struct circuit_record *record)
{
	unsigned *n = owner;

	must(record->slot < CIRCUIT_SLOTS_MAX);
	must(record->stamp <= 0xffff);
	must(record->latency >= -1 && record->latency < RING_LATENCIES);
	must(record->count >= 1 && record->count <= RING_COUNT_MAX);
	++*n;
}

struct fixture {
	char dir[64];
	struct circuit_ring *ring;
	struct circuit_ring_map *map;
};

static struct fixture fixture = { .dir = "/tmp/regent-fuzz-XXXXXX" };

/* Removes the directory at exit. It must exist until then, because a ring
 * without its file is abandoned. */
static void
fixture_remove(void)
{
	struct diag diag = { 0 };

	must(file_remove_tree(fixture.dir, &diag) == OK);
}

/* Returns the fixture, which is created only once because creating files is slow. */
static const struct fixture *
fixture_get(void)
{
	struct circuit_file file;
	char path[CIRCUIT_PATH_MAX];
	struct diag diag = { 0 };

	if (fixture.ring != NULL)
		return &fixture;
	must(mkdtemp(fixture.dir) != NULL && atexit(fixture_remove) == 0);
	must(circuit_ring_open(fixture.dir, geteuid(), 2, &fixture.ring, &diag) == OK);
	must(circuit_path(path, fixture.dir, CIRCUIT_RING_FILE, geteuid()));
	must(circuit_file_open(path, geteuid(), 0600, sizeof(*fixture.map), 0, &file, &diag) == OK);
	fixture.map = file.map;
	return &fixture;
}

/* The input is a sequence of writes, each a 2-byte position and an 8-byte word. */
int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	const struct fixture *r = fixture_get();
	uint64_t dropped;
	unsigned n = 0, taken, given;
	size_t i;

	circuit_ring_grant(r->ring, 7, 1, 1);
	circuit_ring_grant(r->ring, 7, 2, 3); /* Reset the permits left by the previous input. */
	for (i = 0; i + 10 <= size; i += 10) {
		uint16_t at;
		uint64_t word;

		memcpy(&at, data + i, 2);
		memcpy(&word, data + i + 2, 8);
		if (at >> 14 == 3)
			r->map->permits[at % CIRCUIT_SLOTS] = word;
		else if (at >> 14 == 2)
			r->map->lanes[at & 1].dropped = word;
		else
			r->map->lanes[at >> 14].words[at % RING_WORDS] = word;
	}
	must(circuit_ring_drain(r->ring, on_record, &n, &dropped));
	must(n <= 2 * RING_WORDS && dropped <= 2000000000);
	taken = circuit_ring_taken(r->ring, 7, 2, &given);
	must(taken <= given && given == 3);
	while (circuit_ring_revoke(r->ring, 7, 2))
		must(given-- > taken);
	n = 0;
	must(circuit_ring_drain(r->ring, on_record, &n, &dropped));
	must(n == 0 && dropped == 0);
	return 0;
}
