/* Admin commands for Raft membership: add, remove, transfer leadership, recover from
 * quorum loss, and raise the cluster format.
 *
 * The Raft layer decides whether a change is safe. The response does not wait
 * for the audit row, because a removed member loses its connections. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "controller/handlers/internal.h"
#include "controller/replica/admission.h"

#define MEMBER_ARGS(FIELD) \
	FIELD(member, U64, OPTIONAL, "member ID") \
	FIELD(address, STR, OPTIONAL, "HOST:PORT of the member") \
	FIELD(note, STR, OPTIONAL, "reason, for the audit log")
RPC_ARGS(member_args, MEMBER_ARGS)

static void
on_audit_done(enum err e, const struct state_result *result, void *data)
{
	UNUSED(data);
	if (e != OK || result->code != OK)
		log_warn("cannot audit membership change: error=%s",
		    err_text(e != OK ? e : result->code));
}

static void
audit_change(struct handlers *handlers, struct str user, const char *event, uint64_t id,
    const char *text)
{
	struct arena *arena = arena_new();
	struct state_command command = {
		.kind = STATE_RECORD_EVENT,
		.principal = user,
		.args = wire_object(arena,
		    ARGS_FIELDS(record_event, .event = value_string_c(event),
			.key = id == 0 ? VALUE_UNDEF :
					 value_string_c(arena_printf(arena, "member/%" PRIu64, id)),
			.text = value_string_c(text))),
	};
	struct diag diag = { 0 };

	if (replica_submit(handlers->replica, &command, on_audit_done, NULL, &diag) != OK)
		log_warn("cannot audit membership change: error=%s", diag.text);
	arena_free(arena);
}

void
membership_on_change(void *data, uint64_t id, const char *change)
{
	struct handlers *handlers = data;
	char user[32];

	(void)snprintf(user, sizeof(user), "member/%" PRIu64, handlers->rt->config->id);
	audit_change(handlers, str_from_c(user), "member", id, change);
}

/* Logs and audits a change that an operator requested, with the note. */
static void
audit_request(struct request *request, const char *event, const char *change)
{
	struct str reason = get_member_args(request).note;

	log_info("membership changed: member=%" PRIu64 " change=%s user=" STR_FMT,
	    get_member_args(request).member, change, STR_ARG(request->principal));
	audit_change(get_handlers(request), request->principal, event,
	    get_member_args(request).member,
	    arena_printf(request->arena, "%s%s" STR_FMT, change, reason.len == 0 ? "" : ": ",
		STR_ARG(reason)));
}

static void
respond_member(struct request *request, uint64_t member)
{
	request_done(request,
	    OBJECT(request->arena, { "member", wire_u64(request->arena, member) }), 0);
}

static void
on_added(enum err e, void *data)
{
	struct request *request = data;

	if (e != OK) {
		request_fail(request, e, "%s", err_text(e));
		return;
	}
	audit_request(request, "member-added",
	    arena_printf(request->arena, "added at " STR_FMT,
		STR_ARG(get_member_args(request).address)));
	respond_member(request, get_member_args(request).member);
}

static bool
check_member_id(struct request *request)
{
	if (get_member_args(request).member != 0)
		return true;
	request_fail(request, ERR_INVAL, "the member ID must be a positive number");
	return false;
}

/* Returns true if the peer is already a member, which makes "cluster add"
 * idempotent. */
static bool
is_member(const struct handlers *handlers, const struct cluster_peer *peer)
{
	struct cluster_status status;
	size_t i;

	cluster_status(replica_cluster(handlers->replica), &status);
	for (i = 0; i < status.n_members &&
	    (status.members[i].id != peer->id ||
		strcmp(status.members[i].address, peer->address) != 0);
	    i++)
		;
	return i < status.n_members;
}

static void
run_cluster_add(struct request *request)
{
	struct str address = get_member_args(request).address;
	struct cluster_peer peer = { .id = get_member_args(request).member };
	struct diag diag = { 0 };

	if (!check_member_id(request))
		return;
	if (address.len == 0 || address.len >= sizeof(peer.address)) {
		request_fail(request, ERR_INVAL,
		    "the member's address is missing: give HOST:PORT as in its `peers` setting");
		return;
	}
	memcpy(peer.address, address.p, address.len);
	if (is_member(get_handlers(request), &peer))
		respond_member(request, get_member_args(request).member);
	else if (cluster_add(replica_cluster(request->replica), &peer, on_added, request, &diag) !=
	    OK)
		request_fail_diag(request, &diag);
}

static void
on_removed(enum err e, void *data)
{
	struct request *request = data;

	if (e != OK) {
		request_fail(request, e, "%s", err_text(e));
		return;
	}
	audit_request(request, "member-removed", "removed");
	revoke_removed_member(request, get_member_args(request).member);
	respond_member(request, get_member_args(request).member);
}

/* Retries the removal of this member on the new leader. */
static void
on_stepped_down(enum err e, void *data)
{
	struct request *request = data;

	if (e == OK)
		request_fail(request, ERR_NOTLEADER, "%s", err_text(ERR_NOTLEADER));
	else
		request_fail(request, ERR_REFUSED,
		    "cannot remove member %" PRIu64
		    ": it is the leader, and no other member took over",
		    get_member_args(request).member);
}

static void
remove_member(struct request *request)
{
	struct diag diag = { 0 };

	if (cluster_remove(replica_cluster(request->replica), get_member_args(request).member,
		on_removed, request, &diag) != OK)
		request_fail_diag(request, &diag);
}

static void
on_removal_prepared(enum err e, const struct state_result *result, void *data)
{
	if (e != OK)
		request_fail(data, e, "%s", err_text(e));
	else if (result->code != OK)
		request_fail(data, result->code, "%s", result->text);
	else
		remove_member(data);
}

static void
run_cluster_remove(struct request *request)
{
	const struct member_args args = get_member_args(request);
	struct diag diag = { 0 };

	if (!check_member_id(request))
		return;
	if (args.member == get_handlers(request)->rt->config->id) {
		if (cluster_transfer(replica_cluster(request->replica), 0, on_stepped_down, request,
			&diag) != OK)
			request_fail_diag(request, &diag);
	} else if (!revocation_prepare_removal(request, args.member, args.note,
		       on_removal_prepared)) {
		remove_member(request);
	}
}

static void
on_transferred(enum err e, void *data)
{
	struct request *request = data;

	if (e == OK) {
		respond_member(request, cluster_leader(replica_cluster(request->replica)));
	} else {
		request_fail(request, ERR_REFUSED,
		    "leadership transfer failed: no other member took over");
	}
}

static void
run_cluster_transfer(struct request *request)
{
	struct diag diag = { 0 };

	if (get_member_args(request).member == get_handlers(request)->rt->config->id) {
		respond_member(request, get_member_args(request).member); /* already the leader */
		return;
	}
	if (cluster_transfer(replica_cluster(request->replica), get_member_args(request).member,
		on_transferred, request, &diag) != OK)
		request_fail_diag(request, &diag);
}

static void
run_cluster_recover(struct request *request)
{
	struct diag diag = { 0 };

	if (cluster_force_recovery_online(replica_cluster(request->replica), &diag) != OK) {
		request_fail_diag(request, &diag);
		return;
	}
	log_warn("recovering from quorum loss, restarting as the only voter: user=" STR_FMT,
	    STR_ARG(request->principal));
	/* The restart is delayed, so the response, which frees the request, is sent first. */
	replica_restart(request->replica);
	respond_member(request, get_handlers(request)->rt->config->id);
}

/* Asks for the newest format of any member, so that admission names the members without it. */
static void
run_raise_format(struct request *request)
{
	unsigned format = admission_member_formats(request->replica).highest;

	if (format <= replica_format(request->replica))
		request_add_note(request,
		    "the cluster already has the newest format of its version");
	request_propose(request, STATE_RAISE_FORMAT,
	    wire_object(request->arena,
		ARGS_FIELDS(raise_format, .format = value_int(format),
		    .note = wire_text(get_member_args(request).note))));
}

const struct rpc_command membership_commands[] = {
	{ "cluster raise-format", ROW_ADMIN, SCOPE_ALL_REGIONS, ROUTE_LEADER, run_raise_format,
	    member_args_specs },
	{ "cluster add", ROW_ADMIN, SCOPE_ALL_REGIONS, ROUTE_LEADER, run_cluster_add,
	    member_args_specs },
	{ "cluster remove", ROW_ADMIN, SCOPE_ALL_REGIONS, ROUTE_LEADER, run_cluster_remove,
	    member_args_specs },
	{ "cluster transfer-leader", ROW_ADMIN, SCOPE_ALL_REGIONS, ROUTE_LEADER,
	    run_cluster_transfer, member_args_specs },
	{ "cluster recover", ROW_ADMIN, SCOPE_ALL_REGIONS, ROUTE_LOCAL, run_cluster_recover,
	    member_args_specs },
	{ NULL },
};
