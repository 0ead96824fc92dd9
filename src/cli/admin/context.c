/* regent auth context: list, select, create and delete named cluster connections. */
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/file.h>

#include "cli/client/client.h"
#include "storage/state/state.h"

/* -- Commands ------------------------------------------------------------- */

struct context_options {
	struct client_options client;
	const char *token_command;
	struct option_list regions;
};

struct context_edit {
	struct contexts contexts;
	const char *file;
	int lock; /* held until the program exits */
};

/* Takes an exclusive lock, so that concurrent updates are not lost. The lock is
 * on a separate file, because the context file is replaced by a rename. */
static enum err
edit_lock(const struct call *call, struct context_edit *edit, struct diag *diag)
{
	const char *slash = strrchr(edit->file, '/');
	const char *lock_path = arena_printf(call->arena, "%s.lock", edit->file);
	enum err e = OK;

	if (slash != NULL && slash != edit->file)
		e = file_make_dirs(arena_strndup(call->arena, edit->file,
				       (size_t)(slash - edit->file)),
		    diag);
	if (e != OK)
		return e;
	edit->lock = open(lock_path, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
	if (edit->lock < 0)
		return err_errno(diag, lock_path);
	while (flock(edit->lock, LOCK_EX) != 0)
		if (errno != EINTR)
			return err_errno(diag, lock_path);
	return OK;
}

static enum exit_code
contexts_open(const struct call *call, bool for_write, struct context_edit *edit)
{
	struct diag diag = { 0 };

	edit->file = contexts_file(call->arena);
	if (edit->file == NULL)
		return client_error(EXIT_USAGE,
		    "cannot locate the context file: set REGENT_CONTEXTS or HOME");
	if (for_write && edit_lock(call, edit, &diag) != OK)
		return client_error_diag(EXIT_FAILED, &diag);
	if (contexts_read(call->arena, edit->file, &edit->contexts, &diag) != OK)
		return client_error_diag(EXIT_USAGE, &diag);
	return EXIT_OK;
}

static enum exit_code
edit_begin(const struct call *call, struct context_edit *edit)
{
	return contexts_open(call, true, edit);
}

static enum exit_code
edit_commit(const struct context_edit *edit)
{
	struct buf text = { 0 };
	struct diag diag = { 0 };
	enum err e;

	contexts_format(&edit->contexts, &text);
	e = file_write_atomic(edit->file, text.data, text.len, &diag);
	buf_fini(&text);
	return e == OK ? EXIT_OK : client_error_diag(EXIT_FAILED, &diag);
}

static enum exit_code
edit_find(const struct call *call, struct context_edit *edit, struct context **ret)
{
	enum exit_code code = edit_begin(call, edit);

	if (code != EXIT_OK)
		return code;
	*ret = contexts_find(&edit->contexts, call->args[0]);
	return *ret != NULL ? EXIT_OK :
			      client_error(EXIT_NOTFOUND, "context %s not found", call->args[0]);
}

/* Returns the items with commas between them, or VALUE_UNDEF if there are none. */
static struct value
join(struct arena *arena, const char *const *items, size_t n)
{
	const char *text = n == 0 ? NULL : items[0];

	for (size_t i = 1; i < n; i++)
		text = arena_printf(arena, "%s,%s", text, items[i]);
	return wire_text_c(text);
}

static enum exit_code
run_list(const struct call *call)
{
	static const struct show_column columns[] = {
		{ "CURRENT", "current", false },
		{ "CONTEXT", "context", false },
		{ "ENDPOINT", "at", false },
		{ "PKI", "pki", false },
		{ "REGIONS", "regions", false },
		{ NULL, NULL, false },
	};
	struct context_edit *all = arena_zalloc(call->arena, sizeof(*all));
	const struct contexts *contexts = &all->contexts;
	enum exit_code code = contexts_open(call, false, all);
	struct value *rows;

	if (code != EXIT_OK)
		return code;
	rows = arena_array(call->arena, contexts->n, sizeof(*rows));
	for (size_t i = 0; i < contexts->n; i++) {
		const struct context *c = &contexts->items[i];

		rows[i] = OBJECT(call->arena,
		    { "current",
			value_bool(contexts->current != NULL &&
			    strcmp(contexts->current, c->name) == 0) },
		    { "context", value_string_c(c->name) },
		    { "at",
			c->socket != NULL ? value_string_c(c->socket) :
					    join(call->arena, c->servers, c->n_servers) },
		    { "pki", wire_text_c(c->pki) },
		    { "regions", join(call->arena, c->regions, c->n_regions) });
	}
	show_rows(call->options, value_array(rows, contexts->n), columns);
	return EXIT_OK;
}

static enum exit_code
run_use(const struct call *call)
{
	struct context_edit *edit = arena_zalloc(call->arena, sizeof(*edit));
	struct context *found;
	enum exit_code code = edit_find(call, edit, &found);

	if (code != EXIT_OK)
		return code;
	edit->contexts.current = found->name;
	code = edit_commit(edit);
	if (code == EXIT_OK && contexts_env_override() != NULL)
		(void)client_error(EXIT_OK,
		    "warning: %s is set and takes precedence over the current context",
		    contexts_env_override());
	return code;
}

/* Returns an absolute path, even if the file does not exist yet. */
static const char *
absolute_path(const struct call *call, const char *path)
{
	char *resolved = path == NULL ? NULL : realpath(path, NULL);
	char *cwd = path == NULL || path[0] == '/' ? NULL : realpath(".", NULL);
	const char *result = path;

	if (resolved != NULL)
		result = arena_strdup(call->arena, resolved);
	else if (cwd != NULL)
		result = arena_printf(call->arena, "%s/%s", cwd, path);
	free(resolved);
	free(cwd);
	return result;
}

/* Replaces the context's regions if --regions is given, and writes the file. */
static enum exit_code
commit_regions(const struct call *call, struct context_edit *edit, struct context *context)
{
	const struct context_options *own = call->options;
	const struct context *owner;
	struct diag diag = { 0 };

	if (own->regions.n > STATE_REGIONS_MAX)
		return command_usage(call->command, "too many regions (at most %d)",
		    STATE_REGIONS_MAX);
	if (own->regions.given) {
		context->regions = own->regions.items;
		context->n_regions = own->regions.n;
	}
	for (size_t i = 0; i < own->regions.n; i++) {
		struct str region = str_from_c(own->regions.items[i]);

		if (name_check(NAME_ID, region, "region", &diag) != OK ||
		    contexts_route(&edit->contexts, region, &owner, &diag) != OK)
			return client_error_diag(EXIT_USAGE, &diag);
	}
	return edit_commit(edit);
}

static enum exit_code
run_set(const struct call *call)
{
	const struct context_options *own = call->options;
	const struct client_options *options = &own->client;
	struct context_edit *edit = arena_zalloc(call->arena, sizeof(*edit));
	struct contexts *contexts = &edit->contexts;
	enum exit_code code = edit_begin(call, edit);
	struct diag diag = { 0 };
	struct context *context;

	if (code != EXIT_OK)
		return code;
	if (contexts_check_name(str_from_c(call->args[0]), &diag) != OK)
		return command_usage(call->command, "%s", diag.text);
	context = contexts_find(contexts, call->args[0]);
	if (context != NULL && own->regions.given && options->socket == NULL &&
	    options->servers.n == 0 && options->pki == NULL && options->token_file == NULL &&
	    own->token_command == NULL)
		return commit_regions(call, edit, context);
	if ((options->socket != NULL) == (options->servers.n != 0))
		return command_usage(call->command,
		    "exactly one of --server and --socket is required");
	if ((options->socket != NULL) + (options->token_file != NULL) +
		(own->token_command != NULL) >
	    1)
		return command_usage(call->command,
		    "--socket, --token-file and --token-command exclude each other");
	if (own->token_command != NULL && own->token_command[0] == '\0')
		return command_usage(call->command, "--token-command is empty");
	if (options->servers.n > CONTEXT_SERVERS_MAX)
		return command_usage(call->command, "too many servers (at most %d)",
		    CONTEXT_SERVERS_MAX);
	if (context == NULL && contexts->n == CONTEXTS_MAX)
		return client_error(EXIT_REFUSED, "too many contexts (at most %d)", CONTEXTS_MAX);
	if (context == NULL)
		context = &contexts->items[contexts->n++];
	*context = (struct context){
		.name = call->args[0],
		.socket = absolute_path(call, options->socket),
		.servers = options->servers.items,
		.n_servers = options->servers.n,
		.pki = absolute_path(call, options->pki),
		/* Kubernetes rotates a token by changing a symbolic link. */
		.token_file = options->token_file != NULL && options->token_file[0] == '/' ?
		    options->token_file :
		    absolute_path(call, options->token_file),
		.token_command = own->token_command,
		/* A new address or token must not silently end the routing. */
		.regions = context->regions,
		.n_regions = context->n_regions,
	};
	return commit_regions(call, edit, context);
}

static enum exit_code
run_delete(const struct call *call)
{
	struct context_edit *edit = arena_zalloc(call->arena, sizeof(*edit));
	struct contexts *contexts = &edit->contexts;
	struct context *found;
	enum exit_code code = edit_find(call, edit, &found);

	if (code != EXIT_OK)
		return code;
	if (contexts->current != NULL && strcmp(contexts->current, found->name) == 0)
		contexts->current = NULL;
	*found = contexts->items[--contexts->n];
	return edit_commit(edit);
}

/* -- Command definitions -------------------------------------------------- */

static const struct option list_table[] = { CLIENT_OPTION_JSON, { 0 } };
static const struct option set_table[] = { CLIENT_OPTIONS_ENDPOINT,
	{ "token-command", 0, OPTION_TEXT, offsetof(struct context_options, token_command),
	    "COMMAND", "Run this shell command to get an OIDC token", NULL },
	{ "regions", 0, OPTION_COMMA_LIST, offsetof(struct context_options, regions), "LIST",
	    "Send the commands for these regions to this cluster; they stay unless you give "
	    "another list, which may be empty",
	    NULL },
	{ 0 } };

#define CONTEXT(ident, word, arguments_, n, summary_, about_, table) \
	const struct command command_auth_context_##ident = { \
		.name = "auth context " word, \
		.arguments = arguments_, \
		.args_min = n, \
		.args_max = n, \
		.summary = summary_, \
		.about = about_, \
		.options = table, \
		.options_size = sizeof(struct context_options), \
		.run = run_##ident, \
	}

CONTEXT(list, "list", "", 0, "List contexts",
    "Contexts are stored in the file named by REGENT_CONTEXTS, or in "
    "~/.config/regent/contexts.yaml.",
    list_table);
CONTEXT(use, "use", "NAME", 1, "Set the current context",
    "The following take precedence over the current context, in this order: --socket, --server, "
    "--context, REGENT_SERVER, REGENT_SOCKET and REGENT_CONTEXT.",
    NULL);
CONTEXT(set, "set", "NAME", 1, "Create or update a context",
    "A context is a name for a cluster's connection settings: either --server with --pki-dir, "
    "--server kubernetes://NAMESPACE, or --socket. This command does not contact the cluster. If "
    "contexts list --regions, each command goes to the cluster of its region, and status, lists, "
    "apply, and changes of all regions go to several. See regent help multi-region.",
    set_table);
CONTEXT(delete, "delete", "NAME", 1, "Delete a context", NULL, NULL);
