/* Converts the staging flags to request arguments. */
#include "cli/rollout/flags.h"

#include "value/duration.h"

bool
rollout_flags_given(const struct rollout_flags *flags)
{
	return flags->replay != NULL || flags->shadow != NULL || flags->canary != NULL ||
	    flags->watch != NULL || flags->approve != NULL || flags->wait;
}

enum exit_code
rollout_flags_add_args(const struct rollout_flags *flags, struct arena *arena, struct value *args)
{
	const struct {
		const char *name, *text;
	} durations[] = { { "replay", flags->replay }, { "shadow", flags->shadow },
		{ "canary", flags->canary }, { "watch", flags->watch } };
	struct value rules = value_object_from(NULL, 0);

	for (size_t i = 0; i < ARRAY_LEN(durations); i++) {
		const char *name = durations[i].name, *text = durations[i].text;
		struct diag diag = { 0 };
		int64_t seconds;

		if (text == NULL)
			continue;
		if (duration_read(value_string_c(text), name, NS_PER_S, 0, INT64_MAX / NS_PER_S,
			&seconds, &diag) != OK)
			return client_error(EXIT_USAGE, "--%s", diag.text);
		rules = value_object_with(arena, rules, value_string_c(name),
		    duration_value(arena, seconds * NS_PER_S));
	}
	if (flags->approve != NULL && flags->approve[0] == '\0')
		return client_error(EXIT_USAGE, "--approve requires a reason");
	*args = value_merge(arena, *args,
	    OBJECT(arena, { "rules", rules.len == 0 ? VALUE_UNDEF : rules },
		{ "approve", wire_text_c(flags->approve) }));
	return EXIT_OK;
}
