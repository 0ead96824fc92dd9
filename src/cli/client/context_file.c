/* Reading and writing the file of contexts. */
#include "cli/client/context_file.h"

#include <stdlib.h>

#include "rego/tool.h"

const char *
contexts_file(struct arena *arena)
{
	const char *file = getenv("REGENT_CONTEXTS");
	const char *config = getenv("XDG_CONFIG_HOME");
	const char *home = getenv("HOME");

	if (file != NULL && file[0] != '\0')
		return file;
	if (config != NULL && config[0] == '/')
		return arena_printf(arena, "%s/regent/contexts.yaml", config);
	return home == NULL || home[0] == '\0' ? NULL :
	    arena_printf(arena, "%s/.config/regent/contexts.yaml", home);
}

struct context *
contexts_find(struct contexts *contexts, const char *name)
{
	for (size_t i = 0; i < contexts->n; i++)
		if (strcmp(contexts->items[i].name, name) == 0)
			return &contexts->items[i];
	return NULL;
}

enum err
contexts_check_name(struct str name, struct diag *diag)
{
	return str_eq_c(name, CONTEXT_ALL) ? err_set(diag, ERR_INVAL,
	    "context's name: " CONTEXT_ALL " stands for all of them") :
	    name_check(NAME_ID, name, "context's name", diag);
}

/* -- reading -------------------------------------------------------------------- */

struct reader {
	struct arena *arena;
	const char *file;
	struct diag *diag;
};

static enum err
wrong(const struct reader *r, const char *where, const char *what)
{
	return err_at(r->diag, ERR_INVAL, r->file, 0, 0, "%s: %s", where, what);
}

/* A text that is not empty. */
static enum err
read_text(const struct reader *r, const char *where, struct value value,
    const char **ret)
{
	struct str text = value.tag == VALUE_STRING ? value_str(value) :
	    STR("");

	if (text.len == 0 || memchr(text.p, '\0', text.len) != NULL)
		return wrong(r, where, "a text is due");
	*ret = arena_strndup(r->arena, text.p, text.len);
	return OK;
}

static enum err
read_servers(const struct reader *r, const char *where, struct value value,
    struct context *context)
{
	const char **servers;

	if (value.tag != VALUE_ARRAY || value.len == 0 ||
	    value.len > CONTEXT_SERVERS_MAX)
		return wrong(r, where, "a list of servers is due");
	servers = arena_array(r->arena, value.len, sizeof(*servers));
	for (uint32_t i = 0; i < value.len; i++) {
		enum err e = read_text(r, where, value.items[i], &servers[i]);

		if (e != OK)
			return e;
	}
	context->servers = servers;
	context->n_servers = value.len;
	return OK;
}

static enum err
read_field(const struct reader *r, struct str key, struct value value,
    struct context *context)
{
	const char *where = arena_printf(r->arena, "%s: " STR_FMT,
	    context->name, STR_ARG(key));

	if (str_eq_c(key, "servers"))
		return read_servers(r, where, value, context);
	if (str_eq_c(key, "socket"))
		return read_text(r, where, value, &context->socket);
	if (str_eq_c(key, "pki"))
		return read_text(r, where, value, &context->pki);
	return wrong(r, where, "there are servers, pki and socket");
}

static enum err
read_context(const struct reader *r, struct str name, struct value value,
    struct context *ret)
{
	struct context context = { NULL };

	if (contexts_check_name(name, r->diag) != OK)
		return ERR_INVAL;
	context.name = arena_strndup(r->arena, name.p, name.len);
	if (value.tag != VALUE_OBJECT)
		return wrong(r, context.name, "servers or a socket are due");
	for (uint32_t i = 0; i < value.len; i++) {
		struct value key = value.pairs[i].key;
		enum err e = read_field(r, key.tag == VALUE_STRING ?
		    value_str(key) : STR("?"), value.pairs[i].val, &context);

		if (e != OK)
			return e;
	}
	if ((context.socket != NULL) == (context.n_servers != 0))
		return wrong(r, context.name,
		    "either servers or a socket are due");
	*ret = context;
	return OK;
}

static enum err
read_all(const struct reader *r, struct value value, struct contexts *ret)
{
	if (value.tag != VALUE_OBJECT)
		return wrong(r, "contexts", "names are due, each with fields");
	if (value.len > CONTEXTS_MAX)
		return wrong(r, "contexts", "too many");
	for (uint32_t i = 0; i < value.len; i++) {
		struct value key = value.pairs[i].key;
		enum err e = read_context(r,
		    key.tag == VALUE_STRING ? value_str(key) : STR(""),
		    value.pairs[i].val, &ret->items[ret->n]);

		if (e != OK)
			return e;
		ret->n++;
	}
	return OK;
}

enum err
contexts_parse(struct arena *arena, struct str text, const char *file,
    struct contexts *ret, struct diag *diag)
{
	const struct reader r = { arena, file, diag };
	struct value all = VALUE_UNDEF;
	enum err e = yaml_to_value(arena, text, file, &all, diag);

	ret->current = NULL;
	ret->n = 0;
	if (e != OK || !value_defined(all) || all.tag == VALUE_NULL)
		return e;
	if (all.tag != VALUE_OBJECT)
		return wrong(&r, "contexts", "fields with values are due");
	for (uint32_t i = 0; e == OK && i < all.len; i++) {
		struct value key = all.pairs[i].key, v = all.pairs[i].val;
		struct str name = key.tag == VALUE_STRING ? value_str(key) :
		    STR("?");

		if (str_eq_c(name, "contexts"))
			e = read_all(&r, v, ret);
		else if (str_eq_c(name, "current"))
			e = read_text(&r, "current", v, &ret->current);
		else
			e = wrong(&r, arena_printf(arena, STR_FMT,
			    STR_ARG(name)), "there are contexts and current");
	}
	if (e == OK && ret->current != NULL &&
	    contexts_find(ret, ret->current) == NULL)
		e = wrong(&r, "current", "there is no such context");
	return e;
}

enum err
contexts_read(struct arena *arena, const char *file, struct contexts *ret,
    struct diag *diag)
{
	struct buf text = { 0 };
	enum err e = file_read(file, CONTEXTS_FILE_MAX, &text, diag);

	if (e == OK || e == ERR_NOTFOUND)
		e = contexts_parse(arena, buf_str(&text), file, ret, diag);
	buf_fini(&text);
	return e;
}

/* -- writing ---------------------------------------------------------------------- */

/* Quoted as in JSON, which YAML reads the same way. */
static void
quote(const char *text, struct buf *out)
{
	value_to_json(value_string_c(text), JSON_COMPACT, out);
}

static void
format_one(const struct context *context, struct buf *out)
{
	buf_add_c(out, "  ");
	quote(context->name, out);
	buf_add_c(out, ":\n");
	if (context->socket != NULL) {
		buf_add_c(out, "    socket: ");
		quote(context->socket, out);
		buf_add_byte(out, '\n');
	}
	for (size_t i = 0; i < context->n_servers; i++) {
		buf_add_c(out, i == 0 ? "    servers: [" : ", ");
		quote(context->servers[i], out);
	}
	if (context->n_servers != 0)
		buf_add_c(out, "]\n");
	if (context->pki != NULL) {
		buf_add_c(out, "    pki: ");
		quote(context->pki, out);
		buf_add_byte(out, '\n');
	}
}

void
contexts_format(const struct contexts *contexts, struct buf *out)
{
	buf_add_c(out, "# Written by regent context; see regent help "
	    "context.\n");
	if (contexts->current != NULL) {
		buf_add_c(out, "current: ");
		quote(contexts->current, out);
		buf_add_byte(out, '\n');
	}
	if (contexts->n != 0)
		buf_add_c(out, "contexts:\n");
	for (size_t i = 0; i < contexts->n; i++)
		format_one(&contexts->items[i], out);
}

/* -- choosing --------------------------------------------------------------------- */

/* The environment's word; an empty one is none. */
static const char *
said(const char *name)
{
	const char *text = getenv(name);

	return text == NULL || text[0] == '\0' ? NULL : text;
}

/* "a:1,b:2" */
static enum err
split_servers(struct arena *arena, const char *text, struct context *ret,
    struct diag *diag)
{
	const char **servers = arena_array(arena, CONTEXT_SERVERS_MAX,
	    sizeof(*servers));
	size_t n = 0;

	while (*text != '\0') {
		size_t len = strcspn(text, ",");

		if (n == CONTEXT_SERVERS_MAX)
			return err_set(diag, ERR_INVAL, "REGENT_SERVER: more "
			    "than %d servers", CONTEXT_SERVERS_MAX);
		if (len != 0)
			servers[n++] = arena_strndup(arena, text, len);
		text += len + (text[len] == ',');
	}
	ret->servers = servers;
	ret->n_servers = n;
	return OK;
}

/* The name of a context, where that is what counts. */
static const char *
named(const struct context *asked)
{
	if (asked->socket != NULL || asked->n_servers != 0)
		return NULL;
	if (asked->name != NULL)
		return asked->name;
	return said("REGENT_SERVER") != NULL || said("REGENT_SOCKET") != NULL ?
	    NULL : said("REGENT_CONTEXT");
}

const char *
contexts_overruled(void)
{
	static const char *const names[] = { "REGENT_SERVER", "REGENT_SOCKET",
		"REGENT_CONTEXT" };

	for (size_t i = 0; i < ARRAY_LEN(names); i++)
		if (said(names[i]) != NULL)
			return names[i];
	return NULL;
}

bool
contexts_are_all(const struct context *asked)
{
	const char *name = named(asked);

	return name != NULL && strcmp(name, CONTEXT_ALL) == 0;
}

/* The context `name`, or the file's own choice where that is NULL. `*ret` stays as
 * it is where there is neither. */
static enum err
remembered(struct arena *arena, const char *name, struct context *ret,
    struct diag *diag)
{
	struct contexts *contexts = arena_zalloc(arena, sizeof(*contexts));
	const char *file = contexts_file(arena);
	const struct context *found;

	if (name != NULL && strcmp(name, CONTEXT_ALL) == 0)
		return err_set(diag, ERR_INVAL, "this command asks one cluster, "
		    "not all: --context NAME says which");
	if (file != NULL && contexts_read(arena, file, contexts, diag) != OK)
		return diag->code;
	if (name == NULL && contexts->current == NULL)
		return OK;
	found = contexts_find(contexts,
	    name != NULL ? name : contexts->current);
	if (found == NULL)
		return err_set(diag, ERR_NOTFOUND, "there is no context %s: "
		    "see regent context list", name);
	*ret = *found;
	return OK;
}

enum err
contexts_choose(struct arena *arena, const struct context *asked,
    struct context *ret, struct diag *diag)
{
	const char *name = named(asked);
	struct context where = { .socket = asked->socket };
	enum err e = OK;

	if (asked->socket == NULL && asked->n_servers != 0) {
		where.servers = asked->servers;
		where.n_servers = asked->n_servers;
	} else if (asked->socket == NULL) {
		if (name == NULL && said("REGENT_SERVER") != NULL)
			e = split_servers(arena, said("REGENT_SERVER"), &where,
			    diag);
		else if (name == NULL && said("REGENT_SOCKET") != NULL)
			where.socket = said("REGENT_SOCKET");
		else
			e = remembered(arena, name, &where, diag);
	}
	if (e != OK)
		return e;
	if (where.n_servers == 0 && where.socket == NULL)
		where.socket = CONTEXT_SOCKET_DEFAULT;
	if (asked->pki != NULL)
		where.pki = asked->pki;
	else if (where.pki == NULL)
		where.pki = said("REGENT_PKI");
	if (where.socket == NULL && where.pki == NULL)
		return err_set(diag, ERR_INVAL, "%s is another machine's: "
		    "--pki or REGENT_PKI names the folder with your "
		    "certificate", where.servers[0]);
	*ret = where;
	return OK;
}
