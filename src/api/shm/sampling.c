/* A share of the calls: places by the caller's key, or in the order of a sequence
 * that fills its range evenly from the first number on (multiples of the golden
 * ratio). Its neighbours are never both at the same end, whatever the step. */
#include "api/shm/shm.h"

uint64_t
circuit_share(double percent)
{
	if (!(percent > 0))
		return 0;
	return percent >= 100 ? CIRCUIT_ALL :
	    (uint64_t)(percent / 100 * (double)CIRCUIT_ALL);
}

/* Each bit of the word in each bit of the result. */
static uint64_t
mixed(uint64_t x)
{
	x = (x ^ x >> 30) * UINT64_C(0xbf58476d1ce4e5b9);
	x = (x ^ x >> 27) * UINT64_C(0x94d049bb133111eb);
	return x ^ x >> 31;
}

static uint64_t
hashed(uint64_t hash, struct str text)
{
	for (size_t i = 0; i < text.len; i++)
		hash = (hash ^ (unsigned char)text.p[i]) *
		    UINT64_C(0x100000001b3);
	return mixed(hash);
}

uint64_t
circuit_seed(struct str circuit)
{
	return hashed(UINT64_C(0xcbf29ce484222325), circuit);
}

uint64_t
circuit_place_of(uint64_t seed, struct str caller)
{
	return hashed(seed, caller) >> 32;
}

uint64_t
circuit_place_at(uint64_t n)
{
	return (n * UINT64_C(0x9e3779b97f4a7c15)) >> 32;
}
