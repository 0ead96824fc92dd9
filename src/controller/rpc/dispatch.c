/* Requests: from the admin socket or from another member, answered here or at
 * the leader. Which, and whether there is another try, is decided in course.c.
 *
 * Each ends in one last answer, whatever is lost on the way: a client that
 * hears nothing could not know whether to ask again. What the leader did is
 * answered once this member has applied it too, so that who wrote here reads
 * here what was written. */
#include <assert.h>
#include <stdarg.h>
#include <stdio.h>

#include "controller/internal.h"

struct request *
request_new(struct controller *c)
{
	struct arena *arena = arena_new();
	struct request *request = arena_zalloc(arena, sizeof(*request));

	request->c = c;
	request->arena = arena;
	request->stale_ms = VALUE_UNDEF;
	request->since_ns = clock_mono_ns();
	return request;
}

void
request_free(struct request *request)
{
	net_timer_free(request->retry);
	if (request->data_free != NULL)
		request->data_free(request->data);
	arena_free(request->arena);
}

enum err
request_need(struct str said, const char *name, struct diag *diag)
{
	return said.p != NULL ? OK : err_set(diag, ERR_INVAL,
	    "field \"%s\" is missing", name);
}

struct state_view *
request_view(struct request *request)
{
	struct state_view *view;
	struct diag diag = { 0 };

	if (state_view_open(request->c->state, &view, &diag) == OK)
		return view;
	request_fail_diag(request, &diag);
	return NULL;
}

size_t
request_limit(const struct request *request, size_t unsaid)
{
	uint64_t limit = request->asked.limit;

	return limit == UINT64_MAX || limit == 0 ? unsaid :
	    MIN(limit, (uint64_t)PAGE_ROWS);
}

/* -- again -------------------------------------------------------------------- */

static void request_dispatch(void *data);

void
request_later(struct request *request)
{
	if (request->retry == NULL)
		request->retry = net_timer_new(&request->c->loop,
		    request_dispatch, request);
	net_timer_start(request->retry, COURSE_RETRY_MS, 0);
}

/* The end without a result, unless there is another try: all of it from the
 * start. */
static void
request_end(struct request *request, enum err code, const char *text)
{
	struct controller *c = request->c;
	const struct course_now now = { .mono_ns = clock_mono_ns(),
		.stopping = c->stopping };
	enum err told;

	if (!course_again(&request->course, code, &now)) {
		told = course_code(&request->course, code);
		request->answer(request, told, told == code ? text :
		    err_text(told), VALUE_UNDEF, 0, false);
		return;
	}
	if (request->data_free != NULL)
		request->data_free(request->data);
	request->data_free = NULL;
	request_later(request);
}

void
request_fail(struct request *request, enum err code, const char *fmt, ...)
{
	char text[DIAG_TEXT_MAX];
	va_list ap;

	va_start(ap, fmt);
	IGNORE_RESULT(vsnprintf(text, sizeof(text), fmt, ap));
	va_end(ap);
	utf8_mend(text);
	request_end(request, code, text);
}

void
request_fail_diag(struct request *request, const struct diag *diag)
{
	char text[DIAG_TEXT_MAX + DIAG_FILE_MAX];

	diag_format(diag, text, sizeof(text));
	request_end(request, diag->code, text);
}

void
request_done(struct request *request, struct value result, uint64_t revision)
{
	request->answer(request, OK, request->note, result, revision, false);
}

/* -- at the leader ---------------------------------------------------------- */

/* The leader's answer to what we sent on. */
struct forwarded {
	struct request *request;
	struct value result;
	uint64_t revision;
};

static void
forwarded_end(void *data)
{
	struct forwarded *f = data;

	if (f->request->c->applied_revision < f->revision)
		request_fail(f->request, ERR_TIMEOUT, "it was done, but this "
		    "member is behind and does not show it yet");
	else
		request_done(f->request, f->result, f->revision);
}

unsigned
request_left_ms(const struct request *request)
{
	int64_t left_ns = request->course.deadline_ns - clock_mono_ns();

	return (unsigned)MAX(left_ns / NS_PER_MS, (int64_t)1);
}

static void
forwarded_answer(enum err e, const unsigned char *bytes, size_t len, void *data)
{
	struct request *request = data;
	struct forwarded *f = arena_zalloc(request->arena, sizeof(*f));
	struct wire_forwarded said;
	struct wire_message message;
	struct diag diag = { 0 };
	struct str copy;
	enum err code;

	if (e != OK) {
		request_fail(request, e, "%s", err_text(e));
		return;
	}
	copy = str_from(arena_memdup(request->arena, bytes, len), len);
	e = wire_decode(request->arena, copy, WIRE_CHANNEL_PEER, &message,
	    &diag);
	if (e == OK && message.type != WIRE_FORWARDED)
		e = err_set(&diag, ERR_INVAL, "the leader answered with a %s",
		    wire_type_name(message.type));
	if (e != OK) {
		request_fail_diag(request, &diag);
		return;
	}
	wire_forwarded_read(message.fields, &said);
	code = err_from_name(arena_strndup(request->arena, said.code.p,
	    said.code.len));
	if (code != OK) {
		request_end(request, code, said.text.len == 0 ? NULL :
		    arena_strndup(request->arena, said.text.p,
		    said.text.len));
		return;
	}
	request->reply = message.body;
	if (said.next.len != 0 && request->member != 0)
		request->cursor = str_from_c(arena_printf(request->arena,
		    "%llu:" STR_FMT, (unsigned long long)request->member,
		    STR_ARG(said.next)));
	f->request = request;
	f->result = said.result;
	f->revision = said.revision;
	if (said.text.len != 0)
		request->note = arena_strndup(request->arena, said.text.p,
		    said.text.len);
	/* Who wrote here reads here what was written. */
	replica_wait(request->c, f->revision, request_left_ms(request),
	    forwarded_end, f);
}

enum err
request_encode(const struct request *request, struct value args,
    struct buf *ret, struct diag *diag)
{
	const struct wire_field *fields = WIRE_FIELDS(forward,
	    .cmd = value_string_c(request->command->name), .args = args,
	    .client = row_text(request->client),
	    .seq = request->client.len == 0 ?
		VALUE_UNDEF :
		wire_u64(request->arena, request->seq),
	    .principal = value_string(request->principal),
	    .role = value_string_c(request->ruled ? "granted" : "admin"));

	return wire_encode_fields(WIRE_FORWARD, fields, request->body, ret,
	    diag);
}

static enum err
send_to(struct request *request, uint64_t member, struct value args,
    struct diag *diag)
{
	struct buf bytes = { 0 };
	enum err e = request_encode(request, args, &bytes, diag);

	if (e == OK)
		e = cluster_request(request->c->cluster, member, bytes.data,
		    bytes.len, request_left_ms(request), forwarded_answer,
		    request);
	buf_fini(&bytes);
	return e;
}

void
request_send(struct request *request, uint64_t member, struct value args)
{
	struct diag diag = { 0 };
	enum err e;

	request->member = member;
	e = send_to(request, member, args, &diag);
	if (e != OK)
		request_fail(request, e,
		    "member %llu has it, and cannot be "
		    "asked: %s",
		    (unsigned long long)member,
		    diag.text[0] != '\0' ? diag.text : err_text(e));
}

static void
request_forward(struct request *request)
{
	struct diag diag = { 0 };
	enum err e = send_to(request, cluster_leader(request->c->cluster),
	    request->args, &diag);

	if (e == ERR_CLOSED)
		request_fail(request, ERR_NOLEADER, "%s",
		    err_text(ERR_NOLEADER));
	else if (e != OK)
		request_fail(request, e, "%s",
		    diag.text[0] != '\0' ? diag.text : err_text(e));
}

/* -- who may ------------------------------------------------------------------ */

enum {
	REFUSED_MAX = 20, /* refusals in the audit, of one period */
	REFUSED_PERIOD_S = 60,
};

static void
noted(enum err e, const struct state_result *result, void *data)
{
	UNUSED(data);
	if (e != OK || result->code != OK)
		log_warn("a refusal is not in the audit: %s",
		    err_text(e != OK ? e : result->code));
}

/* Who tries again and again fills the log of this member, and not the audit of
 * all. */
static void
note_refusal(struct request *request, const char *text)
{
	struct controller *c = request->c;
	int64_t now = clock_mono_ns();
	struct state_command command = {
		.kind = STATE_AUDIT,
		.principal = request->principal,
		.args = wire_object(request->arena, ARGS_FIELDS(audit,
		    .event = value_string_c("refused"),
		    .key = wire_text(request->asked.key),
		    .text = value_string_c(text))),
	};
	struct diag diag = { 0 };

	if (now - c->refused_ns > REFUSED_PERIOD_S * NS_PER_S) {
		c->refused_ns = now;
		c->n_refused = 0;
	}
	if (c->n_refused++ < REFUSED_MAX &&
	    replica_submit(c, &command, noted, NULL, &diag) != OK)
		log_warn("a refusal is not in the audit: %s", diag.text);
}

/* Runs the command, if who asks may. If not, that is the answer, and the audit shows
 * who tried to change something. */
static void
request_run(struct request *request)
{
	struct diag diag = { 0 };

	if (people_may(request, &diag) == OK) {
		request->command->run(request);
		return;
	}
	log_warn("refused: %s", diag.text);
	if (diag.code == ERR_DENIED && request->command->where == ADMIN_LEADER &&
	    request->command->role != ROW_VIEWER)
		note_refusal(request, diag.text);
	request_fail_diag(request, &diag);
}

/* -- reading ------------------------------------------------------------------ */

void
request_run_fresh(struct request *request)
{
	request->fresh = true;
	if (request->course.gone)
		request_fail(request, ERR_CANCELLED, "nobody waits for it");
	else
		request_run(request); /* by the roles of that moment, too */
}

static void
request_dispatch(void *data)
{
	struct request *request = data;
	const struct cluster *cluster = request->c->cluster;
	const struct course_now now = { .mono_ns = clock_mono_ns(),
		.stopping = request->c->stopping,
		.leads = cluster_is_leader(cluster),
		.leader = cluster_leader(cluster) };

	switch (course_next(&request->course, &now)) {
	case COURSE_RUN:
		if (!request->fresh && !request->course.forwarded &&
		    (request->command->where == ADMIN_READ ||
			request->command->where == ADMIN_SHARED ||
			request->command->where == ADMIN_LED))
			read_start(request);
		else
			request_run(request);
		break;
	case COURSE_FORWARD:
		request_forward(request);
		break;
	case COURSE_STOPPING:
		request_fail(request, ERR_NOLEADER,
		    "this controller stops; nothing was changed");
		break;
	case COURSE_GONE:
		request_fail(request, ERR_CANCELLED, "nobody waits for it");
		break;
	case COURSE_NO_LEADER:
		request_fail(request, ERR_NOLEADER, "%s",
		    err_text(ERR_NOLEADER));
		break;
	case COURSE_MOVED:
		request_fail(request, ERR_NOTLEADER, "%s",
		    err_text(ERR_NOTLEADER));
		break;
	}
}

/* -- starting ---------------------------------------------------------------- */

static const struct admin_command *
find_command(struct str name)
{
	const struct admin_command *command;

	for (command = admin_commands; command->name != NULL; command++)
		if (str_eq_c(name, command->name))
			return command;
	return NULL;
}

void
request_start(struct request *request, const struct wire_message *message)
{
	static const struct wire_spec specs[] = { ASKED(WIRE_SPEC) };
	struct wire_request said; /* a forwarded one says the same */
	struct diag diag = { 0 };

	wire_request_read(message->fields, &said);
	request->args = value_defined(said.args) ? said.args :
	    value_object_from(NULL, 0);
	request->body = message->body;
	request->client = said.client;
	request->seq = said.seq;
	request->course.numbered = request->client.len != 0;
	request->course.deadline_ns = clock_mono_ns() + NS_PER_MS * (int64_t)
	    MIN(said.timeout_ms == UINT64_MAX ? ADMIN_TIMEOUT_MS :
	    said.timeout_ms, ADMIN_TIMEOUT_MAX_MS);
	request->command = find_command(said.cmd);
	if (request->command == NULL) {
		request_fail(request, ERR_INVAL, "unknown command " STR_FMT,
		    STR_ARG(said.cmd));
		return;
	}
	if (request->course.forwarded &&
	    request->command->where != ADMIN_MEMBERS &&
	    request->command->where != ADMIN_SHARED &&
	    request->command->where != ADMIN_LEADER) {
		request_fail(request, ERR_DENIED,
		    "%s is answered to clients, not to other members",
		    request->command->name);
		return;
	}
	if (wire_check_types(request->args, specs, ARRAY_LEN(specs),
	    request->command->name, &diag) != OK) {
		request_fail_diag(request, &diag);
		return;
	}
	asked_read(request->args, &request->asked);
	request->course.for_leader = request->command->where == ADMIN_LEADER;
	request_dispatch(request);
}

/* -- from other members ------------------------------------------------------ */

static void
answer_member(struct request *request, enum err code, const char *text,
    struct value result, uint64_t revision, bool more)
{
	struct buf bytes = { 0 };
	struct diag diag = { 0 };
	const struct wire_field *fields = WIRE_FIELDS(forwarded,
	    .code = value_string_c(err_name(code)), .text = wire_text_c(text),
	    .result = result, .revision = wire_u64(request->arena, revision),
	    .next = row_text(request->cursor));

	assert(!more); /* nothing that streams is sent on */
	if (wire_encode_fields(WIRE_FORWARDED, fields,
		request->reply.p == NULL ? STR("") : request->reply, &bytes,
		&diag) != OK) {
		log_error("answer to a member: %s", diag.text);
		buf_clear(&bytes);
	}
	cluster_reply(request->owner, bytes.data, bytes.len);
	buf_fini(&bytes);
	request_free(request);
}

void
request_from_member(struct controller *c, const unsigned char *bytes,
    size_t len, struct cluster_reply *reply)
{
	struct request *request = request_new(c);
	struct wire_forward said;
	struct wire_message message;
	struct diag diag = { 0 };
	struct str copy;
	enum err e;

	request->owner = reply;
	request->answer = answer_member;
	request->course.forwarded = true;
	copy = str_from(arena_memdup(request->arena, bytes, len), len);
	e = wire_decode(request->arena, copy, WIRE_CHANNEL_PEER, &message,
	    &diag);
	if (e == OK && message.type == WIRE_SLOTS) {
		slots_answer(c, &message, reply);
		request_free(request);
		return;
	}
	if (e == OK && message.type != WIRE_FORWARD)
		e = err_set(&diag, ERR_INVAL, "a %s is no question",
		    wire_type_name(message.type));
	if (e != OK) {
		request_fail_diag(request, &diag);
		return;
	}
	wire_forward_read(message.fields, &said);
	request->principal = said.principal;
	request->ruled = !str_eq_c(said.role, "admin");
	request_start(request, &message);
}
