/* Turns regentd into a simulated next version for the rolling upgrade test.
 * That version supports a newer log entry format, which `bundle source set`
 * requires. module.mk force-includes this header in the few files of regentd
 * that use a version. */
#pragma once

#include "storage/state/state.h"

#undef REGENT_VERSION
#define REGENT_VERSION "99.0.0"
enum { NEXT_ENTRY = STATE_ENTRY_FORMAT + 1 };
#define STATE_ENTRY_FORMAT NEXT_ENTRY
#define STATE_ENTRY_PULL NEXT_ENTRY
