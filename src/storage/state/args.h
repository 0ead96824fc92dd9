/* Typed structs for command arguments, generated from command.def:
 *
 *   struct args_override_target args;
 *   args_override_target_read(c->args, &args);
 *
 * decision_args.def, breaker_args.def and common_args.def have structs too.
 * Proposers build arguments from compiler-checked member names:
 *
 *   command.args = wire_object(arena, ARGS_FIELDS(override_target, .key = ...));
 *
 * Arguments are validated on entry, so decoding cannot fail. An absent string
 * is { NULL, 0 }; command.def describes absent numbers. */
#pragma once

#include "storage/state/state.h"

#define COMMAND(ident, name, audited, help) struct args_##name {
#define ARG WIRE_MEMBER
#define END \
	} \
	;
#include "storage/state/command.def"
struct args_decision {
#include "storage/state/decision_args.def"
};
struct args_breaker {
#include "storage/state/breaker_args.def"
};
struct args_common {
#include "storage/state/common_args.def"
};
#undef COMMAND
#undef ARG
#undef END

#define COMMAND(ident, name, audited, help) \
	static inline void args_##name##_read(struct value from, struct args_##name *ret) \
	{
#define ARG WIRE_READ
#define END }
#include "storage/state/command.def"
static inline void
args_decision_read(struct value from, struct args_decision *ret)
{
#include "storage/state/decision_args.def"
}
static inline void
args_breaker_read(struct value from, struct args_breaker *ret)
{
#include "storage/state/breaker_args.def"
}
static inline void
args_common_read(struct value from, struct args_common *ret)
{
#include "storage/state/common_args.def"
}
#undef COMMAND
#undef ARG
#undef END

#define COMMAND(ident, name, audited, help) \
	extern const char *const args_##name##_names[]; \
	struct args_##name##_values {
#define ARG(name, type, need, help) struct value name;
#define END \
	} \
	;
#include "storage/state/command.def"
#undef COMMAND
#undef ARG
#undef END
#define ARGS_FIELDS(name, ...) WIRE_FIELDS_OF(args_##name, __VA_ARGS__)
