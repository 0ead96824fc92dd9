/* Gives the command `decide` of the simulated next release a new argument, which the leader writes
 * once the cluster has the format for it.
 *
 * NEXT_VERSION_BUG simulates a developer's mistake. With `early`, the leader does not wait for the
 * format. With `unlisted`, it also passes admission, as if the argument were missing from
 * format_additions. */
#include <stdlib.h>

#include "controller/replica/replica.h"

#define ARGUMENT value_string_c("confidence")

__typeof__(replica_submit) __real_replica_submit, __wrap_replica_submit;
__typeof__(state_command_scan_format) __real_state_command_scan_format,
    __wrap_state_command_scan_format;
__typeof__(wire_check) __real_wire_check, __wrap_wire_check;

enum err
__wrap_replica_submit(struct replica *replica, const struct state_command *command,
    replica_done_fn *done, void *data, struct diag *diag)
{
	struct state_command extended = *command;
	struct arena *arena = arena_new();
	enum err e;

	if (command->kind == STATE_DECIDE &&
	    (replica_format(replica) >= program_format() || getenv("NEXT_VERSION_BUG") != NULL))
		extended.args = value_object_with(arena, command->args, ARGUMENT, value_int(1));
	e = __real_replica_submit(replica, &extended, done, data, diag);
	arena_free(arena);
	return e;
}

void
__wrap_state_command_scan_format(const struct state_command *command, struct format_addition *need)
{
	const char *bug = getenv("NEXT_VERSION_BUG");

	if (bug == NULL || strcmp(bug, "unlisted") != 0)
		__real_state_command_scan_format(command, need);
}

enum err
__wrap_wire_check(struct value object, const struct wire_spec specs[], size_t n_specs,
    const char *context, struct diag *diag)
{
	struct arena *arena = arena_new();
	enum err e;

	if (strcmp(context, "command decide") == 0 && object.tag == VALUE_OBJECT)
		object = value_object_without(arena, object, ARGUMENT);
	e = __real_wire_check(object, specs, n_specs, context, diag);
	arena_free(arena);
	return e;
}
