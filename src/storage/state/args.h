/* The arguments of commands as structs, made of command.def:
 *
 *	struct args_pin_target args;
 *	args_pin_target_read(c->args, &args);
 *
 * and so a decided row (row.def), what that says of a circuit (machine.def), and
 * what any command may be about (about.def).
 * Who asks for one writes them by the same members:
 *
 *	command.args = wire_object(arena, ARGS_FIELDS(pin_target, .key = ...));
 *
 * They were checked when the command came in, so reading cannot fail. An absent
 * text is { NULL, 0 }; what an absent number is, command.def says. */
#pragma once

#include "storage/state/state.h"

#define COMMAND(ident, name, audited, what) struct args_##name {
#define ARG WIRE_MEMBER
#define END };
#include "storage/state/command.def"
struct args_row {
#include "storage/state/row.def"
};
struct args_machine {
#include "storage/state/machine.def"
};
struct args_about {
#include "storage/state/about.def"
};
#undef COMMAND
#undef ARG
#undef END

#define COMMAND(ident, name, audited, what) \
	static inline void \
	args_##name##_read(struct value from, struct args_##name *ret) \
	{
#define ARG WIRE_READ
#define END }
#include "storage/state/command.def"
static inline void
args_row_read(struct value from, struct args_row *ret)
{
#include "storage/state/row.def"
}
static inline void
args_machine_read(struct value from, struct args_machine *ret)
{
#include "storage/state/machine.def"
}
static inline void
args_about_read(struct value from, struct args_about *ret)
{
#include "storage/state/about.def"
}
#undef COMMAND
#undef ARG
#undef END

#define COMMAND(ident, name, audited, what) \
	extern const char *const args_##name##_names[]; \
	struct args_##name##_values {
#define ARG(name, type, need, what) struct value name;
#define END };
#include "storage/state/command.def"
#undef COMMAND
#undef ARG
#undef END
#define ARGS_FIELDS(name, ...) WIRE_FIELDS_OF(args_##name, __VA_ARGS__)
