/* The format versions of log entries. Each entry has the lowest format that can express its
 * commands, so that older members can apply it during a rolling upgrade.
 *
 * tests/system/next_format.c replaces this file, and must define the same functions. */
#include "storage/state/state.h"

unsigned
state_entry_format(void)
{
	return REGENT_FORMAT_ENTRY;
}

/* Return the new format here for a command or argument that is added after a release. */
unsigned
state_command_format(const struct state_command *command)
{
	UNUSED(command);
	return 1;
}
