/* Keys that start with a region, such as the key REGION/ID of an agent. An agent ID
 * alone is unique only within its region. */
#pragma once

#include <string.h>

#include "base/base.h"

enum { AGENT_KEY_BYTES = 640 }; /* The parts of a longer key are truncated. */

/* Returns the part of `key` before its first slash, which is empty if it has none. */
static inline struct str
region_key_region(struct str key)
{
	ptrdiff_t slash = str_find(key, STR("/"), 0);

	return slash < 0 ? STR("") : str_from(key.p, (size_t)slash);
}

/* Returns the part of `key` after its first slash, or all of it if it has none. */
static inline struct str
region_key_name(struct str key)
{
	size_t skip = (size_t)(str_find(key, STR("/"), 0) + 1);

	return skip == 0 ? key : str_from(key.p + skip, key.len - skip);
}

/* Returns the namespace of REGION/NAMESPACE/..., which is empty if `key` has fewer parts. */
static inline struct str
region_key_namespace(struct str key)
{
	return region_key_region(region_key_name(key));
}

/* Returns REGION/NAMESPACE of an object's key, or only the region if it has no namespace. */
static inline struct str
region_key_scope(struct str key)
{
	struct str region = region_key_region(key), space = region_key_namespace(key);

	return space.len == 0 ? region : str_from(key.p, region.len + 1 + space.len);
}

/* Returns NAME of REGION/NAMESPACE/KIND/NAME. */
static inline struct str
region_key_object_name(struct str key)
{
	return region_key_name(region_key_name(region_key_name(key)));
}

/* Returns true for REGION/NAMESPACE/circuit/NAME, and false for the key of a target. */
static inline bool
region_key_is_circuit(struct str key)
{
	return str_eq_c(region_key_namespace(region_key_name(key)), "circuit");
}

/* Writes REGION/ID to `buffer`, or only the ID if `region` is empty, and returns it. */
static inline struct str
agent_key_write(char buffer[AGENT_KEY_BYTES], struct str region, struct str id)
{
	size_t n = MIN(region.len, (size_t)AGENT_KEY_BYTES / 2 - 1);
	size_t id_len = MIN(id.len, (size_t)AGENT_KEY_BYTES / 2);

	if (n != 0) {
		memcpy(buffer, region.p, n);
		buffer[n++] = '/';
	}
	if (id_len != 0)
		memcpy(buffer + n, id.p, id_len);
	return str_from(buffer, n + id_len);
}

/* Returns an agent's key, which is valid until the end of the enclosing block. */
#define AGENT_KEY(region, id) agent_key_write((char[AGENT_KEY_BYTES]){ 0 }, region, id)

/* Returns the key of agent `id` in the region of the object `key`, as AGENT_KEY does. */
#define OBJECT_AGENT_KEY(key, id) AGENT_KEY(region_key_region(key), id)
