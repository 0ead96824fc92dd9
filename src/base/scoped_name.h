/* Confines the name of a target or circuit to one namespace. */
#pragma once

#include "base/arena.h"
#include "base/str.h"

/* Rewrites `name`, which is a key suffix with an optional "@INSTANCE", so that it can match
 * only objects of `namespace`. A missing kind becomes "*". Returns "" if the name has another
 * namespace, and `name` itself if `namespace` is empty. The result is in `arena` or borrows
 * from `name`. */
struct str scoped_name(struct arena *arena, struct str namespace, struct str name);

/* Returns `name` without its "@INSTANCE", borrowed from it. */
struct str scoped_name_without_instance(struct str name);

/* Returns the namespace in a key or key suffix, borrowed from it, or "" if it has none. */
struct str scoped_name_namespace(struct str name);
