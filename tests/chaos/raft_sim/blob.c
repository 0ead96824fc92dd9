/* Reference-counted byte strings, for entries and snapshots. */
#include <string.h>

#include "sim.h"

struct blob *
blob_new(const void *bytes, size_t len)
{
	struct blob *blob = mem_alloc(sizeof(*blob) + len);

	blob->refs = 1;
	blob->len = len;
	if (len != 0)
		memcpy(blob->bytes, bytes, len);
	return blob;
}

struct blob *
blob_retain(struct blob *blob)
{
	blob->refs++;
	return blob;
}

void
blob_release(struct blob *blob)
{
	if (blob != NULL && --blob->refs == 0)
		mem_free(blob);
}

uint64_t
blob_hash(const struct blob *blob)
{
	return sim_hash(blob->bytes, blob->len);
}

uint64_t
sim_hash(const void *bytes, size_t len)
{
	uint64_t hash = rng_mix(len);

	for (size_t i = 0; i < len; i += sizeof(uint64_t)) {
		uint64_t chunk = 0;

		memcpy(&chunk, (const char *)bytes + i, MIN(sizeof(chunk), len - i));
		hash = rng_mix(hash ^ chunk);
	}
	return hash;
}
