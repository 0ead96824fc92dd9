/* Deterministic sampling of calls for a partly open circuit. Calls with a
 * caller key are placed by its hash. Other calls follow a low-discrepancy
 * sequence (multiples of the golden ratio), which is evenly spread from its
 * first element and for any stride. */
#include "decision/breaker/sampling.h"

uint64_t
circuit_share(double percent)
{
	if (!(percent > 0))
		return 0;
	return percent >= 100 ? CIRCUIT_ALL : (uint64_t)(percent / 100 * (double)CIRCUIT_ALL);
}

/* SplitMix64 finalizer: every input bit affects every output bit. */
static uint64_t
mix64(uint64_t x)
{
	x = (x ^ x >> 30) * UINT64_C(0xbf58476d1ce4e5b9);
	x = (x ^ x >> 27) * UINT64_C(0x94d049bb133111eb);
	return x ^ x >> 31;
}

/* Hashes `text` with FNV-1a, starting from `hash`. */
static uint64_t
hash_text(uint64_t hash, struct str text)
{
	for (size_t i = 0; i < text.len; i++)
		hash = (hash ^ (unsigned char)text.p[i]) * UINT64_C(0x100000001b3);
	return mix64(hash);
}

uint64_t
circuit_seed(struct str circuit)
{
	return hash_text(UINT64_C(0xcbf29ce484222325), circuit);
}

uint64_t
circuit_sample_by_caller(uint64_t seed, struct str caller)
{
	return hash_text(seed, caller) >> 32;
}

uint64_t
circuit_sample_by_sequence(uint64_t n)
{
	return (n * UINT64_C(0x9e3779b97f4a7c15)) >> 32;
}
