/* Fuzzes the response to `discover`. No text in it may add a field to the proposed target. */
#include "api/wire/wire.h"
#include "cli/setup/plugin_discovery.h"
#include "value/yaml/yaml.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct plugin_proposals found = { .arena = arena_new(), .agent = "n1", .space = "shop" };
	struct diag diag = { 0 };

	if (plugin_proposals_add(&found, "p", str_from((const char *)data, size), &diag) != OK)
		MUST(diag.text[0] != '\0');
	for (size_t i = 0; i < found.n; i++) {
		const char *command = arena_printf(found.arena, "command: [p%s]\n",
		    found.items[i].arguments);
		struct value spec, plugin;

		MUST(strchr(found.items[i].summary, '\n') == NULL);
		if (yaml_to_value(found.arena, str_from_c(command), NULL, &plugin, NULL) == OK)
			MUST(plugin.len == 1);
		/* YAML excludes a few characters and numbers of JSON, which apply reports. */
		if (yaml_to_value(found.arena, str_from_c(found.items[i].spec), NULL, &spec,
			NULL) != OK)
			continue;
		MUST(spec.len == 4u + found.items[i].has_metrics);
		MUST(str_eq_c(wire_str_or(spec, "mode", STR("")), "observe"));
		MUST(wire_u64_or(spec, "min", 1) <= wire_u64_or(spec, "max", 0));
	}
	arena_free(found.arena);
	return 0;
}
