/* The commands that give controllers a name. */
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/file.h>

#include "cli/client/client.h"

/* -- commands ----------------------------------------------------------------------- */

struct change {
	struct contexts contexts;
	const char *file;
	int lock; /* held until the program ends */
};

/* Whoever changes them, too, waits: what it reads has our change then. The file
 * itself is replaced, so that another one is locked. */
static enum err
change_lock(const struct call *call, struct change *change, struct diag *diag)
{
	const char *slash = strrchr(change->file, '/');
	const char *beside = arena_printf(call->arena, "%s.lock", change->file);
	enum err e = OK;

	if (slash != NULL && slash != change->file)
		e = file_make_dirs(arena_strndup(call->arena, change->file,
		    (size_t)(slash - change->file)), diag);
	if (e != OK)
		return e;
	change->lock = open(beside, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
	if (change->lock < 0)
		return err_errno(diag, beside);
	while (flock(change->lock, LOCK_EX) != 0)
		if (errno != EINTR)
			return err_errno(diag, beside);
	return OK;
}

static enum exit_code
contexts_open(const struct call *call, bool changes, struct change *change)
{
	struct diag diag = { 0 };

	change->file = contexts_file(call->arena);
	if (change->file == NULL)
		return client_complain(EXIT_USAGE, "neither REGENT_CONTEXTS "
		    "nor HOME says where contexts are kept");
	if (changes && change_lock(call, change, &diag) != OK)
		return client_complain_diag(EXIT_FAILED, &diag);
	if (contexts_read(call->arena, change->file, &change->contexts,
	    &diag) != OK)
		return client_complain_diag(EXIT_USAGE, &diag);
	return EXIT_OK;
}

static enum exit_code
change_begin(const struct call *call, struct change *change)
{
	return contexts_open(call, true, change);
}

static enum exit_code
change_end(const struct change *change)
{
	struct buf text = { 0 };
	struct diag diag = { 0 };
	enum err e;

	contexts_format(&change->contexts, &text);
	e = file_write_atomic(change->file, text.data, text.len, &diag);
	buf_fini(&text);
	return e == OK ? EXIT_OK : client_complain_diag(EXIT_FAILED, &diag);
}

static enum exit_code
change_find(const struct call *call, struct change *change,
    struct context **ret)
{
	enum exit_code code = change_begin(call, change);

	if (code != EXIT_OK)
		return code;
	*ret = contexts_find(&change->contexts, call->args[0]);
	return *ret != NULL ? EXIT_OK : client_complain(EXIT_NOTFOUND,
	    "there is no context %s", call->args[0]);
}

static enum exit_code
run_list(const struct call *call)
{
	static const struct show_column columns[] = {
		{ "CURRENT", "current", false },
		{ "CONTEXT", "context", false },
		{ "AT", "at", false },
		{ "PKI", "pki", false },
		{ NULL, NULL, false },
	};
	struct change *all = arena_zalloc(call->arena, sizeof(*all));
	const struct contexts *contexts = &all->contexts;
	enum exit_code code = contexts_open(call, false, all);
	struct value *rows;

	if (code != EXIT_OK)
		return code;
	rows = arena_array(call->arena, contexts->n, sizeof(*rows));
	for (size_t i = 0; i < contexts->n; i++) {
		const struct context *c = &contexts->items[i];
		struct buf at = { 0 };

		for (size_t k = 0; k < c->n_servers; k++)
			buf_printf(&at, "%s%s", k == 0 ? "" : ",",
			    c->servers[k]);
		rows[i] = wire_object(call->arena, (struct wire_field[]){
		    { "current", value_bool(contexts->current != NULL &&
			strcmp(contexts->current, c->name) == 0) },
		    { "context", value_string_c(c->name) },
		    { "at", value_string_c(c->socket != NULL ? c->socket :
			arena_strdup(call->arena, buf_cstr(&at))) },
		    { "pki", wire_text_c(c->pki) },
		    { NULL, VALUE_UNDEF } });
		buf_fini(&at);
	}
	show_rows(call->options, value_array(rows, contexts->n), columns);
	return EXIT_OK;
}

static enum exit_code
run_use(const struct call *call)
{
	struct change *change = arena_zalloc(call->arena, sizeof(*change));
	struct context *found;
	enum exit_code code = change_find(call, change, &found);

	if (code != EXIT_OK)
		return code;
	change->contexts.current = found->name;
	code = change_end(change);
	if (code == EXIT_OK && contexts_overruled() != NULL)
		IGNORE_RESULT(client_complain(EXIT_OK, "%s is set, and goes before "
		    "it", contexts_overruled()));
	return code;
}

/* As a path that means the same in every folder, also where nothing is there yet. */
static const char *
whole_path(const struct call *call, const char *path)
{
	char *whole = path == NULL ? NULL : realpath(path, NULL);
	char *here = path == NULL || path[0] == '/' ? NULL :
	    realpath(".", NULL);
	const char *kept = path;

	if (whole != NULL)
		kept = arena_strdup(call->arena, whole);
	else if (here != NULL)
		kept = arena_printf(call->arena, "%s/%s", here, path);
	free(whole);
	free(here);
	return kept;
}

static enum exit_code
run_set(const struct call *call)
{
	const struct client_options *options = call->options;
	struct change *change = arena_zalloc(call->arena, sizeof(*change));
	struct contexts *contexts = &change->contexts;
	enum exit_code code = change_begin(call, change);
	struct diag diag = { 0 };
	struct context *context;

	if (code != EXIT_OK)
		return code;
	if (contexts_check_name(str_from_c(call->args[0]), &diag) != OK)
		return command_usage(call->command, "%s", diag.text);
	if ((options->socket != NULL) == (options->servers.n != 0))
		return command_usage(call->command,
		    "either --server or --socket is due");
	if (options->servers.n > CONTEXT_SERVERS_MAX)
		return command_usage(call->command, "more than %d servers",
		    CONTEXT_SERVERS_MAX);
	context = contexts_find(contexts, call->args[0]);
	if (context == NULL && contexts->n == CONTEXTS_MAX)
		return client_complain(EXIT_REFUSED, "more than %d contexts",
		    CONTEXTS_MAX);
	if (context == NULL)
		context = &contexts->items[contexts->n++];
	*context = (struct context){
		.name = call->args[0],
		.socket = whole_path(call, options->socket),
		.servers = options->servers.items,
		.n_servers = options->servers.n,
		.pki = whole_path(call, options->pki),
	};
	return change_end(change);
}

static enum exit_code
run_delete(const struct call *call)
{
	struct change *change = arena_zalloc(call->arena, sizeof(*change));
	struct contexts *contexts = &change->contexts;
	struct context *found;
	enum exit_code code = change_find(call, change, &found);

	if (code != EXIT_OK)
		return code;
	if (contexts->current != NULL &&
	    strcmp(contexts->current, found->name) == 0)
		contexts->current = NULL;
	*found = contexts->items[--contexts->n];
	return change_end(change);
}

/* -- the table ------------------------------------------------------------------------ */

static const struct option list_table[] = { CLIENT_OPTION_JSON, { 0 } };
static const struct option set_table[] = { CLIENT_OPTIONS_WHERE, { 0 } };

#define CONTEXT(ident, word, arguments_, n, summary_, about_, table) \
	const struct command command_context_##ident = { \
		.name = "context " word, \
		.arguments = arguments_, \
		.args_min = n, \
		.args_max = n, \
		.summary = summary_, \
		.about = about_, \
		.options = table, \
		.options_size = sizeof(struct client_options), \
		.run = run_##ident, \
	}

CONTEXT(list, "list", "", 0, "List contexts",
    "Contexts are stored in the file named by REGENT_CONTEXTS, or in "
    "~/.config/regent/contexts.yaml.",
    list_table);
CONTEXT(use, "use", "NAME", 1, "Set the current context",
    "The following take precedence over the current context, in this order: "
    "--socket, --server, --context, REGENT_SERVER, REGENT_SOCKET and "
    "REGENT_CONTEXT.", NULL);
CONTEXT(set, "set", "NAME", 1, "Create or update a context",
    "A context is a name for a cluster's connection settings: either --server "
    "with --pki, or --socket. This command does not contact the cluster. "
    "With --context all, status, cluster status and the list commands query "
    "every context in turn and continue if one is unreachable. bundle push "
    "and bundle rollback run in every cluster that has the region, stop at "
    "the first failure, and report which clusters were changed.",
    set_table);
CONTEXT(delete, "delete", "NAME", 1, "Delete a context", NULL, NULL);
