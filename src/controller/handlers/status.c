/* Admin commands for the status of this member and of the cluster. The cluster
 * status and the check before a revocation query all members in
 * parallel (scatter-gather). */
#include "controller/admission/poller.h"
#include "controller/handlers/internal.h"
#include "controller/health/health.h"
#include "controller/replica/history_writer.h"
#include "controller/rpc/rbac.h"
#include "controller/runtime/credentials.h"
#include "daemon/host_status.h"
#include "net/pki/deny_list.h"
#include "storage/state/data_history.h"

enum { MEMBER_TIMEOUT_MS = 1500 }; /* must fit within the reserve of a ROUTE_LEADER_CHECK command */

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

static struct value
history_status(const struct history_writer *writer, struct arena *arena)
{
	struct history_extent extent = history_writer_extent(writer);

	return writer == NULL ?
	    VALUE_UNDEF :
	    OBJECT(arena, { "days", value_number_from_double(arena, extent.days) },
		{ "retention_days", value_int(HISTORY_KEEP_DAYS) },
		{ "bytes", wire_u64(arena, extent.bytes) });
}

/* Returns this member's own status. Totals over all regions need a global role. */
static struct value
member_status(struct request *request)
{
	struct arena *arena = request->arena;
	bool global = state_access_can_read(request->access, STR("*"));
	struct state_status state = { 0 };
	struct cluster_status cluster;
	struct state_view *view;
	struct diag diag = { 0 };
	int64_t write_wait_s;

	cluster_status(replica_cluster(request->replica), &cluster);
	write_wait_s = health_slow_write_s(&cluster);
	if (request->leader_unconfirmed)
		cluster.leader_id = 0;
	if (replica_open_view(request->replica, &view, &diag) == OK) {
		if (state_status(view, &state, &diag) != OK)
			state = (struct state_status){ 0 };
		state_view_close(view);
	}
	return OBJECT(arena, { "id", wire_u64(arena, cluster.id) },
	    { "role", role_value(cluster.role) }, { "leader", wire_u64(arena, cluster.leader_id) },
	    { "term", wire_u64(arena, cluster.term) }, { "applied", wire_u64(arena, state.index) },
	    { "revision", wire_u64(arena, state.revision) },
	    { "timeline", wire_u64(arena, state.timeline) },
	    { "hash", value_string_c(arena_strdup(arena, state.hash)) },
	    { "bytes", global ? wire_u64(arena, state.bytes) : VALUE_UNDEF },
	    { "signals",
		!global ? VALUE_UNDEF : windows_status(get_handlers(request)->windows, arena) },
	    { "history",
		!global ? VALUE_UNDEF : history_status(replica_history(request->replica), arena) },
	    { "version", value_string_c(program_version()) },
	    { "format", value_int(program_format()) },
	    { "write_wait_s", write_wait_s == 0 ? VALUE_UNDEF : value_int(write_wait_s) },
	    { "certificate_until", credentials_expiry(get_handlers(request)->rt, arena) },
	    { "uptime_s",
		value_int((clock_wall_ns() - get_handlers(request)->rt->started_ns) / NS_PER_S) });
}

/* Returns this member's status for a survey. */
static struct value
own_report(struct request *request)
{
	const struct pki *pki = get_handlers(request)->rt->pki;
	struct value status = member_status(request);

	status = value_object_with(request->arena, status, value_string_c("node"),
	    host_status_describe(host_disk_probe_get(get_handlers(request)->rt->disk), pki,
		request->arena));
	return pki == NULL ? status :
			     value_object_with(request->arena, status, value_string_c("subjects"),
				 pki_own_subjects(pki, request->arena));
}

static void
run_member_status(struct request *request)
{
	request_done(request, own_report(request), 0);
}

enum { OVERRIDES_LISTED_MAX = 1000 };

/* Returns a summary of each visible override. */
static struct value
overrides_value(struct request *request, struct value rows)
{
	static const char *const fields[] = { "key", "desired", "state", "computed_state",
		"override", "mode" };
	struct arena *arena = request->arena;
	struct value *items = arena_array(arena, rows.len, sizeof(*items));
	size_t n = 0;

	for (uint32_t i = 0; i < rows.len; i++) {
		struct row_object_ref ref;

		row_object_ref_read(rows.items[i], &ref);
		items[n++] = wire_select_fields(arena,
		    ref.mode.len == 0 ? ref.raw : pipeline_circuit_for_display(arena, ref.raw),
		    fields, ARRAY_LEN(fields));
	}
	return value_array(items, n);
}

/* Lists the active bundles. Of an outer scope in which the user has no role, it gives only the
 * version, because notes and rollout findings can name other namespaces. */
static enum err
list_active(struct request *request, struct state_view *view, struct value *ret, struct diag *diag)
{
	static const char *const fields[] = { "region", "version", "time" };
	VEC(struct value) visible = { 0 };
	struct value rows;
	enum err e;

	state_view_restrict(view, NULL);
	e = state_list(view, STATE_TABLE_ACTIVE, NULL, request->arena, &rows, diag);
	state_view_restrict(view, request->access);
	if (e != OK)
		return e;
	for (uint32_t i = 0; i < rows.len; i++) {
		struct row_object_ref ref;

		row_object_ref_read(rows.items[i], &ref);
		if (wire_u64_or(ref.raw, "version", 0) == 0)
			continue; /* The row only holds the rollout of a first bundle. */
		if (state_access_role(request->access, ref.region, ref.namespace) != STATE_NO_ROLE)
			avec_push(request->arena, &visible, ref.raw);
		else if (rbac_overlaps_scope(request->access, SCOPE_OF(ref)))
			avec_push(request->arena, &visible,
			    wire_select_fields(request->arena, ref.raw, fields, ARRAY_LEN(fields)));
	}
	*ret = value_array(visible.items, visible.n);
	return OK;
}

static struct value
visible_conflicts(struct request *request)
{
	struct value rows = agent_conflicts_list(get_handlers(request)->registry, request->arena);
	VEC(struct value) visible = { 0 };

	for (uint32_t i = 0; i < rows.len; i++) {
		struct row_object_ref ref;

		row_object_ref_read(rows.items[i], &ref);
		if (state_access_can_read(request->access, ref.region))
			avec_push(request->arena, &visible, ref.raw);
	}
	return value_array(visible.items, visible.n);
}

static void
run_status(struct request *request)
{
	struct state_list_query some = { .limit = OVERRIDES_LISTED_MAX };
	struct value active = VALUE_UNDEF, status, failed, conflicts, changes, stops;
	struct state_page overrides;
	struct state_view *view;
	struct diag diag = { 0 };
	enum err e;

	status = member_status(request);
	conflicts = visible_conflicts(request);
	if (conflicts.len != 0)
		status = value_object_with(request->arena, status,
		    value_string_c("agent_conflicts"), conflicts);
	view = request_view(request);
	if (view == NULL)
		return;
	e = list_active(request, view, &active, &diag);
	if (e == OK)
		e = state_list_page(view, STATE_TABLE_OVERRIDE, &some, request->arena, &overrides,
		    &diag);
	if (e == OK)
		e = state_list(view, STATE_TABLE_STOP, NULL, request->arena, &stops, &diag);
	if (e == OK)
		e = state_held_changes(view, request->arena, &changes, &diag);
	if (e == OK)
		e = source_list_failures(request, view, &failed, &diag);
	state_view_close(view);
	if (e == OK) {
		status = value_object_with(request->arena, status, value_string_c("active"),
		    active);
		if (stops.len != 0)
			status = value_object_with(request->arena, status, value_string_c("stops"),
			    stops);
		if (changes.len != 0)
			status = value_object_with(request->arena, status,
			    value_string_c("changes_held"), changes);
		if (failed.len != 0)
			status = value_object_with(request->arena, status,
			    value_string_c("failing_sources"), failed);
		status = value_object_with(request->arena, status, value_string_c("overrides"),
		    overrides_value(request, overrides.rows));
		if (overrides.next.len != 0)
			status = value_object_with(request->arena, status,
			    value_string_c("overrides_truncated"), value_bool(true));
	}
	respond_with(request, e, status, &diag);
}

/* The fields of member_status() that the cluster status uses. */
#define MEMBER_REPORT(FIELD) \
	FIELD(role, ANY, OPTIONAL, "follower, candidate or leader") \
	FIELD(version, ANY, OPTIONAL, "its program version") \
	FIELD(format, ANY, OPTIONAL, "newest cluster format that it supports") \
	FIELD(term, ANY, OPTIONAL, "Raft term") \
	FIELD(applied, ANY, OPTIONAL, "index of the last applied entry") \
	FIELD(revision, ANY, OPTIONAL, "revision of the state") \
	FIELD(hash, ANY, OPTIONAL, "hash of the state") \
	FIELD(write_wait_s, ANY, OPTIONAL, "time for which a slow write has kept it waiting") \
	FIELD(subjects, LIST, OPTIONAL, "deny list subjects of its certificate chain") \
	FIELD(node, MAP, OPTIONAL, "its NODE_STATUS") \
	FIELD(certificate_until, ANY, OPTIONAL, \
	    "certificate expiry; absent " \
	    "without one")
WIRE_STRUCT(member_report, MEMBER_REPORT)

struct survey {
	struct request *request;
	struct cluster_status cluster;
	struct value reports[CLUSTER_MEMBERS_MAX]; /* undefined if the member did not respond */
	size_t waiting;
	void (*end)(struct survey *survey);
	/* Used by require_unused_by_members(). */
	struct str subject;
	void (*then)(struct request *request);
};

struct survey_call {
	struct survey *survey;
	size_t i;
};

/* Returns the role of a non-voting member, or undefined for a voter. */
static struct value
non_voter_role(const struct cluster_member *member)
{
	return member->suffrage == CLUSTER_VOTER ?
	    VALUE_UNDEF :
	    value_string_c(member->suffrage == CLUSTER_SPARE ? "spare" : "learner");
}

static void
respond_cluster_status(struct survey *survey)
{
	struct arena *arena = survey->request->arena;
	struct value *rows = arena_array(arena, survey->cluster.n_members, sizeof(*rows));
	size_t i;

	for (i = 0; i < survey->cluster.n_members; i++) {
		const struct cluster_member *m = &survey->cluster.members[i];
		bool responded = value_defined(survey->reports[i]);
		struct member_report report;

		member_report_read(survey->reports[i], &report);
		rows[i] = OBJECT(arena, { "id", wire_u64(arena, m->id) },
		    { "address", value_string_c(m->address) },
		    { "role", responded ? report.role : value_string_c("unreachable") },
		    { "term", responded ? report.term : wire_u64(arena, m->term) },
		    { "applied", responded ? report.applied : wire_u64(arena, m->applied_index) },
		    { "version", report.version }, { "format", report.format },
		    { "revision", report.revision }, { "hash", report.hash },
		    { "certificate_until", report.certificate_until }, { "node", report.node },
		    { "contact_ms", value_int(m->contact_ms) }, { "membership", non_voter_role(m) },
		    { "lag",
			m->suffrage == CLUSTER_VOTER ||
				m->last_index >= survey->cluster.last_index ?
			    VALUE_UNDEF :
			    wire_u64(arena, survey->cluster.last_index - m->last_index) },
		    { "write_wait_s", report.write_wait_s },
		    { "refused", row_text(str_from_c(m->refused)) },
		    { "rejoining", m->rejoining ? value_bool(true) : VALUE_UNDEF },
		    { "mismatch_index",
			m->differs_at == 0 ? VALUE_UNDEF : wire_u64(arena, m->differs_at) },
		    { "clock_ms", m->clock_ms == 0 ? VALUE_UNDEF : value_int(m->clock_ms) });
	}
	request_done(survey->request,
	    OBJECT(arena, { "leader", wire_u64(arena, survey->cluster.leader_id) },
		{ "term", wire_u64(arena, survey->cluster.term) },
		{ "cluster_format", value_int(replica_format(survey->request->replica)) },
		{ "members", value_array(rows, survey->cluster.n_members) }),
	    0);
}

static void
on_survey_response(enum err e, const unsigned char *bytes, size_t len, void *data)
{
	struct survey_call *call = data;
	struct survey *survey = call->survey;
	struct arena *arena = survey->request->arena;
	struct wire_forwarded report;
	struct wire_message message;
	struct diag diag = { 0 };

	if (e == OK) {
		struct str copy = str_from(arena_memdup(arena, bytes, len), len);

		e = wire_decode(arena, copy, WIRE_CHANNEL_PEER, &message, &diag);
		if (e == OK && message.type == WIRE_FORWARDED) {
			wire_forwarded_read(message.fields, &report);
			survey->reports[call->i] = report.result;
		}
	}
	if (--survey->waiting == 0)
		survey->end(survey);
}

static void
survey_send(struct survey *survey, size_t i)
{
	struct request *request = survey->request;
	struct survey_call *call = arena_alloc(request->arena, sizeof(*call));
	const struct wire_field *fields = WIRE_FIELDS(forward,
	    .cmd = value_string_c("member status"), .principal = value_string(request->principal),
	    .role = value_string_c("admin")); /* this member asks on its own behalf */
	struct buf bytes = { 0 };
	struct diag diag = { 0 };

	*call = (struct survey_call){ survey, i };
	if (wire_encode_fields(WIRE_FORWARD, fields, str_from("", 0), &bytes, &diag) == OK &&
	    cluster_request(replica_cluster(request->replica), survey->cluster.members[i].id,
		bytes.data, bytes.len, MEMBER_TIMEOUT_MS, on_survey_response, call) == OK)
		survey->waiting++;
	buf_fini(&bytes);
}

static void
survey_members(struct request *request, const struct survey *init)
{
	struct survey *survey = arena_memdup(request->arena, init, sizeof(*init));

	survey->request = request;
	cluster_status(replica_cluster(request->replica), &survey->cluster);
	if (request->leader_unconfirmed)
		survey->cluster.leader_id = 0;
	survey->waiting = 1; /* held until all requests are sent */
	survey->reports[0] = own_report(request);
	for (size_t i = 1; i < survey->cluster.n_members; i++)
		survey_send(survey, i);
	if (--survey->waiting == 0)
		survey->end(survey);
}

static void
run_cluster_status(struct request *request)
{
	survey_members(request, &(struct survey){ .end = respond_cluster_status });
}

static void
check_member_subjects(struct survey *survey)
{
	for (size_t i = 0; i < survey->cluster.n_members; i++) {
		unsigned long long id = survey->cluster.members[i].id;
		bool used = str_eq_c(survey->subject,
		    arena_printf(survey->request->arena, "member/%llu", id));
		struct member_report report;

		member_report_read(survey->reports[i], &report);
		for (uint32_t k = 0; k < report.subjects.len; k++)
			used |= value_eq(report.subjects.items[k], value_string(survey->subject));
		if (!used)
			continue;
		request_fail(survey->request, ERR_REFUSED,
		    "cannot revoke a certificate that member %llu depends on: give the member a "
		    "new one first, or run regent cluster member remove %llu; --force disconnects "
		    "it anyway",
		    id, id);
		return;
	}
	survey->then(survey->request);
}

void
require_unused_by_members(struct request *request, struct str subject,
    void (*then)(struct request *request))
{
	survey_members(request,
	    &(struct survey){ .end = check_member_subjects, .subject = subject, .then = then });
}

const struct rpc_command status_commands[] = {
	{ "status", ROW_VIEWER, SCOPE_ANY_REGION, ROUTE_LEADER_CHECK, run_status, NULL },
	{ "cluster status", ROW_VIEWER, SCOPE_ANY_REGION, ROUTE_LEADER_CHECK, run_cluster_status,
	    NULL },
	{ "member status", ROW_VIEWER, SCOPE_ANY_REGION, ROUTE_LOCAL_OR_PEER, run_member_status,
	    NULL },
	{ NULL },
};
