/* What can be asked of a controller, and the answers.
 *
 * What reads is answered from what this member applied, so any member can do
 * it, also without a leader; it may be a moment behind. What changes something
 * runs at the leader and is answered when it was applied. Whether it is
 * allowed is for the state to say, when it applies it: a check here would be
 * of a state that another command may change first, and every member must come
 * to the same. */
#include <stdio.h>

#include "controller/dashboard/overview.h"
#include "controller/server/external_metrics.h"
#include "controller/replica/history_writer.h"
#include "decision/pipeline/pipeline.h"
#include "regent/version.h"

/* -- reading ------------------------------------------------------------------ */

static void
answer_value(struct request *request, enum err e, struct value result,
    const struct diag *diag)
{
	if (e == OK)
		request_done(request, result, 0);
	else
		request_fail_diag(request, diag);
}

/* An agent's row, with what this controller heard of it. */
static struct value
agent_shown(struct request *request, struct value row)
{
	struct row_agent agent;
	struct value heard;
	uint64_t leases;

	row_agent_read(row, &agent);
	heard = feed_agent(request->c, request->arena, agent.agent);
	leases = leases_of_agent(request->c, agent.agent);
	if (leases != 0)
		row = value_object_with(request->arena, row,
		    value_string_c("leases"), wire_u64(request->arena, leases));
	return !value_defined(heard) ? row : value_object_with(request->arena,
	    row, value_string_c("heard"), heard);
}

/* As people are shown it. */
static struct value
shown(struct request *request, enum state_table table, struct value row)
{
	if (table == STATE_TABLE_AGENT)
		return agent_shown(request, row);
	return table == STATE_TABLE_CIRCUIT && row.tag == VALUE_OBJECT ?
	    pipeline_circuit_shown(request->arena, row) : row;
}

static struct value
all_shown(struct request *request, enum state_table table, struct value rows)
{
	struct value *items = arena_array(request->arena, rows.len,
	    sizeof(*items));

	for (uint32_t i = 0; i < rows.len; i++)
		items[i] = shown(request, table, rows.items[i]);
	return value_array(items, rows.len);
}

/* Some rows of the table, as asked. On failure the request is answered. */
static bool
read_page(struct request *request, enum state_table table,
    struct state_view *view, struct value *ret)
{
	struct state_list_query query = {
		.region = request->asked.region,
		.after = request->asked.after,
		.cursor = request->asked.cursor,
		.limit = request_limit(request,
		    table == STATE_TABLE_AUDIT ? PAGE_NEWEST : PAGE_ROWS),
		.bytes = PAGE_BYTES,
		.newest_first = table == STATE_TABLE_AUDIT,
	};
	struct state_page page;
	struct diag diag = { 0 };

	if (state_list_page(view, table, &query, request->arena, &page,
	    &diag) != OK) {
		request_fail_diag(request, &diag);
		return false;
	}
	request->cursor = page.next;
	*ret = page.rows;
	return true;
}

static void
list_table(struct request *request, enum state_table table)
{
	struct state_view *view = request_view(request);
	struct value rows;
	bool read;

	if (view == NULL)
		return;
	read = read_page(request, table, view, &rows);
	state_view_close(view);
	if (read)
		request_done(request, all_shown(request, table, rows), 0);
}

static void
show_row(struct request *request, enum state_table table, struct str key)
{
	struct state_view *view = request_view(request);
	struct value result = VALUE_UNDEF;
	struct diag diag = { 0 };
	enum err e;

	if (view == NULL)
		return;
	e = state_get(view, table, key, request->arena, &result, &diag);
	state_view_close(view);
	answer_value(request, e, shown(request, table, result), &diag);
}

static void
show_key(struct request *request, enum state_table table)
{
	struct diag diag = { 0 };

	if (request_need(request->asked.key, "key", &diag) != OK)
		request_fail_diag(request, &diag);
	else
		show_row(request, table, request->asked.key);
}

static void
run_target_list(struct request *request)
{
	list_table(request, STATE_TABLE_TARGET);
}

static void
run_target_show(struct request *request)
{
	show_key(request, STATE_TABLE_TARGET);
}

static void
run_circuit_list(struct request *request)
{
	list_table(request, STATE_TABLE_CIRCUIT);
}

static void
run_circuit_show(struct request *request)
{
	show_key(request, STATE_TABLE_CIRCUIT);
}

static struct value
with_active(struct request *request, struct value row, struct value list)
{
	struct row_version version;
	struct row_active active;

	row_version_read(row, &version);
	for (uint32_t i = 0; i < list.len; i++) {
		row_active_read(list.items[i], &active);
		if (str_eq(active.region, version.region) &&
		    active.version == version.version)
			return value_merge(request->arena, row, wire_object(
			    request->arena, (struct wire_field[]){
			    { "active", value_bool(true) },
			    { "activation", wire_u64(request->arena,
				active.activation) },
			    { NULL, VALUE_UNDEF } }));
	}
	return row;
}

/* Versions, and which of them decide. */
static void
run_bundle_list(struct request *request)
{
	struct state_list_query all = { .limit = 0 };
	struct state_view *view = request_view(request);
	struct value list, active = VALUE_UNDEF, *rows;
	struct diag diag = { 0 };

	if (view == NULL)
		return;
	if (state_list(view, STATE_TABLE_ACTIVE, &all, request->arena, &active,
	    &diag) != OK) {
		state_view_close(view);
		request_fail_diag(request, &diag);
		return;
	}
	if (read_page(request, STATE_TABLE_VERSION, view, &list)) {
		rows = arena_array(request->arena, list.len, sizeof(*rows));
		for (uint32_t i = 0; i < list.len; i++)
			rows[i] = with_active(request, list.items[i], active);
		request_done(request, value_array(rows, list.len), 0);
	}
	state_view_close(view);
}

/* {region, version}; without a version, the active one. */
static void
run_bundle_show(struct request *request)
{
	struct diag diag = { 0 };
	struct value result = VALUE_UNDEF;
	struct state_view *view;
	struct str region = request->asked.region;
	uint64_t version = request->asked.version;
	enum err e;

	if (request_need(region, "region", &diag) != OK) {
		request_fail_diag(request, &diag);
		return;
	}
	if (version != 0) {
		show_row(request, STATE_TABLE_VERSION,
		    str_from_c(arena_printf(request->arena, STR_FMT "/%llu",
		    STR_ARG(region), (unsigned long long)version)));
		return;
	}
	view = request_view(request);
	if (view == NULL)
		return;
	e = state_active(view, region, request->arena, &result, &diag);
	state_view_close(view);
	answer_value(request, e, result, &diag);
}

static void
run_audit_list(struct request *request)
{
	list_table(request, STATE_TABLE_AUDIT);
}

static void
run_region_list(struct request *request)
{
	struct arena *arena = request->arena;
	struct state_view *view = request_view(request);
	struct value names = VALUE_UNDEF, *rows = NULL;
	struct diag diag = { 0 };
	enum err e;

	if (view == NULL)
		return;
	e = state_regions(view, arena, &names, &diag);
	if (e == OK)
		rows = arena_array(arena, names.len, sizeof(*rows));
	for (uint32_t i = 0; e == OK && i < names.len; i++) {
		uint64_t revision = 0;

		e = state_stream_revision(view, value_str(names.items[i]),
		    &revision, &diag);
		rows[i] = wire_object(arena, (struct wire_field[]){
		    { "region", names.items[i] },
		    { "revision", wire_u64(arena, revision) },
		    { NULL, VALUE_UNDEF } });
	}
	state_view_close(view);
	answer_value(request, e,
	    e == OK ? value_array(rows, names.len) : VALUE_UNDEF, &diag);
}

static void
run_agent_list(struct request *request)
{
	list_table(request, STATE_TABLE_AGENT);
}

/* -- writing ------------------------------------------------------------------- */

static void
write_done(enum err e, const struct state_result *result, void *data)
{
	struct request *request = data;

	if (e != OK) {
		request_fail(request, e, "%s", err_text(e));
		return;
	}
	if (result->code != OK)
		request_fail(request, result->code, "%s", result->text[0] !=
		    '\0' ? result->text : err_text(result->code));
	else
		request_done(request, result->value, result->revision);
}

void
write_args(struct request *request, enum state_command_kind kind,
    struct value args)
{
	struct state_command command = {
		.kind = kind,
		.args = args,
		.principal = request->principal,
		.client = request->client,
		.seq = request->seq,
	};
	struct diag diag = { 0 };

	if (replica_submit(request->c, &command, write_done, request, &diag) !=
	    OK)
		request_fail_diag(request, &diag);
}

/* The state takes no argument that it does not know, and that a region is new was for
 * names.c. */
static void
write_state(struct request *request, enum state_command_kind kind)
{
	struct value args = request->args;
	struct value_pair *pairs = arena_array(request->arena, args.len,
	    sizeof(*pairs));
	size_t n = 0;

	for (uint32_t i = 0; i < args.len; i++)
		if (!value_eq(args.pairs[i].key, value_string_c("new_region")))
			pairs[n++] = args.pairs[i];
	write_args(request, kind, value_object_sorted(pairs, n));
}

/* The state knows the form of a spec, the pipeline what its numbers mean. */
static void
put_object(struct request *request, enum state_command_kind kind,
    enum err (*check)(struct value spec, struct diag *diag))
{
	struct value spec = request->asked.spec;
	struct state_key key;
	struct diag diag = { 0 };

	if (spec.tag != VALUE_OBJECT)
		request_fail(request, ERR_INVAL, "field \"spec\" is missing");
	else if (check(spec, &diag) != OK || pipeline_check_spec(
	    kind == STATE_PUT_CIRCUIT ? ROW_CIRCUIT : ROW_TARGET, spec, &diag) != OK)
		request_fail_diag(request, &diag);
	else if (state_key_parse(request->asked.key, &key, &diag) != OK ||
	    names_check_region(request, key.region, &diag) != OK)
		request_fail_diag(request, &diag);
	else {
		names_note_object(request, kind == STATE_PUT_CIRCUIT ?
		    STATE_TABLE_CIRCUIT : STATE_TABLE_TARGET);
		write_state(request, kind);
	}
}

static void
run_target_put(struct request *request)
{
	put_object(request, STATE_PUT_TARGET, state_check_target);
}

static void
run_circuit_put(struct request *request)
{
	put_object(request, STATE_PUT_CIRCUIT, state_check_circuit);
}

#define RUN_WRITE(name, kind) \
	static void name(struct request *request) \
	{ \
		write_state(request, kind); \
	}
RUN_WRITE(run_target_delete, STATE_DELETE_TARGET)
RUN_WRITE(run_target_pause, STATE_PIN_TARGET)
RUN_WRITE(run_target_set, STATE_PIN_TARGET)
RUN_WRITE(run_target_resume, STATE_RELEASE_TARGET)
RUN_WRITE(run_circuit_delete, STATE_DELETE_CIRCUIT)
RUN_WRITE(run_circuit_force, STATE_FORCE_CIRCUIT)
RUN_WRITE(run_circuit_release, STATE_RELEASE_CIRCUIT)
RUN_WRITE(run_bundle_stop, STATE_STOP_BUNDLE)
RUN_WRITE(run_bundle_delete, STATE_DELETE_BUNDLE)
RUN_WRITE(run_region_delete, STATE_DELETE_REGION)
RUN_WRITE(run_agent_register, STATE_REGISTER_AGENT)
RUN_WRITE(run_role_revoke, STATE_REVOKE)
RUN_WRITE(write_restore, STATE_RESTORE)
RUN_WRITE(write_bundle_pull, STATE_PULL_BUNDLE)
#undef RUN_WRITE

static void
run_bundle_rollback(struct request *request)
{
	note_pulled(request);
	write_state(request, STATE_ROLLBACK);
}

/* Nothing but the note tells in the audit which agent it was: what the command itself
 * writes there must be the same at members of older versions. */
static void
run_agent_delete(struct request *request)
{
	const struct asked *asked = &request->asked;
	const char *note = arena_printf(request->arena, STR_FMT "%s" STR_FMT,
	    STR_ARG(asked->agent), asked->note.len == 0 ? "" : ": ",
	    STR_ARG(asked->note));

	write_args(request, STATE_DELETE_AGENT, value_object_with(
	    request->arena, request->args, value_string_c("note"),
	    value_string_c(note)));
}

/* What is of all regions unless one is named. */
static void
write_data(struct request *request, enum state_command_kind kind)
{
	if (request->asked.region.p == NULL)
		request->args = value_object_with(request->arena, request->args,
		    value_string_c("region"), value_string_c("*"));
	write_state(request, kind);
}

static void
run_data_delete(struct request *request)
{
	write_data(request, STATE_DELETE_DATA);
}

/* False where it is answered that the region is none, or the URL out of reach. */
static bool
may_pull(struct request *request)
{
	struct str url = request->asked.url;
	struct diag diag = { 0 };

	if (names_check_region(request, request->asked.region, &diag) == OK &&
	    http_url_reach(arena_strndup(request->arena, url.p, url.len),
	    &request->c->config->pull_reach, &diag) == OK)
		return true;
	request_fail_diag(request, &diag);
	return false;
}

static void
run_data_pull(struct request *request)
{
	if (may_pull(request))
		write_data(request, STATE_PULL_DATA);
}

/* In a region that is misspelt a role would let nobody do anything, and a key keep no
 * bundle out. */
static void
write_in_region(struct request *request, enum state_command_kind kind)
{
	struct diag diag = { 0 };

	if (names_check_region(request, request->asked.region, &diag) != OK)
		request_fail_diag(request, &diag);
	else
		write_data(request, kind);
}

static void
run_role_grant(struct request *request)
{
	write_in_region(request, STATE_GRANT);
}

static void
run_key_put(struct request *request)
{
	write_in_region(request, STATE_PUT_KEY);
}

static void
run_key_delete(struct request *request)
{
	write_data(request, STATE_DELETE_KEY);
}

static void
run_key_list(struct request *request)
{
	list_table(request, STATE_TABLE_KEY);
}

static void
run_role_list(struct request *request)
{
	list_table(request, STATE_TABLE_GRANT);
}

static void
run_bundle_pulls(struct request *request)
{
	list_table(request, STATE_TABLE_PULL);
}

static void
run_data_list(struct request *request)
{
	list_table(request, STATE_TABLE_DATA);
}

/* -- status --------------------------------------------------------------------- */

enum { MEMBER_ASK_MS = 1500 }; /* within READ_LED_LEFT_MS */

static struct value
role_value(enum cluster_role role)
{
	static const char *const names[] = {
		[CLUSTER_FOLLOWER] = "follower",
		[CLUSTER_CANDIDATE] = "candidate",
		[CLUSTER_LEADER] = "leader",
	};

	return value_string_c(names[role]);
}

/* What this member says of itself. */
static struct value
member_status(struct request *request)
{
	struct controller *c = request->c;
	struct arena *arena = request->arena;
	struct state_status state = { 0 };
	struct cluster_status cluster;
	struct state_view *view;
	struct diag diag = { 0 };

	cluster_status(c->cluster, &cluster);
	if (request->unled)
		cluster.leader_id = 0;
	if (state_view_open(c->state, &view, &diag) == OK) {
		if (state_status(view, &state, &diag) != OK)
			state = (struct state_status){ 0 };
		state_view_close(view);
	}
	return wire_object(arena, (struct wire_field[]){
	    { "id", wire_u64(arena, cluster.id) },
	    { "role", role_value(cluster.role) },
	    { "leader", wire_u64(arena, cluster.leader_id) },
	    { "term", wire_u64(arena, cluster.term) },
	    { "applied", wire_u64(arena, state.index) },
	    { "revision", wire_u64(arena, state.revision) },
	    { "generation", wire_u64(arena, state.timeline) },
	    { "hash", value_string_c(arena_strdup(arena, state.hash)) },
	    { "bytes", wire_u64(arena, state.bytes) },
	    { "signals", reports_status(c, arena) },
	    { "version", value_string_c(REGENT_VERSION) },
	    { "format", value_int(STATE_ENTRY_FORMAT) },
	    { "certificate_until", credentials_until(c, arena) },
	    { "uptime_s", value_int((clock_wall_ns() - c->started_ns) /
		NS_PER_S) },
	    { NULL, VALUE_UNDEF } });
}

static void
run_member_status(struct request *request)
{
	request_done(request, member_status(request), 0);
}

enum { STATUS_HELD_MAX = 1000 };

/* Of what operators hold: which, how, who, until when, why. */
static struct value
held_value(struct request *request, struct value rows)
{
	static const char *const told[] = { "key", "desired", "state",
		"machine", "pin", "mode", "forced" };
	struct arena *arena = request->arena;
	struct value *items = arena_array(arena, rows.len, sizeof(*items));
	size_t n = 0;

	for (uint32_t i = 0; i < rows.len; i++) {
		struct row_object_ref named;

		row_object_ref_read(rows.items[i], &named);
		if (!people_see(request, named.raw))
			continue;
		items[n++] = wire_part(arena, named.mode.len == 0 ? named.raw :
		    pipeline_circuit_shown(arena, named.raw), told,
		    ARRAY_LEN(told));
	}
	return value_array(items, n);
}

static void
run_status(struct request *request)
{
	struct state_list_query query = { .limit = 0 };
	struct state_list_query some = { .limit = STATUS_HELD_MAX };
	struct value active = VALUE_UNDEF, status, failed;
	struct state_page held;
	struct state_view *view;
	struct diag diag = { 0 };
	enum err e;

	status = member_status(request);
	view = request_view(request);
	if (view == NULL)
		return;
	e = state_list(view, STATE_TABLE_ACTIVE, &query, request->arena,
	    &active, &diag);
	if (e == OK)
		e = state_list_page(view, STATE_TABLE_HELD, &some,
		    request->arena, &held, &diag);
	if (e == OK)
		e = pulls_failed(request, view, &failed, &diag);
	state_view_close(view);
	if (e == OK) {
		status = value_object_with(request->arena, status,
		    value_string_c("active"), people_seen(request, active));
		if (failed.len != 0)
			status = value_object_with(request->arena, status,
			    value_string_c("pulls_failed"), failed);
		status = value_object_with(request->arena, status,
		    value_string_c("held"), held_value(request, held.rows));
		if (held.next.len != 0)
			status = value_object_with(request->arena, status,
			    value_string_c("held_more"), value_bool(true));
	}
	answer_value(request, e, status, &diag);
}

/* -- cluster status: every member is asked ---------------------------------------- */

/* Of member_status(), what is told of all. */
#define MEMBER_SAID(FIELD) \
	FIELD(role, ANY, OPTIONAL, "follower, candidate or leader") \
	FIELD(term, ANY, OPTIONAL, "of the log") \
	FIELD(applied, ANY, OPTIONAL, "the newest entry") \
	FIELD(revision, ANY, OPTIONAL, "of the state") \
	FIELD(hash, ANY, OPTIONAL, "of the state") \
	FIELD(format, U64, OPTIONAL, "the newest of entries that it applies") \
	FIELD(certificate_until, ANY, OPTIONAL, "in ns; absent without one")
WIRE_STRUCT(member_said, MEMBER_SAID)

struct survey {
	struct request *request;
	struct cluster_status cluster;
	struct value said[CLUSTER_MEMBERS_MAX]; /* UNDEF = no answer */
	size_t waiting;
	void (*end)(struct survey *survey);
	/* For members_know: */
	enum state_command_kind kind;
	void (*then)(struct request *request);
};

struct survey_ask {
	struct survey *survey;
	size_t i;
};

/* What a member is that does not vote yet; undefined where it does. */
static struct value
part_value(const struct cluster_member *member)
{
	return member->part == CLUSTER_VOTER ?
	    VALUE_UNDEF :
	    value_string_c(member->part == CLUSTER_SPARE ? "spare" : "learner");
}

static void
members_told(struct survey *survey)
{
	struct arena *arena = survey->request->arena;
	struct value *rows = arena_array(arena, survey->cluster.n_members,
	    sizeof(*rows));
	size_t i;

	for (i = 0; i < survey->cluster.n_members; i++) {
		const struct cluster_member *m = &survey->cluster.members[i];
		bool heard = value_defined(survey->said[i]);
		struct member_said said;

		member_said_read(survey->said[i], &said);
		rows[i] = wire_object(arena, (struct wire_field[]){
		    { "id", wire_u64(arena, m->id) },
		    { "address", value_string_c(m->address) },
		    { "role", heard ? said.role :
			value_string_c("unreachable") },
		    { "term", heard ? said.term : wire_u64(arena, m->term) },
		    { "applied", heard ? said.applied :
			wire_u64(arena, m->applied_index) },
		    { "revision", said.revision },
		    { "hash", said.hash },
		    { "certificate_until", said.certificate_until },
		    { "contact_ms", value_int(m->contact_ms) },
		    { "part", part_value(m) },
		    { "behind", m->part == CLUSTER_VOTER ||
			m->last_index >= survey->cluster.last_index ?
			VALUE_UNDEF : wire_u64(arena,
			survey->cluster.last_index - m->last_index) },
		    { "refused", row_text(str_from_c(m->refused)) },
		    { "rejoins", m->rejoins ? value_bool(true) : VALUE_UNDEF },
		    { "differs", m->differs_at == 0 ? VALUE_UNDEF :
			wire_u64(arena, m->differs_at) },
		    { "clock_ms", m->clock_ms == 0 ? VALUE_UNDEF :
			value_int(m->clock_ms) },
		    { NULL, VALUE_UNDEF } });
	}
	request_done(survey->request, wire_object(arena,
	    (struct wire_field[]){
		{ "leader", wire_u64(arena, survey->cluster.leader_id) },
		{ "term", wire_u64(arena, survey->cluster.term) },
		{ "members", value_array(rows, survey->cluster.n_members) },
		{ NULL, VALUE_UNDEF } }), 0);
}

static void
survey_answer(enum err e, const unsigned char *bytes, size_t len, void *data)
{
	struct survey_ask *ask = data;
	struct survey *survey = ask->survey;
	struct arena *arena = survey->request->arena;
	struct wire_forwarded said;
	struct wire_message message;
	struct diag diag = { 0 };

	if (e == OK) {
		struct str copy = str_from(arena_memdup(arena, bytes, len),
		    len);

		e = wire_decode(arena, copy, WIRE_CHANNEL_PEER, &message,
		    &diag);
		if (e == OK && message.type == WIRE_FORWARDED) {
			wire_forwarded_read(message.fields, &said);
			survey->said[ask->i] = said.result;
		}
	}
	if (--survey->waiting == 0)
		survey->end(survey);
}

static void
survey_ask(struct survey *survey, size_t i)
{
	struct request *request = survey->request;
	struct survey_ask *ask = arena_alloc(request->arena, sizeof(*ask));
	const struct wire_field *fields = WIRE_FIELDS(forward,
	    .cmd = value_string_c("member status"),
	    .principal = value_string(request->principal),
	    .role = value_string_c("admin")); /* we ask for ourselves */
	struct buf bytes = { 0 };
	struct diag diag = { 0 };

	*ask = (struct survey_ask){ survey, i };
	if (wire_encode_fields(WIRE_FORWARD, fields,
	    str_from("", 0), &bytes, &diag) == OK &&
	    cluster_request(request->c->cluster, survey->cluster.members[i].id,
	    bytes.data, bytes.len, MEMBER_ASK_MS, survey_answer, ask) == OK)
		survey->waiting++;
	buf_fini(&bytes);
}

static void
survey_members(struct request *request, const struct survey *asked)
{
	struct survey *survey = arena_memdup(request->arena, asked,
	    sizeof(*asked));

	survey->request = request;
	cluster_status(request->c->cluster, &survey->cluster);
	if (request->unled)
		survey->cluster.leader_id = 0;
	survey->waiting = 1; /* until all are asked */
	survey->said[0] = member_status(request);
	for (size_t i = 1; i < survey->cluster.n_members; i++)
		survey_ask(survey, i);
	if (--survey->waiting == 0)
		survey->end(survey);
}

static void
run_cluster_status(struct request *request)
{
	survey_members(request, &(struct survey){ .end = members_told });
}

/* -- what only newer members know ---------------------------------------------------- */

/* Who is away is not waited for: it says so itself when it comes back. */
static void
members_judged(struct survey *survey)
{
	for (size_t i = 1; i < survey->cluster.n_members; i++) {
		struct member_said said;

		member_said_read(survey->said[i], &said);
		if (!value_defined(survey->said[i]) ||
		    said.format >= state_command_since(survey->kind))
			continue;
		request_fail(survey->request, ERR_REFUSED, "member %llu has an "
		    "older version, which does not know this command: install "
		    "this one there first",
		    (unsigned long long)survey->cluster.members[i].id);
		return;
	}
	survey->then(survey->request);
}

void
members_know(struct request *request, enum state_command_kind kind,
    void (*then)(struct request *request))
{
	survey_members(request, &(struct survey){ .end = members_judged,
	    .kind = kind, .then = then });
}

static void
run_restore(struct request *request)
{
	members_know(request, STATE_RESTORE, write_restore);
}

static void
run_bundle_pull(struct request *request)
{
	if (may_pull(request))
		members_know(request, STATE_PULL_BUNDLE, write_bundle_pull);
}

static void
run_agent_token(struct request *request)
{
	members_know(request, STATE_PUT_TOKEN, enrol_token);
}

/* -- the table ---------------------------------------------------------------------- */

const struct admin_command admin_commands[] = {
	{ "status", ROW_VIEWER, ABOUT_CLUSTER, ADMIN_LED, run_status,
	    "This member, what is active, and what operators hold." },
	{ "cluster status", ROW_VIEWER, ABOUT_CLUSTER, ADMIN_LED,
	    run_cluster_status, "All members, each asked." },
	{ "cluster add", ROW_ADMIN, ABOUT_ALL, ADMIN_LEADER, roster_run_add,
	    "Lets a member in." },
	{ "cluster remove", ROW_ADMIN, ABOUT_ALL, ADMIN_LEADER,
	    roster_run_remove, "Removes a member." },
	{ "cluster transfer", ROW_ADMIN, ABOUT_ALL, ADMIN_LEADER,
	    roster_run_transfer, "Has another member lead." },
	{ "cluster recover", ROW_ADMIN, ABOUT_ALL, ADMIN_HERE,
	    roster_run_recover,
	    "Has this member go on alone, where all others are lost." },
	{ "member status", ROW_VIEWER, ABOUT_CLUSTER, ADMIN_MEMBERS,
	    run_member_status, "What a member says of itself." },
	{ "bundle push", ROW_AUTHOR, ABOUT_REGION, ADMIN_LEADER, push_run,
	    "Checks the body as a bundle, keeps and activates it." },
	{ "bundle list", ROW_VIEWER, ABOUT_REGION, ADMIN_READ, run_bundle_list,
	    "The versions of a region or of all." },
	{ "bundle show", ROW_VIEWER, ABOUT_REGION, ADMIN_READ, run_bundle_show,
	    "One version, or the active one." },
	{ "bundle activate", ROW_AUTHOR, ABOUT_REGION, ADMIN_LEADER,
	    push_activate, "Lets a version decide." },
	{ "bundle rollback", ROW_OPERATOR, ABOUT_REGION, ADMIN_LEADER,
	    run_bundle_rollback, "Lets the version before decide again." },
	{ "bundle pull", ROW_AUTHOR, ABOUT_REGION, ADMIN_LEADER,
	    run_bundle_pull, "Has a region's bundle fetched again and again." },
	{ "bundle pull stop", ROW_AUTHOR, ABOUT_REGION, ADMIN_LEADER,
	    run_bundle_stop, "Ends that." },
	{ "bundle pull list", ROW_VIEWER, ABOUT_REGION, ADMIN_READ,
	    run_bundle_pulls, "Where bundles come from, and what went wrong." },
	{ "bundle delete", ROW_AUTHOR, ABOUT_REGION, ADMIN_LEADER,
	    run_bundle_delete,
	    "Removes a version that does not decide, or all of a region." },
	{ "rollout start", ROW_AUTHOR, ABOUT_REGION, ADMIN_LEADER,
	    release_run_start, "Lets a version decide in steps." },
	{ "rollout list", ROW_VIEWER, ABOUT_REGION, ADMIN_READ,
	    release_run_list, "Versions on their way, and how they compare." },
	{ "rollout pause", ROW_OPERATOR, ABOUT_REGION, ADMIN_LEADER,
	    release_run_wait, "Keeps one at its step." },
	{ "rollout resume", ROW_AUTHOR, ABOUT_REGION, ADMIN_LEADER,
	    release_run_resume, "Lets it go on." },
	{ "rollout abort", ROW_OPERATOR, ABOUT_REGION, ADMIN_LEADER,
	    release_run_abort, "Takes it back." },
	{ "region list", ROW_VIEWER, ABOUT_CLUSTER, ADMIN_READ, run_region_list,
	    "All regions." },
	{ "region delete", ROW_ADMIN, ABOUT_REGION, ADMIN_LEADER,
	    run_region_delete, "Removes a region where nothing is left." },
	{ "target put", ROW_AUTHOR, ABOUT_KEY, ADMIN_LEADER, run_target_put,
	    "Creates or replaces a target." },
	{ "target list", ROW_VIEWER, ABOUT_REGION, ADMIN_READ, run_target_list,
	    "All targets." },
	{ "target show", ROW_VIEWER, ABOUT_KEY, ADMIN_READ, run_target_show,
	    "One target." },
	{ "target find", ROW_VIEWER, ABOUT_KEY, ADMIN_READ, desired_run_find,
	    "The one target whose key is like this, where * is any part." },
	{ "target delete", ROW_AUTHOR, ABOUT_KEY, ADMIN_LEADER,
	    run_target_delete, "Removes a target." },
	{ "target pause", ROW_OPERATOR, ABOUT_KEY, ADMIN_LEADER,
	    run_target_pause, "Holds a target at the size it has." },
	{ "target set", ROW_OPERATOR, ABOUT_KEY, ADMIN_LEADER, run_target_set,
	    "Holds a target at a size." },
	{ "target resume", ROW_OPERATOR, ABOUT_KEY, ADMIN_LEADER,
	    run_target_resume, "Lets policy size a target again." },
	{ "circuit put", ROW_AUTHOR, ABOUT_KEY, ADMIN_LEADER, run_circuit_put,
	    "Creates or replaces a circuit." },
	{ "circuit list", ROW_VIEWER, ABOUT_REGION, ADMIN_READ,
	    run_circuit_list, "All circuits." },
	{ "circuit show", ROW_VIEWER, ABOUT_KEY, ADMIN_READ, run_circuit_show,
	    "One circuit." },
	{ "circuit delete", ROW_AUTHOR, ABOUT_KEY, ADMIN_LEADER,
	    run_circuit_delete, "Removes a circuit." },
	{ "circuit force", ROW_OPERATOR, ABOUT_KEY, ADMIN_LEADER,
	    run_circuit_force, "Holds a circuit open or closed." },
	{ "circuit release", ROW_OPERATOR, ABOUT_KEY, ADMIN_LEADER,
	    run_circuit_release, "Ends what force began." },
	{ "data put", ROW_AUTHOR, ABOUT_REGION, ADMIN_LEADER, data_run_put,
	    "Checks the body as a document, and keeps it." },
	{ "data pull", ROW_AUTHOR, ABOUT_REGION, ADMIN_LEADER, run_data_pull,
	    "Has a document fetched again and again." },
	{ "data list", ROW_VIEWER, ABOUT_REGION, ADMIN_READ, run_data_list,
	    "All documents." },
	{ "data show", ROW_VIEWER, ABOUT_REGION, ADMIN_READ, data_run_show,
	    "One document." },
	{ "data delete", ROW_AUTHOR, ABOUT_REGION, ADMIN_LEADER,
	    run_data_delete, "Removes a document." },
	{ "decisions", ROW_VIEWER, ABOUT_DECISIONS, ADMIN_READ,
	    follow_decisions, "Decisions, newest first; or as they come." },
	{ "history", ROW_VIEWER, ABOUT_DECISIONS, ADMIN_SHARED, past_list,
	    "Decisions of the last days, as this member or another one kept them." },
	{ "history named", ROW_VIEWER, ABOUT_REGION, ADMIN_SHARED, past_named,
	    "A piece of a bundle, or of documents, by which they were made." },
	{ "history signals", ROW_VIEWER, ABOUT_REGION, ADMIN_SHARED, past_signals,
	    "Closed slots of signals: by ten seconds for a day, by minutes for 7." },
	{ "watch", ROW_VIEWER, ABOUT_REGION, ADMIN_READ, follow_changes,
	    "What changed since a revision; or as it changes." },
	{ "board now", ROW_VIEWER, ABOUT_CLUSTER, ADMIN_LEADER, board_now,
	    "How all stands, for the dashboard." },
	{ "board alone", ROW_VIEWER, ABOUT_CLUSTER, ADMIN_HERE, board_now,
	    "The same, by a member that finds no leader." },
	{ "board objects", ROW_VIEWER, ABOUT_CLUSTER, ADMIN_LEADER,
	    board_objects, "Targets and circuits, each with its last hours." },
	{ "board history", ROW_VIEWER, ABOUT_KEY, ADMIN_LEADER, board_history,
	    "The last hours of one of them." },
	{ "board agents", ROW_VIEWER, ABOUT_CLUSTER, ADMIN_LEADER, shelf_agents,
	    "Agents by version and region, and the odd ones." },
	{ "board bundles", ROW_VIEWER, ABOUT_CLUSTER, ADMIN_READ, shelf_bundles,
	    "The versions of each region." },
	{ "board files", ROW_VIEWER, ABOUT_REGION, ADMIN_READ, shelf_files,
	    "The text of a bundle's files." },
	{ "audit list", ROW_VIEWER, ABOUT_ALL, ADMIN_READ, run_audit_list,
	    "Who changed what, newest first." },
	{ "explain", ROW_VIEWER, ABOUT_KEY, ADMIN_READ, explain_object,
	    "The newest decision of an object, with its input and trace." },
	{ "agent list", ROW_VIEWER, ABOUT_CLUSTER, ADMIN_READ, run_agent_list,
	    "All agents." },
	{ "agent token", ROW_ADMIN, ABOUT_REGION, ADMIN_LEADER, run_agent_token,
	    "Lets an agent get a certificate, once." },
	{ "agent enrol", ROW_ADMIN, ABOUT_ALL, ADMIN_LEADER, enrol_take,
	    "An agent came to another member with its token." },
	{ "agent delete", ROW_ADMIN, ABOUT_ALL, ADMIN_LEADER, run_agent_delete,
	    "Forgets an agent until it enrols again." },
	{ "read", ROW_VIEWER, ABOUT_CLUSTER, ADMIN_LEADER, request_read,
	    "How far a member must be to answer as the leader would now." },
	{ "agent lease", ROW_ADMIN, ABOUT_ALL, ADMIN_LEADER, leases_ask,
	    "An agent asks at another member which targets it may set." },
	{ "agent register", ROW_ADMIN, ABOUT_ALL, ADMIN_LEADER,
	    run_agent_register, "An agent enrolled at another member." },
	{ "role grant", ROW_ADMIN, ABOUT_REGION, ADMIN_LEADER, run_role_grant,
	    "Lets a person do something in a region." },
	{ "role revoke", ROW_ADMIN, ABOUT_REGION, ADMIN_LEADER, run_role_revoke,
	    "Ends what grant began." },
	{ "key put", ROW_ADMIN, ABOUT_REGION, ADMIN_LEADER, run_key_put,
	    "Has the bundles of a region signed by a key." },
	{ "key delete", ROW_ADMIN, ABOUT_REGION, ADMIN_LEADER, run_key_delete,
	    "Ends that." },
	{ "key list", ROW_VIEWER, ABOUT_REGION, ADMIN_READ, run_key_list,
	    "The keys that sign bundles." },
	{ "role list", ROW_VIEWER, ABOUT_REGION, ADMIN_READ, run_role_list,
	    "Who may do what." },
	{ "backup", ROW_ADMIN, ABOUT_ALL, ADMIN_READ, backup_run,
	    "Makes a backup, which is then fetched from this member." },
	{ "backup read", ROW_ADMIN, ABOUT_ALL, ADMIN_HERE, backup_read,
	    "A piece of it." },
	{ "restore put", ROW_ADMIN, ABOUT_ALL, ADMIN_LEADER, backup_put,
	    "Takes a piece of a backup; nothing is restored yet." },
	{ "restore", ROW_ADMIN, ABOUT_ALL, ADMIN_LEADER, run_restore,
	    "Makes the pieces the state." },
	{ 0 },
};
