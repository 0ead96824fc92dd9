/* A blocking client for the methods hello and discover of the plugin protocol. */
#include "cli/setup/plugin_discovery.h"

#include <limits.h>
#include <unistd.h>

#include "api/row/row.h"
#include "api/wire/plugin_protocol.h"
#include "api/wire/wire.h"
#include "base/clock.h"
#include "base/control_chars.h"
#include "base/name_validation.h"
#include "cli/client/connection.h"

enum {
	RESPONSE_TIMEOUT_S = 120, /* listing a large account takes many throttled calls */
	COMMAND_WORDS_MAX = 64,
};

/* Returns `text` on one line, without characters that could control a terminal. */
static const char *
printable(struct arena *arena, struct str text)
{
	struct buf escaped = { 0 };
	char *line;

	control_chars_escape(text, &escaped);
	line = arena_strdup(arena, buf_cstr(&escaped));
	buf_fini(&escaped);
	for (char *c = line; (c = strpbrk(c, "\r\n")) != NULL;)
		*c = ' ';
	return line;
}

/* Returns `v` as JSON, which is also a YAML value on one line. */
static const char *
to_yaml(struct arena *arena, struct value v)
{
	struct buf json = { 0 };
	const char *text;

	value_to_json(v, JSON_COMPACT, &json);
	text = printable(arena, buf_str(&json));
	buf_fini(&json);
	return text;
}

/* -- Proposals ------------------------------------------------------------ */

static void
add_metrics(struct arena *arena, const char *plugin, struct value metrics, struct buf *spec)
{
	buf_add_c(spec, "    metrics:\n");
	for (uint32_t i = 0; i < metrics.len; i++) {
		struct value entry = metrics.items[i], source = wire_get(entry, "plugin");

		if (value_defined(source))
			entry = value_object_with(arena, entry, value_string_c("plugin"),
			    value_object_with(arena, source, value_string_c("name"),
				value_string_c(plugin)));
		buf_printf(spec, "    - %s\n", to_yaml(arena, entry));
	}
}

static unsigned
count_or(struct value result, const char *name, unsigned fallback)
{
	return (unsigned)MIN(wire_u64_or(result, name, fallback), (uint64_t)SCALE_REPLICAS_MAX);
}

static const char *
resource_scope(const struct plugin_proposals *found, const char *resource)
{
	const char *first = strchr(resource, '/'), *last = strrchr(resource, '/');

	return first == last ? found->space :
			       arena_strndup(found->arena, first + 1, (size_t)(last - first - 1));
}

/* Returns the texts of a list as further items of a YAML flow sequence, on a new line. */
static const char *
format_arguments(struct arena *arena, struct value list)
{
	struct buf items = { 0 };

	for (uint32_t i = 0; list.tag == VALUE_ARRAY && i < list.len; i++)
		if (list.items[i].tag == VALUE_STRING)
			buf_printf(&items, "%s%s", items.len == 0 ? ",\n    " : ", ",
			    to_yaml(arena, list.items[i]));
	return items.len == 0 ? "" : buf_move(arena, &items).p;
}

static struct plugin_proposal
propose(const struct plugin_proposals *found, const char *plugin, struct value result)
{
	struct arena *arena = found->arena;
	struct value resource = wire_get(result, "resource"), metrics = wire_get(result, "metrics");
	const char *autoscaler = printable(arena, wire_str_or(result, "autoscaler", STR("")));
	unsigned requested = count_or(result, "requested", 1);
	/* A platform's minimum is often 0, but scaling to zero is the operator's choice. */
	unsigned min = MAX(count_or(result, "min", 0), MIN(requested, 2u));
	unsigned max = count_or(result, "max", MAX(4 * requested, 10u));
	struct plugin_proposal proposal = {
		.kind = printable(arena, wire_str_or(result, "kind", STR("deployment"))),
		.name = printable(arena, wire_str_or(result, "name", value_str(resource))),
		.scope = resource_scope(found, printable(arena, value_str(resource))),
		.is_compose = str_starts_with(value_str(resource), STR("compose/")),
		.summary = arena_printf(arena, "%s: %u replica%s%s%s",
		    printable(arena, value_str(resource)), requested, requested == 1 ? "" : "s",
		    autoscaler[0] == '\0' ?
			"" :
			"; Regent does not scale it while it has another autoscaler: ",
		    autoscaler),
		.arguments = format_arguments(arena, wire_get(result, "arguments")),
		.has_metrics = metrics.tag == VALUE_ARRAY && metrics.len != 0,
	};
	struct value aliases = wire_get(result, "aliases");
	struct buf spec = { 0 };

	for (uint32_t i = 0; aliases.tag == VALUE_ARRAY && i < aliases.len; i++)
		if (aliases.items[i].tag == VALUE_STRING)
			avec_push(arena, &proposal.aliases,
			    printable(arena, value_str(aliases.items[i])));
	buf_printf(&spec,
	    "    mode: observe\n    min: %u\n    max: %u\n"
	    "    actuator: {agent: \"%s\", plugin: \"%s\", resource: %s}\n",
	    min, MAX(max, MAX(min, 1u)), found->agent, plugin, to_yaml(arena, resource));
	if (proposal.has_metrics)
		add_metrics(arena, plugin, metrics, &spec);
	proposal.spec = buf_move(arena, &spec).p;
	return proposal;
}

static enum err
parse_response(struct arena *arena, struct str line, struct value *ret, struct diag *diag)
{
	struct plugin_message message;
	struct diag cause = { 0 };

	if (plugin_parse_message(arena, line, &message, &cause) != OK)
		return err_set(diag, cause.code, "it %s", printable(arena, str_from_c(cause.text)));
	if (message.response.e != OK)
		return err_set(diag, ERR_IO, "%s",
		    printable(arena, str_from_c(message.response.text)));
	*ret = message.response.body;
	return OK;
}

enum err
plugin_proposals_add(struct plugin_proposals *found, const char *plugin, struct str response,
    struct diag *diag)
{
	struct value results = VALUE_UNDEF;
	enum err e = parse_response(found->arena, response, &results, diag);

	if (e != OK)
		return e;
	results = wire_get(results, "results");
	if (results.tag != VALUE_ARRAY)
		return err_set(diag, ERR_INVAL, "its response has no list of results");
	for (uint32_t i = 0; i < results.len; i++) {
		if (found->n == PLUGIN_PROPOSALS_MAX ||
		    wire_str_or(results.items[i], "resource", STR("")).len == 0)
			found->omitted++;
		else
			found->items[found->n++] = propose(found, plugin, results.items[i]);
	}
	return OK;
}

/* -- The child process ---------------------------------------------------- */

/* Moves lines from `input` to `arena` until one is no notification or request. Returns
 * ERR_NOTFOUND if more input is needed. */
static enum err
take_response(struct admin_conn *conn, struct arena *arena, struct buf *input, struct str *ret)
{
	struct plugin_message message;
	ptrdiff_t end;
	enum err e = OK;

	while (e == OK && (end = str_find(buf_str(input), STR("\n"), 0)) >= 0) {
		struct str line = str_from(arena_memdup(arena, input->data, (size_t)end + 1),
		    (size_t)end);

		input->len -= line.len + 1;
		memmove(input->data, input->data + line.len + 1, input->len);
		if (plugin_parse_message(arena, line, &message, NULL) != OK ||
		    message.is_response) {
			*ret = line;
			return OK;
		}
		e = admin_conn_send(conn, message.refusal.p, message.refusal.len, NULL);
	}
	return e == OK ? ERR_NOTFOUND : e;
}

/* Sends a request, and returns its response in `arena`. `input` keeps what follows that. */
static enum err
call(struct admin_conn *conn, struct arena *arena, const char *request, struct buf *input,
    struct str *ret, struct diag *diag)
{
	int64_t deadline = clock_mono_ns() + RESPONSE_TIMEOUT_S * NS_PER_S;
	enum err e = admin_conn_send(conn, request, strlen(request), diag);

	for (size_t n_read = 0;
	    e == OK && (e = take_response(conn, arena, input, ret)) == ERR_NOTFOUND;) {
		size_t before = input->len;

		if (n_read > PLUGIN_LINE_MAX)
			return err_set(diag, ERR_LIMIT, "its response exceeds %d bytes",
			    PLUGIN_LINE_MAX);
		e = admin_conn_read(conn, deadline, input, diag);
		n_read += input->len - before;
	}
	if (e == ERR_TIMEOUT)
		return err_set(diag, e, "it did not respond within %d s", RESPONSE_TIMEOUT_S);
	return e == OK ? OK : err_set(diag, e, "it exited without a response");
}

static enum err
check_hello(struct arena *arena, struct str line, struct diag *diag)
{
	struct value body = VALUE_UNDEF;
	struct plugin_hello hello;
	struct diag cause = { 0 };
	enum err e = parse_response(arena, line, &body, diag);

	if (e != OK)
		return e;
	if (plugin_parse_hello(body, &hello, &cause) != OK)
		return err_set(diag, cause.code, "it %s", cause.text);
	return plugin_hello_has_method(&hello, "discover") ?
	    OK :
	    err_set(diag, ERR_INVAL, "it has no method discover, so add its targets by hand");
}

static enum err
run_plugin(struct plugin_proposals *found, const char *name, const char *const argv[],
    struct diag *diag)
{
	struct admin_conn conn;
	struct buf input = { 0 };
	struct str line = { 0 };
	enum err e = admin_conn_open_command(argv, false, &conn, diag);

	if (e != OK)
		return e;
	e = call(&conn, found->arena,
	    arena_printf(found->arena, "{\"id\":1,\"method\":\"hello\",\"version\":%d}\n",
		PLUGIN_PROTOCOL),
	    &input, &line, diag);
	if (e == OK)
		e = check_hello(found->arena, line, diag);
	if (e == OK)
		e = call(&conn, found->arena, "{\"id\":2,\"method\":\"discover\"}\n", &input, &line,
		    diag);
	if (e == OK)
		e = plugin_proposals_add(found, name, line, diag);
	admin_conn_close(&conn);
	buf_fini(&input);
	return e;
}

/* Splits a command at spaces. A relative path becomes absolute, because the agent may run in
 * another directory. An argument is a path if it exists and has a dot or a slash. Links are
 * kept, because a virtual environment depends on them. */
static enum err
split_command(struct arena *arena, const char *command, const char *argv[], struct diag *diag)
{
	char *rest = arena_strdup(arena, command), *state = NULL, directory[PATH_MAX];
	size_t n = 0;

	for (; (argv[n] = strtok_r(rest, " ", &state)) != NULL; rest = NULL)
		if (++n > COMMAND_WORDS_MAX)
			return err_set(diag, ERR_LIMIT, "it has over %d words", COMMAND_WORDS_MAX);
	if (n == 0)
		return err_set(diag, ERR_INVAL, "the command is empty");
	if (getcwd(directory, sizeof(directory)) == NULL)
		return err_errno(diag, "getcwd");
	for (size_t i = 0; i < n; i++)
		if (argv[i][0] != '/' &&
		    (i == 0 ? strchr(argv[i], '/') != NULL :
			      strpbrk(argv[i], "./") != NULL && access(argv[i], F_OK) == 0))
			argv[i] = arena_printf(arena, "%s/%s", directory, argv[i]);
	return OK;
}

/* Returns NAME for regent-plugin-NAME, the module regent_plugins.NAME or the script NAME.py,
 * and else "plugin". */
static const char *
plugin_name(struct arena *arena, const char *const argv[])
{
	static const char *const prefixes[] = { "regent-plugin-", "regent_plugins." };

	for (; *argv != NULL; argv++) {
		const char *file = strrchr(*argv, '/'), *dot = strrchr(*argv, '.');

		for (size_t i = 0; i < ARRAY_LEN(prefixes); i++) {
			const char *at = strstr(*argv, prefixes[i]);
			const char *name = at == NULL ? "" : at + strlen(prefixes[i]);

			if (name_check(NAME_ID, str_from_c(name), "plugin", NULL) == OK)
				return name;
		}
		if (file != NULL && dot != NULL && strcmp(dot, ".py") == 0) {
			const char *name = arena_strndup(arena, file + 1, (size_t)(dot - file - 1));

			if (name_check(NAME_ID, str_from_c(name), "plugin", NULL) == OK)
				return name;
		}
	}
	return "plugin";
}

/* Returns the items of `command`: `argv`, and the distinct arguments of the proposals from the
 * index `first` on. */
static const char *
format_command(struct plugin_proposals *found, const char *const argv[], size_t first)
{
	struct buf items = { 0 };
	struct map seen = { 0 };

	for (size_t i = 0; argv[i] != NULL; i++)
		buf_printf(&items, "%s%s", i == 0 ? "" : ", ",
		    to_yaml(found->arena, value_string_c(argv[i])));
	for (size_t i = first; i < found->n; i++)
		if (map_put(&seen, str_from_c(found->items[i].arguments), found) == NULL)
			buf_add_c(&items, found->items[i].arguments);
	map_fini(&seen);
	return buf_move(found->arena, &items).p;
}

static enum err
add_plugin(struct plugin_proposals *found, const char *command, struct map *names,
    struct diag *diag)
{
	struct arena *arena = found->arena;
	const char *argv[COMMAND_WORDS_MAX + 1], *base, *name;
	size_t first = found->n;
	enum err e = split_command(arena, command, argv, diag);

	if (e != OK)
		return e;
	name = base = plugin_name(arena, argv);
	for (unsigned n = 2; map_put(names, str_from_c(name), found) != NULL; n++)
		name = arena_printf(arena, "%s-%u", base, n);
	e = run_plugin(found, name, argv, diag);
	if (e != OK)
		return e;
	found->config = arena_printf(arena,
	    "%s- name: \"%s\"\n  command: [%s]\n"
	    "  namespaces: [\"%s\"]\n",
	    found->config == NULL ? "plugins:\n" : found->config, name,
	    format_command(found, argv, first), found->space);
	return OK;
}

enum err
plugins_discover(struct plugin_proposals *found, const char *const commands[], size_t n,
    struct diag *diag)
{
	struct map names = { 0 };
	struct diag cause = { 0 };
	enum err e = OK;

	for (size_t i = 0; e == OK && i < n; i++) {
		e = add_plugin(found, commands[i], &names, &cause);
		if (e != OK)
			e = err_set(diag, e, "cannot list the resources of the plugin \"%s\": %s",
			    commands[i], cause.text);
	}
	map_fini(&names);
	return e;
}
