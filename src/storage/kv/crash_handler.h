/* Turns a crash of LMDB into an error message. LMDB trusts its pages, so it can
 * crash on a damaged one instead of returning an error. */
#pragma once

#include "base/base.h"

/* Until crash_handler_remove(), a crash in any thread prints the formatted line and ends the
 * process with EXIT_FAILURE. Use it while a database is first read, and do not nest it. */
void crash_handler_install(const char *fmt, ...) PRINTF_LIKE(1, 2);
/* Restores the previous signal handlers. */
void crash_handler_remove(void);
