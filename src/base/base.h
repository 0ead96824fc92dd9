/* Public header of base: memory allocation, strings, containers, errors,
 * clocks, files and logging.
 *
 * Every other subsystem depends on base, and base depends on none. Allocation
 * failure aborts the process; other failures return an `enum err` and fill a
 * `struct diag`. Specialized modules, such as JWS and protobuf, have their own
 * headers. */
#pragma once

#include "base/arena.h"
#include "base/big_endian.h"
#include "base/clock.h"
#include "base/err.h"
#include "base/file.h"
#include "base/sha256.h"
#include "base/log.h"
#include "base/macros.h"
#include "base/hash_map.h"
#include "base/mem.h"
#include "base/rng.h"
#include "base/str.h"
#include "base/timezone.h"
#include "base/utf8.h"
#include "base/vec.h"
