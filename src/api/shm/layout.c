/* Shared-memory helpers for both the agent and applications: latency buckets
 * and atomic word copies. */
#include "api/shm/layout.h"

#include <assert.h>
#include <string.h>

/* The layout is an ABI between processes. */
static_assert(sizeof(struct circuit_table_header) == 256, "head");
static_assert(offsetof(struct circuit_table_header, n_slots) == 192, "n_slots starts a cache line");
static_assert(sizeof(struct circuit_slot) % 64 == 0, "slots are cache-line aligned");
static_assert(sizeof(struct circuit_lane) % 64 == 0, "lanes are cache-line aligned");
static_assert(sizeof(circuit_word) == 8 && ATOMIC_LLONG_LOCK_FREE == 2,
    "atomic words must be lock-free to work across processes");
static_assert(CIRCUIT_SLOT_BITS + 7 + 2 == TICKET_BITS && RING_WORDS == 1 << 12 &&
	CIRCUIT_STAMPS == 1 << 7 && CIRCUIT_TICKS == 1 << TICK_BITS &&
	RING__KINDS <= 1 << KIND_BITS && RING_LATENCIES < 1 << 10 &&
	10 + KIND_BITS + TICK_BITS + TICKET_BITS + RING_COUNT_BITS == 64,
    "bits");

/* octave[i] is 2^63 * 2^(i/32). */
/* clang-format off */
static const uint64_t octave[32] = {
	UINT64_C(0x8000000000000000), UINT64_C(0x82cd8698ac2ba1d7),
	UINT64_C(0x85aac367cc487b14), UINT64_C(0x88980e8092da8527),
	UINT64_C(0x8b95c1e3ea8bd6e6), UINT64_C(0x8ea4398b45cd53c0),
	UINT64_C(0x91c3d373ab11c336), UINT64_C(0x94f4efa8fef70961),
	UINT64_C(0x9837f0518db8a96f), UINT64_C(0x9b8d39b9d54e5538),
	UINT64_C(0x9ef5326091a111ad), UINT64_C(0xa27043030c496818),
	UINT64_C(0xa5fed6a9b15138ea), UINT64_C(0xa9a15ab4ea7c0ef8),
	UINT64_C(0xad583eea42a14ac6), UINT64_C(0xb123f581d2ac258f),
	UINT64_C(0xb504f333f9de6484), UINT64_C(0xb8fbaf4762fb9ee9),
	UINT64_C(0xbd08a39f580c36be), UINT64_C(0xc12c4cca66709456),
	UINT64_C(0xc5672a115506dadd), UINT64_C(0xc9b9bd866e2f27a2),
	UINT64_C(0xce248c151f8480e3), UINT64_C(0xd2a81d91f12ae45a),
	UINT64_C(0xd744fccad69d6af4), UINT64_C(0xdbfbb797daf23755),
	UINT64_C(0xe0ccdeec2a94e111), UINT64_C(0xe5b906e77c8348a8),
	UINT64_C(0xeac0c6e7dd24392e), UINT64_C(0xefe4b99bdcdaf5cb),
	UINT64_C(0xf5257d152486cc2c), UINT64_C(0xfa83b2db722a033a),
};
/* clang-format on */
/* Entry i is the number of octave[] values below 2^63 * (1 + i/32). */
static const unsigned char octave_start[32] = { 0, 2, 3, 5, 6, 7, 8, 10, 11, 12, 13, 14, 15, 16, 17,
	18, 19, 20, 21, 22, 23, 24, 25, 26, 26, 27, 28, 29, 30, 30, 31, 32 };

unsigned
latency_bucket(uint64_t ns)
{
	const uint64_t max_ns = UINT64_C(1) << 42; /* past the last bucket */
	/* Microseconds in fixed point with 20 fractional bits. */
	uint64_t us = ((ns < max_ns ? ns : max_ns) << 20) / 1000, m;
	unsigned shift, i, bucket;

	if (us <= UINT64_C(1) << 20)
		return 0;
	shift = (unsigned)__builtin_clzll(us);
	m = us << shift;
	i = octave_start[(m >> 58) & 31];
	while (i < 32 && octave[i] < m)
		i++;
	bucket = (63 - shift - 20) * 32 + i - 1;
	return bucket < RING_LATENCIES ? bucket : RING_LATENCIES - 1;
}

void
words_store(circuit_word *words, size_t n, const void *bytes)
{
	uint64_t word;
	size_t i;

	for (i = 0; i < n; i++) {
		memcpy(&word, (const char *)bytes + 8 * i, 8);
		atomic_store_explicit(&words[i], word, memory_order_release);
	}
}

void
words_load(const circuit_word *words, size_t n, void *bytes)
{
	uint64_t word;
	size_t i;

	for (i = 0; i < n; i++) {
		word = atomic_load_explicit(&words[i], memory_order_acquire);
		memcpy((char *)bytes + 8 * i, &word, 8);
	}
}
