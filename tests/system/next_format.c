/* Replaces storage/state/entry_format.c in regentd-next, which simulates the next version for
 * the upgrade test. It has a new entry format, which `bundle source set` needs. */
#include "storage/state/state.h"

unsigned
state_entry_format(void)
{
	return REGENT_FORMAT_ENTRY + 1;
}

unsigned
state_command_format(const struct state_command *command)
{
	return command->kind == STATE_SET_BUNDLE_SOURCE ? state_entry_format() : 1;
}
