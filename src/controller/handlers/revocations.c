/* Admin commands for the certificate deny list. */
#include <inttypes.h>

#include "controller/handlers/internal.h"
#include "net/pki/deny_list.h"
#include "storage/raft/membership_rules.h"

#define REVOKE_ARGS(FIELD) \
	FIELD(subject, STR, OPTIONAL, "key, serial number or identity") \
	FIELD(before, I64, OPTIONAL, "latest time of issue to revoke") \
	FIELD(text, STR, OPTIONAL, "description of the certificate") \
	FIELD(force, BOOL, OPTIONAL, "allow a certificate that a member uses") \
	FIELD(note, STR, OPTIONAL, "reason, for the audit log")
RPC_ARGS(revoke_args, REVOKE_ARGS)

static void
propose_revocation(struct request *request)
{
	const struct revoke_args args = get_revoke_args(request);

	request_propose(request, STATE_REVOKE_CERTIFICATE,
	    wire_object(request->arena,
		ARGS_FIELDS(revoke_certificate, .key = wire_text(args.subject),
		    .before = value_int(args.before), .text = wire_text(args.text),
		    .note = wire_text(args.note))));
}

static void
run_pki_revoke(struct request *request)
{
	const struct revoke_args args = get_revoke_args(request);
	struct diag diag = { 0 };

	if (request_require(args.subject, "subject", &diag) != OK)
		request_fail_diag(request, &diag);
	else if (args.force)
		propose_revocation(request);
	else
		require_unused_by_members(request, args.subject, propose_revocation);
}

static void
run_pki_forget(struct request *request)
{
	const struct revoke_args args = get_revoke_args(request);

	request_propose(request, STATE_DELETE_REVOCATION,
	    wire_object(request->arena,
		ARGS_FIELDS(delete_revocation, .key = wire_text(args.subject),
		    .note = wire_text(args.note))));
}

static void
run_pki_revocations(struct request *request)
{
	list_table(request, STATE_TABLE_REVOCATION, NULL);
}

/* Removed members
 *
 * A membership change and a revocation cannot share a log entry, and a member must stay
 * connected until it is removed. A write-ahead intent therefore precedes the removal: an
 * entry that revokes nothing yet, and that any later leader can complete. */

#define MEMBER "member/"
#define INTENT_TEXT "pending until the member is removed"

enum {
	INTENT_BEFORE_NS = 1, /* precedes every certificate */
	INTENT_POLL_MS = 1000,
};

bool
revocation_prepare_removal(struct request *request, uint64_t id, struct str note,
    replica_done_fn *done)
{
	const struct state_command command = { .kind = STATE_REVOKE_CERTIFICATE,
		.principal = request->principal,
		.rbac_enforced = request->rbac_enforced,
		.args = wire_object(request->arena,
		    ARGS_FIELDS(revoke_certificate,
			.key = value_string_c(arena_printf(request->arena, MEMBER "%" PRIu64, id)),
			.before = value_int(INTENT_BEFORE_NS), .text = value_string_c(INTENT_TEXT),
			.note = wire_text(note))) };
	struct cluster_status status;
	struct diag diag = { 0 };

	if (get_handlers(request)->rt->pki == NULL)
		return false;
	cluster_status(replica_cluster(request->replica), &status);
	if (membership_check_remove(&status, id, &diag) != OK ||
	    replica_submit(request->replica, &command, done, request, &diag) != OK)
		request_fail_diag(request, &diag);
	return true;
}

static void
on_member_revoked(enum err e, const struct state_result *result, void *data)
{
	struct handlers *handlers = data;

	handlers->n_revoking--;
	if (e != OK || result->code != OK)
		log_warn("cannot revoke a removed member yet: error=%s",
		    e != OK ? err_text(e) : result->text);
}

/* The principal is this member. In a user's name, a command that is exempt from the
 * audit quota would replace that user's oldest records. */
static void
revoke_member(struct handlers *handlers, struct arena *arena, uint64_t id)
{
	const struct state_command command = { .kind = STATE_REVOKE_CERTIFICATE,
		.principal = str_from_c(arena_printf(arena, MEMBER "%" PRIu64,
		    handlers->rt->config->id)),
		.args = wire_object(arena,
		    ARGS_FIELDS(revoke_certificate,
			.key = value_string_c(arena_printf(arena, MEMBER "%" PRIu64, id)),
			.before = value_int(clock_wall_ns()),
			.note = value_string_c("removed from the cluster"))) };
	struct diag diag = { 0 };
	enum err e;

	handlers->n_revoking++;
	e = replica_submit(handlers->replica, &command, on_member_revoked, handlers, &diag);
	if (e != OK)
		on_member_revoked(e, NULL, handlers);
}

/* The removal cannot wait for the commit, because its client may be on that member. */
void
revoke_removed_member(struct request *removal, uint64_t id)
{
	if (get_handlers(removal)->rt->pki == NULL)
		return;
	request_add_note(removal,
	    "its certificates are revoked; an issuer.pem that it held stays valid until you run "
	    "regent auth cert revoke on it");
	revoke_member(get_handlers(removal), removal->arena, id);
}

/* Returns true if `subject` names a member ID that is not in the cluster. */
static bool
is_former_member(const struct cluster_status *status, struct str subject, uint64_t *id)
{
	if (!str_starts_with(subject, STR(MEMBER)) ||
	    !str_to_u64(str_from(subject.p + strlen(MEMBER), subject.len - strlen(MEMBER)), id))
		return false;
	for (size_t i = 0; i < status->n_members; i++)
		if (status->members[i].id == *id)
			return false;
	return true;
}

/* The removal may be uncommitted, but then it precedes the revocation in the log. */
static void
complete_intents(void *data)
{
	struct handlers *handlers = data;
	struct value entries = pki_deny_list_get(handlers->rt->pki), value;
	struct cluster_status status;
	struct state_view *view;
	struct arena *arena;
	uint64_t id = 0;
	bool found = false;

	if (handlers->rt->stopping || handlers->n_revoking != 0 || entries.len == 0 ||
	    !cluster_is_leader(replica_cluster(handlers->replica)) ||
	    replica_open_view(handlers->replica, &view, NULL) != OK)
		return;
	cluster_status(replica_cluster(handlers->replica), &status);
	arena = arena_new();
	for (uint32_t i = 0; !found && i < entries.len; i++) {
		struct str subject = value_str(entries.pairs[i].key);
		struct row_revocation row;

		if (!is_former_member(&status, subject, &id) ||
		    state_get(view, STATE_TABLE_REVOCATION, subject, arena, &value, NULL) != OK)
			continue;
		row_revocation_read(value, &row);
		found = str_eq_c(row.text, INTENT_TEXT);
	}
	state_view_close(view);
	if (found)
		revoke_member(handlers, arena, id);
	arena_free(arena);
}

void
revocation_start(struct handlers *handlers)
{
	if (handlers->rt->pki == NULL)
		return;
	handlers->intent_timer = net_timer_new(handlers->rt->loop, complete_intents, handlers);
	net_timer_start(handlers->intent_timer, INTENT_POLL_MS, INTENT_POLL_MS);
}

const struct rpc_command revocation_commands[] = {
	{ "pki revoke", ROW_ADMIN, SCOPE_ALL_REGIONS, ROUTE_LEADER, run_pki_revoke,
	    revoke_args_specs },
	{ "pki forget", ROW_ADMIN, SCOPE_ALL_REGIONS, ROUTE_LEADER, run_pki_forget,
	    revoke_args_specs },
	{ "pki revocations", ROW_VIEWER, SCOPE_ALL_REGIONS, ROUTE_READ, run_pki_revocations,
	    list_args_specs },
	{ NULL },
};
