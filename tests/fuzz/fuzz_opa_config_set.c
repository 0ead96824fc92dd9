/* Fuzzes the --set option for OPA configuration, with one option per input
 * line. The result must be an error message or a valid JSON object, and
 * applying the options twice must not change it. */
#include "cli/rego/opa_settings.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { LINES_MAX = 8 };

static void
check_json(struct arena *arena, struct value config)
{
	struct buf json = { 0 };
	struct value read;

	value_to_json(config, JSON_COMPACT, &json);
	MUST(value_from_json(arena, buf_str(&json), &json_limits_default, &read, NULL) == OK);
	MUST(value_eq(read, config));
	buf_fini(&json);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct arena *arena = arena_new();
	char *text = arena_strndup(arena, (const char *)data, size), *rest;
	const char *lines[2 * LINES_MAX];
	struct opa_config_options options = { .set.items = lines };
	struct value config, again;
	struct opa_settings settings;
	struct diag diag = { 0 };
	size_t n = 0;

	for (char *line = strtok_r(text, "\n", &rest); line != NULL && n < LINES_MAX;
	    line = strtok_r(NULL, "\n", &rest))
		lines[n++] = line;
	options.set.n = n;
	if (opa_config_read(arena, &options, &config, &diag) == OK) {
		MUST(config.tag == VALUE_OBJECT);
		check_json(arena, config);
		memcpy(lines + n, lines, n * sizeof(*lines));
		options.set.n = 2 * n;
		MUST(opa_config_read(arena, &options, &again, &diag) == OK);
		MUST(value_eq(again, config));
		if (opa_settings_read(arena, &options, &settings, &diag) == OK)
			check_json(arena, settings.document);
	} else {
		MUST(diag.text[0] != '\0');
	}
	arena_free(arena);
	return 0;
}
