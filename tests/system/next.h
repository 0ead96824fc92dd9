/* The next version, as far as a cluster is concerned that is upgraded one member after
 * the other: it knows entries of a newer format, in which `bundle source set` is. Included
 * before the few files of regentd that say a version (module.mk). */
#pragma once

#include "storage/state/state.h"

#undef REGENT_VERSION
#define REGENT_VERSION "99.0.0"
enum { NEXT_ENTRY = STATE_ENTRY_FORMAT + 1 };
#define STATE_ENTRY_FORMAT NEXT_ENTRY
#define STATE_ENTRY_PULL NEXT_ENTRY
