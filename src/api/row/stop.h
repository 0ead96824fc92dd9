/* The scope of an emergency stop: an override of all targets, or of all circuits, in a
 * namespace, a region or everywhere.
 *
 * A stop is one override row, whose key is an object key with "*" as the name. The region
 * and the namespace may be "*" too. The kind is "circuit", or "*" for all targets.
 * No object is written. Whoever reads one adds the stop that covers it, as the field `stop`:
 * the controllers in storage/state/override, and the agents in agent/state. */
#pragma once

#include "api/row/row.h"
#include "api/wire/wire.h"

enum { STOP_SCOPES = 4 }; /* the region or all, times the namespace or all */

/* The result of a command that starts or ends a stop. */
#define STOP_RESULT(FIELD) \
	FIELD(key, STR, REQUIRED, "key of the stop") \
	FIELD(revision, U64, REQUIRED, "revision that the command created") \
	FIELD(objects, U64, REQUIRED, "targets or circuits in its scope") \
	FIELD(stop, ANY, OPTIONAL, "its row, without the note; absent if it has ended") \
	FIELD(warnings, LIST, OPTIONAL, \
	    "texts about the stops that remain, and agents that lack it")
WIRE_STRUCT(stop_result, STOP_RESULT)

/* Returns true if `key` names a stop rather than one object. It does not validate it. */
bool stop_is_key(struct str key);

/* Returns the kind of object that the key of a stop or of an object refers to. */
enum row_object stop_kind(struct str key);

/* Appends the key of a stop. `region` and `space` may be "*". */
void stop_write_key(enum row_object kind, struct str region, struct str space, struct buf *out);

/* Appends the key of a stop that would cover the object or the stop `key`. `i` is below
 * STOP_SCOPES, and 0 selects the widest. */
void stop_write_covering_key(struct str key, unsigned i, struct buf *out);

/* Returns the scope in words, such as "all targets in region eu". */
const char *stop_scope_text(struct arena *arena, struct str key);

/* Returns the command that ends the stop. */
const char *stop_end_command(struct arena *arena, struct str key);
