/* Validates the `plugins` key. */
#include "agent/config/plugins.h"

#include "api/wire/wire.h"
#include "base/name_validation.h"

#define PLUGIN_KEYS(FIELD) \
	FIELD(name, NAME, REQUIRED, "the name by which targets select it") \
	FIELD(command, LIST, REQUIRED, "program and arguments") \
	FIELD(namespaces, LIST, OPTIONAL, "namespaces whose targets may use it")
WIRE_STRUCT(plugin_entry, PLUGIN_KEYS)

/* Copies a list of strings and numbers. Returns false if it has anything else. */
static bool
read_words(struct arena *arena, struct value list, struct config_list *ret)
{
	size_t n = list.tag == VALUE_ARRAY ? list.len : 0;
	const char **words = arena_zalloc(arena, (n + 1) * sizeof(*words));
	struct buf text = { 0 };
	size_t i;

	for (i = 0; i < n; i++) {
		buf_clear(&text);
		if (list.items[i].tag == VALUE_STRING)
			buf_add_str(&text, value_str(list.items[i]));
		else if (value_is_number(list.items[i]))
			value_to_json(list.items[i], JSON_COMPACT, &text);
		else
			break;
		words[i] = arena_strdup(arena, buf_cstr(&text));
	}
	buf_fini(&text);
	*ret = (struct config_list){ words, i };
	return i == n;
}

static enum err
parse_entry(struct arena *arena, struct value v, const char *where, struct plugin_config *ret,
    struct diag *diag)
{
	static const struct wire_spec fields[] = { PLUGIN_KEYS(WIRE_SPEC) };
	struct plugin_entry entry;
	enum err e = wire_check(v, fields, ARRAY_LEN(fields), where, diag);

	if (e != OK)
		return e;
	plugin_entry_read(v, &entry);
	ret->name = arena_strndup(arena, entry.name.p, entry.name.len);
	if (!read_words(arena, entry.command, &ret->command) || ret->command.n == 0)
		return err_set(diag, ERR_INVAL, "%s: command must be [PROGRAM, ARGUMENT, ...]",
		    where);
	if (!read_words(arena, entry.namespaces, &ret->namespaces))
		return err_set(diag, ERR_INVAL, "%s: namespaces must be a list of names", where);
	for (size_t i = 0; e == OK && i < ret->namespaces.n; i++)
		if (strcmp(ret->namespaces.items[i], "*") != 0)
			e = name_check(NAME_ID, str_from_c(ret->namespaces.items[i]),
			    arena_printf(arena, "namespace of %s", where), diag);
	return e;
}

enum err
plugin_configs_parse(struct arena *arena, const struct agent_config *config,
    struct plugin_configs *ret, struct diag *diag)
{
	struct value list = config->plugins;
	struct plugin_configs plugins = { .n = plugin_configs_count(config) };

	if (value_defined(list) && list.tag != VALUE_NULL && list.tag != VALUE_ARRAY)
		return err_set(diag, ERR_INVAL, "plugins: expected a list; start each with -");
	if (plugins.n > PLUGINS_MAX)
		return err_set(diag, ERR_LIMIT, "plugins: more than %d: run another agent",
		    PLUGINS_MAX);
	for (size_t i = 0; i < plugins.n; i++) {
		const char *where = arena_printf(arena, "plugins[%zu]", i);
		enum err e = parse_entry(arena, list.items[i], where, &plugins.items[i], diag);

		if (e != OK)
			return e;
		for (size_t j = 0; j < i; j++)
			if (strcmp(plugins.items[i].name, plugins.items[j].name) == 0)
				return err_set(diag, ERR_INVAL,
				    "%s: plugins[%zu] has the same name", where, j);
	}
	*ret = plugins;
	return OK;
}
