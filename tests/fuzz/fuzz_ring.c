/* What an application may write into its ring: no words may do harm, and what
 * is taken out is within its ranges. */
#include <stdlib.h>
#include <unistd.h>

#include "api/shm/shm.h"
#include "api/shm/internal.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void
must(bool holds)
{
	if (!holds)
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

struct rig {
	char dir[64];
	struct circuit_ring *ring;
	struct circuit_ring_map *map;
};

static struct rig rig = { .dir = "/tmp/regent-fuzz-XXXXXX" };

/* A ring whose file is gone is given up: it stays for as long as we run. */
static void
rig_remove(void)
{
	struct diag diag = { 0 };

	must(file_remove_tree(rig.dir, &diag) == OK);
}

/* Once: files are slow to make. */
static const struct rig *
rig_get(void)
{
	struct circuit_file file;
	char path[CIRCUIT_PATH_MAX];
	struct diag diag = { 0 };

	if (rig.ring != NULL)
		return &rig;
	must(mkdtemp(rig.dir) != NULL && atexit(rig_remove) == 0);
	must(circuit_ring_open(rig.dir, geteuid(), 2, &rig.ring, &diag) == OK);
	must(circuit_path(path, rig.dir, CIRCUIT_RING_FILE, geteuid()));
	must(circuit_file_open(path, geteuid(), 0600, sizeof(*rig.map), 0,
	    &file, &diag) == OK);
	rig.map = file.map;
	return &rig;
}

/* Words of 8 bytes, and where each goes: 2 bytes. */
int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	const struct rig *r = rig_get();
	uint64_t dropped;
	unsigned n = 0, taken, given;
	size_t i;

	circuit_ring_give(r->ring, 7, 1, 1);
	circuit_ring_give(r->ring, 7, 2, 3); /* as if for the first time */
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
	while (circuit_ring_recall(r->ring, 7, 2))
		must(given-- > taken);
	n = 0;
	must(circuit_ring_drain(r->ring, on_record, &n, &dropped));
	must(n == 0 && dropped == 0);
	return 0;
}
