/* Signal handlers that report a crash of LMDB on a damaged page. */
#include "storage/kv/crash_handler.h"

#include <limits.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/log_output.h"

/* These follow from a wild pointer, a page beyond the end of the file, a page size of zero,
 * and a failed assertion. */
static const int signals[] = { SIGSEGV, SIGBUS, SIGFPE, SIGABRT };
static struct sigaction previous[ARRAY_LEN(signals)];
static char message[PATH_MAX + DIAG_TEXT_MAX];

static void
on_crash(int number)
{
	UNUSED(number);
	log_output_flush();
	IGNORE_RESULT(write(STDERR_FILENO, message, strlen(message)));
	_exit(EXIT_FAILURE);
}

void
crash_handler_install(const char *fmt, ...)
{
	const struct sigaction action = { .sa_handler = on_crash };
	va_list ap;

	va_start(ap, fmt);
	(void)vsnprintf(message, sizeof(message), fmt, ap);
	va_end(ap);
	for (size_t i = 0; i < ARRAY_LEN(signals); i++)
		(void)sigaction(signals[i], &action, &previous[i]);
}

void
crash_handler_remove(void)
{
	for (size_t i = 0; i < ARRAY_LEN(signals); i++)
		(void)sigaction(signals[i], &previous[i], NULL);
}
