/* A conversation with a controller. */
#include "cli/client/client.h"

#include <stdarg.h>

#include "cli/client/connection.h"
#include "cli/core/input_file.h"
#include "regent/version.h"

enum {
	FRAME_HEADER = 4,
	CLIENT_TIMEOUT_S = 10,
	CLIENT_ROWS_MAX = 1 << 20, /* of one list */
};

struct client {
	struct arena *arena;
	struct link link;
	struct pki *pki; /* NULL = on this machine */
	int64_t timeout_ns;
	bool json, stale;
	bool told; /* how old it is: once, not with each page of a list */
	uint64_t id; /* of the last request */
	struct str cluster; /* its id */
	struct buf in; /* bytes that were read and not yet taken */
	/* While it is not open, what went wrong waits here: the next server may
	 * answer. */
	bool open;
	struct buf said;
};

static const char *asks; /* as client_asks said */

void
client_asks(const char *context)
{
	asks = context;
}

enum exit_code
client_complain(enum exit_code code, const char *fmt, ...)
{
	struct buf out = { 0 };
	va_list ap;

	buf_add_c(&out, "regent: ");
	if (asks != NULL)
		buf_printf(&out, "%s: ", asks);
	va_start(ap, fmt);
	buf_vprintf(&out, fmt, ap);
	va_end(ap);
	buf_add_byte(&out, '\n');
	command_complain(&out);
	buf_fini(&out);
	return code;
}

enum exit_code
client_complain_diag(enum exit_code code, const struct diag *diag)
{
	char text[DIAG_FILE_MAX + DIAG_TEXT_MAX + 32];

	diag_format(diag, text, sizeof(text));
	return client_complain(code, "%s", text);
}

enum exit_code
client_read(struct arena *arena, const char *file, size_t max, struct str *ret)
{
	struct diag diag = { 0 };
	struct str text;
	enum err e = policy_text(arena, file, &text, &diag);

	if (e == OK && text.len > max)
		e = err_set(&diag, ERR_LIMIT, "%s: larger than %zu bytes", file,
		    max);
	if (e == OK) {
		*ret = text;
		return EXIT_OK;
	}
	return client_complain_diag(EXIT_REFUSED, &diag);
}

/* -- bytes ------------------------------------------------------------------------ */

/* Ends with `code`, and the reason. */
static enum exit_code PRINTF_LIKE(3, 4)
client_fail(struct client *client, enum exit_code code, const char *fmt, ...)
{
	struct buf text = { 0 };
	va_list ap;

	va_start(ap, fmt);
	buf_vprintf(&text, fmt, ap);
	va_end(ap);
	if (client->open)
		code = client_complain(code, "%s", buf_cstr(&text));
	else
		buf_add_str(&client->said, buf_str(&text));
	buf_fini(&text);
	return code;
}

static enum exit_code
client_lost(struct client *client, const struct diag *diag)
{
	if (diag->code == ERR_TIMEOUT)
		return client_fail(client, EXIT_UNKNOWN, client->open ?
		    "no answer in time: if it was a change, it may have been "
		    "made or not" : "no answer in time");
	return client_fail(client, diag->code == ERR_DENIED ? EXIT_REFUSED :
	    EXIT_UNREACHABLE, "%s", diag->text);
}

static enum exit_code
client_send(struct client *client, struct str bytes)
{
	unsigned char header[FRAME_HEADER] = {
		(unsigned char)(bytes.len >> 24),
		(unsigned char)(bytes.len >> 16),
		(unsigned char)(bytes.len >> 8),
		(unsigned char)bytes.len,
	};
	struct diag diag = { 0 };

	if (link_send(&client->link, header, sizeof(header), &diag) != OK ||
	    link_send(&client->link, bytes.p, bytes.len, &diag) != OK)
		return client_lost(client, &diag);
	return EXIT_OK;
}

static enum exit_code
client_receive(struct client *client, int64_t deadline,
    struct wire_message *ret)
{
	const unsigned char *p;
	struct diag diag = { 0 };
	size_t len = 0;
	char *copy;

	for (;;) {
		p = (const unsigned char *)client->in.data;
		if (client->in.len >= FRAME_HEADER) {
			len = bytes_get_u32(p);
			if (len > WIRE_ADMIN_MAX)
				return client_fail(client, EXIT_UNREACHABLE,
				    "what answers is no controller");
			if (client->in.len >= FRAME_HEADER + len)
				break;
		}
		if (link_read(&client->link, deadline, &client->in, &diag) !=
		    OK)
			return client_lost(client, &diag);
	}
	copy = arena_memdup(client->arena, p + FRAME_HEADER, len);
	client->in.len -= FRAME_HEADER + len;
	memmove(client->in.data, client->in.data + FRAME_HEADER + len,
	    client->in.len);
	if (wire_decode(client->arena, str_from(copy, len),
	    WIRE_CHANNEL_ADMIN, ret, &diag) != OK)
		return client_fail(client, EXIT_UNREACHABLE, "answer: %s",
		    diag.text);
	return EXIT_OK;
}

/* -- conversation ------------------------------------------------------------------ */

static enum exit_code
client_hello(struct client *client, int64_t deadline)
{
	const struct wire_field *fields = WIRE_FIELDS(hello,
	    .protocol = value_int(WIRE_PROTOCOL),
	    .program = value_string_c("regent " REGENT_VERSION));
	struct wire_message message;
	struct buf bytes = { 0 };
	struct diag diag = { 0 };
	enum exit_code code;

	if (wire_encode_fields(WIRE_HELLO, fields, str_from("", 0), &bytes,
	    &diag) != OK)
		return client_fail(client, EXIT_USAGE, "%s", diag.text);
	/* Whoever does not want us has said why before it closed. */
	IGNORE_RESULT(client_send(client, buf_str(&bytes)));
	buf_clear(&client->said);
	buf_fini(&bytes);
	code = client_receive(client, deadline, &message);
	if (code == EXIT_OK && message.type == WIRE_ANSWER) { /* refused */
		struct wire_answer said;

		wire_answer_read(message.fields, &said);
		code = client_fail(client, EXIT_REFUSED, STR_FMT,
		    STR_ARG(said.text));
	}
	if (code == EXIT_OK && message.type != WIRE_WELCOME)
		code = client_fail(client, EXIT_UNREACHABLE,
		    "what answers is no controller");
	if (code == EXIT_OK) {
		struct wire_welcome said;

		wire_welcome_read(message.fields, &said);
		client->cluster = said.cluster;
	}
	return code;
}

static enum exit_code
open_local(struct client *client, const char *path)
{
	struct diag diag = { 0 };
	enum exit_code code;

	if (link_local(path, &client->link, &diag) == OK) {
		code = client_hello(client, clock_mono_ns() +
		    client->timeout_ns);
		return code == EXIT_OK ? code : client_complain(code, "%s",
		    buf_cstr(&client->said));
	}
	if (diag.code == ERR_DENIED)
		return client_complain(EXIT_UNREACHABLE, "%s: only root and "
		    "the controller's user may talk to it", path);
	return client_complain(EXIT_UNREACHABLE, "no controller at %s (%s): "
	    "--socket or REGENT_SOCKET names another, --server one on another "
	    "machine", path, diag.text);
}

/* Our own certificate is looked at first: controllers only say that they do not
 * want it. */
static enum exit_code
open_pki(struct client *client, const char *folder)
{
	char until[RFC3339_MAX];
	struct diag diag = { 0 };

	if (pki_open(folder, &client->pki, &diag) != OK)
		return client_complain_diag(EXIT_USAGE, &diag);
	if (clock_wall_ns() < pki_until_ns(client->pki))
		return EXIT_OK;
	clock_format_rfc3339(pki_until_ns(client->pki), until);
	return client_complain(EXIT_REFUSED, "%s: the certificate expired at "
	    "%s", folder, until);
}

/* Each of the servers has its share of the time. */
static enum exit_code
open_remote(struct client *client, const struct context *where)
{
	enum exit_code code = open_pki(client, where->pki), last;
	int64_t end = clock_mono_ns() + client->timeout_ns;
	struct buf all = { 0 };
	size_t i;

	if (code != EXIT_OK)
		return code;
	code = EXIT_UNREACHABLE;
	for (i = 0; i < where->n_servers; i++) {
		int64_t now = clock_mono_ns(), deadline = now +
		    MAX(end - now, 0) / (int64_t)(where->n_servers - i);
		struct diag diag = { 0 };

		buf_clear(&client->said);
		buf_clear(&client->in);
		last = link_remote(where->servers[i], client->pki, deadline,
		    &client->link, &diag) == OK ?
		    client_hello(client, deadline) : client_lost(client,
		    &diag);
		if (last == EXIT_OK)
			break;
		link_close(&client->link);
		if (last == EXIT_REFUSED)
			code = last;
		buf_printf(&all, "%s%s: %s", i == 0 ? "" : "; ",
		    where->servers[i], buf_cstr(&client->said));
	}
	if (i < where->n_servers)
		code = EXIT_OK;
	else
		code = client_complain(code, "%s", buf_cstr(&all));
	buf_fini(&all);
	return code;
}

/* What the options say of it. */
static struct context
asked_context(const struct client_options *options)
{
	return (struct context){ options->context, options->socket,
		options->servers.items, options->servers.n, options->pki };
}

bool
client_asks_all(const struct client_options *options)
{
	const struct context asked = asked_context(options);

	return contexts_are_all(&asked);
}

enum exit_code
client_open(const struct client_options *options, struct arena *arena,
    struct client **ret)
{
	const struct context asked = asked_context(options);
	struct diag diag = { 0 };
	struct context where;
	struct client *client;
	enum exit_code code;

	if (contexts_choose(arena, &asked, &where, &diag) != OK)
		return client_complain_diag(EXIT_USAGE, &diag);
	client = mem_zalloc(sizeof(*client));
	client->link.fd = -1;
	client->arena = arena;
	client->json = options->json;
	client->stale = options->stale;
	client->timeout_ns = options->timeout_ns > 0 ? options->timeout_ns :
	    CLIENT_TIMEOUT_S * NS_PER_S;
	code = where.socket != NULL ? open_local(client, where.socket) :
	    open_remote(client, &where);
	client->open = code == EXIT_OK;
	if (code == EXIT_OK)
		*ret = client;
	else
		client_close(client);
	return code;
}

void
client_close(struct client *client)
{
	if (client == NULL)
		return;
	link_close(&client->link);
	pki_close(client->pki);
	buf_fini(&client->in);
	buf_fini(&client->said);
	mem_free(client);
}

enum exit_code
client_ask(struct client *client, const char *cmd, struct value args,
    struct str body)
{
	char name[2 * sizeof(uint64_t) + 1];
	uint64_t random = rng_os_u64();
	struct wire_message sent;
	struct buf bytes = { 0 };
	struct diag diag = { 0 };
	enum exit_code code;
	enum err e;

	hex_encode(&random, sizeof(random), name);
	if (client->stale)
		args = value_object_with(client->arena, args,
		    value_string_c("stale"), value_bool(true));
	e = wire_encode_fields(WIRE_REQUEST, WIRE_FIELDS(request,
	    .id = value_int((int64_t)++client->id),
	    .cmd = value_string_c(cmd),
	    .args = args,
	    .client = value_string_c(name),
	    .seq = value_int(1),
	    .timeout_ms = value_int(client->timeout_ns / NS_PER_MS)),
	    body, &bytes, &diag);
	/* A controller closes the connection without a word when it cannot read
	 * what it gets, such as an argument that is not UTF-8. */
	if (e == OK)
		e = wire_decode(client->arena, buf_str(&bytes),
		    WIRE_CHANNEL_ADMIN, &sent, &diag);
	code = e != OK ? client_complain(EXIT_USAGE, "the arguments cannot be "
	    "sent: %s", diag.text) :
	    client_send(client, buf_str(&bytes));
	buf_fini(&bytes);
	return code;
}

static enum exit_code
code_of(enum err e)
{
	switch (e) {
	case OK:
		return EXIT_OK;
	case ERR_NOLEADER:
	case ERR_NOTLEADER:
		return EXIT_NOLEADER;
	case ERR_TIMEOUT:
		return EXIT_UNKNOWN;
	case ERR_NOTFOUND:
		return EXIT_NOTFOUND;
	case ERR_BUSY:
		return EXIT_BUSY;
	default:
		return EXIT_REFUSED;
	}
}

/* Programs read how old it is in each object, people beside them all. */
static struct value
with_age(struct arena *arena, struct value result, struct value stale_ms)
{
	struct value *items;

	if (result.tag == VALUE_OBJECT)
		return value_object_with(arena, result,
		    value_string_c("stale_ms"), stale_ms);
	if (result.tag != VALUE_ARRAY)
		return result;
	items = arena_array(arena, result.len, sizeof(*items));
	for (uint32_t i = 0; i < result.len; i++)
		items[i] = result.items[i].tag == VALUE_OBJECT ?
		    with_age(arena, result.items[i], stale_ms) :
		    result.items[i];
	return value_array(items, result.len);
}

/* It may name what others wrote. */
static const char *
harmless(struct arena *arena, struct str text)
{
	struct buf out = { 0 };
	const char *ret;

	show_text(value_string(text), &out);
	ret = arena_strdup(arena, buf_cstr(&out));
	buf_fini(&out);
	return ret;
}

enum exit_code
client_hear(struct client *client, bool wait, struct client_answer *ret)
{
	int64_t deadline = wait ? 0 : clock_mono_ns() + client->timeout_ns +
	    NS_PER_S;
	struct wire_message message;
	struct wire_answer said;
	enum exit_code code;
	bool aged;

	do {
		code = client_receive(client, deadline, &message);
		if (code != EXIT_OK)
			return code;
		wire_answer_read(message.fields, &said);
	} while (message.type != WIRE_ANSWER || said.id != client->id);
	ret->code = err_from_name(arena_strndup(client->arena, said.code.p,
	    said.code.len));
	ret->text = harmless(client->arena, said.text);
	aged = client->json && value_defined(said.stale_ms);
	ret->result = aged ? with_age(client->arena, said.result,
	    said.stale_ms) : said.result;
	ret->body = message.body;
	ret->more = said.more;
	ret->next = said.next;
	if (ret->code == OK && ret->text[0] != '\0' && !aged && !client->told)
		IGNORE_RESULT(client_complain(EXIT_OK, "%s", ret->text));
	client->told |= value_defined(said.stale_ms);
	return EXIT_OK;
}

enum exit_code
client_refused(const struct client_answer *answer)
{
	return client_complain(code_of(answer->code), "%s", answer->text);
}

enum exit_code
client_answer(struct client *client, bool wait, struct client_answer *ret)
{
	enum exit_code code = client_hear(client, wait, ret);

	return code == EXIT_OK && ret->code != OK ? client_refused(ret) : code;
}

uint64_t
client_version(const char *text)
{
	uint64_t version;

	return str_to_u64(str_from_c(text), &version) ? version : 0;
}

void
client_use(struct client *client, struct arena *arena)
{
	client->arena = arena;
}

enum exit_code
client_call(const struct client_options *options, struct arena *arena,
    const char *cmd, struct value args, struct str body,
    struct value *ret_result)
{
	struct client_answer answer;
	struct client *client;
	enum exit_code code = client_open(options, arena, &client);

	if (code != EXIT_OK)
		return code;
	code = client_ask(client, cmd, args, body);
	if (code == EXIT_OK)
		code = client_answer(client, false, &answer);
	if (code == EXIT_OK)
		*ret_result = answer.result;
	client_close(client);
	return code;
}

enum exit_code
client_list(const struct client_options *options, struct arena *arena,
    const char *cmd, struct value args, uint64_t limit, struct client_rows *ret)
{
	uint64_t max = limit == 0 ? CLIENT_ROWS_MAX : limit;
	struct client_answer answer = { .next = STR("") };
	VEC(struct value) rows = { 0 };
	struct client *client;
	enum exit_code code = client_open(options, arena, &client);

	if (code != EXIT_OK)
		return code;
	do {
		code = client_ask(client, cmd, value_merge(arena, args,
		    wire_object(arena, (struct wire_field[]){
		    { "cursor", answer.next.len == 0 ? VALUE_UNDEF :
			value_string(answer.next) },
		    { "limit", limit == 0 ? VALUE_UNDEF :
			wire_u64(arena, limit - rows.n) },
		    { NULL, VALUE_UNDEF } })), STR(""));
		if (code == EXIT_OK)
			code = client_answer(client, false, &answer);
		for (uint32_t i = 0; code == EXIT_OK && i < answer.result.len;
		    i++)
			avec_push(arena, &rows, answer.result.items[i]);
	} while (code == EXIT_OK && answer.next.len != 0 && rows.n < max);
	*ret = (struct client_rows){ value_array(rows.items, rows.n),
		client->cluster, answer.next.len != 0 };
	client_close(client);
	return code;
}
