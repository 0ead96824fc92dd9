/* Abbreviates file paths for table columns. */
#pragma once

#include "base/base.h"

/* Replaces the longest directory substring that all paths share, after their
 * first directory, with "...". Removes only as much as is needed to shrink a
 * column from `widest` to `ideal` bytes. The new strings are allocated in
 * `arena`. */
void path_shorten(struct arena *arena, const char **paths, size_t n, size_t ideal, size_t widest);
