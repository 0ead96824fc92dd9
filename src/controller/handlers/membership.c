/* The members of the cluster, as people change them.
 *
 * Whether a change is safe is for the cluster to say (storage/raft/membership_rules.h). What was
 * done is in the audit; who asked hears it before, since a member that was
 * removed has no connection after that. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "controller/handlers/internal.h"

#define MEMBER_ARGS(FIELD) \
	FIELD(member, U64, OPTIONAL, "member ID") \
	FIELD(address, STR, OPTIONAL, "HOST:PORT of the member") \
	FIELD(note, STR, OPTIONAL, "reason, for the audit log")
RPC_ARGS(member_args, MEMBER_ARGS)

static void
noted(enum err e, const struct state_result *result, void *data)
{
	UNUSED(data);
	if (e != OK || result->code != OK)
		log_warn("a change of the members is not in the audit: %s",
		    err_text(e != OK ? e : result->code));
}

static void
note(struct handlers *handlers, struct str by, const char *event, uint64_t id,
    const char *text)
{
	struct arena *arena = arena_new();
	struct state_command command = {
		.kind = STATE_AUDIT,
		.principal = by,
		.args = wire_object(arena, ARGS_FIELDS(audit,
		    .event = value_string_c(event),
		    .key = id == 0 ? VALUE_UNDEF : value_string_c(
			arena_printf(arena, "member/%" PRIu64, id)),
		    .text = value_string_c(text))),
	};
	struct diag diag = { 0 };

	if (replica_submit(handlers->replica, &command, noted, NULL, &diag) !=
	    OK)
		log_warn("a change of the members is not in the audit: %s",
		    diag.text);
	arena_free(arena);
}

void
membership_on_change(void *data, uint64_t id, const char *what)
{
	struct handlers *handlers = data;
	char by[32];

	IGNORE_RESULT(snprintf(by, sizeof(by), "member/%" PRIu64,
	    handlers->rt->config->id));
	note(handlers, str_from_c(by), "member", id, what);
}

/* With the reason that was given for it. */
static void
note_asked(struct request *request, const char *event, const char *what)
{
	struct str why = get_member_args(request).note;

	log_info("member %" PRIu64 " %s, by " STR_FMT,
	    get_member_args(request).member, what, STR_ARG(request->principal));
	note(get_handlers(request), request->principal, event,
	    get_member_args(request).member,
	    arena_printf(request->arena, "%s%s" STR_FMT, what,
		why.len == 0 ? "" : ": ", STR_ARG(why)));
}

static void
answer(struct request *request, uint64_t member)
{
	request_done(request, wire_object(request->arena,
	    (struct wire_field[]){
		{ "member", wire_u64(request->arena, member) },
		{ NULL, VALUE_UNDEF } }), 0);
}

static void
added(enum err e, void *data)
{
	struct request *request = data;

	if (e != OK) {
		request_fail(request, e, "%s", err_text(e));
		return;
	}
	note_asked(request, "member-added",
	    arena_printf(request->arena, "was let in, at " STR_FMT,
		STR_ARG(get_member_args(request).address)));
	answer(request, get_member_args(request).member);
}

static bool
has_member(struct request *request)
{
	if (get_member_args(request).member != 0)
		return true;
	request_fail(request, ERR_INVAL, "a member's id is a number above 0");
	return false;
}

/* Who asks again may not know what became of the first time. */
static bool
is_member(const struct handlers *handlers, const struct cluster_peer *peer)
{
	struct cluster_status status;
	size_t i;

	cluster_status(replica_cluster(handlers->replica), &status);
	for (i = 0; i < status.n_members && (status.members[i].id != peer->id ||
	    strcmp(status.members[i].address, peer->address) != 0); i++)
		;
	return i < status.n_members;
}

static void
roster_run_add(struct request *request)
{
	struct str address = get_member_args(request).address;
	struct cluster_peer peer = { .id = get_member_args(request).member };
	struct diag diag = { 0 };

	if (!has_member(request))
		return;
	if (address.len == 0 || address.len >= sizeof(peer.address)) {
		request_fail(request, ERR_INVAL, "the member's address is "
		    "missing: HOST:PORT, as in its own peers");
		return;
	}
	memcpy(peer.address, address.p, address.len);
	if (is_member(get_handlers(request), &peer))
		answer(request, get_member_args(request).member);
	else if (cluster_add(replica_cluster(request->replica), &peer, added,
		     request, &diag) != OK)
		request_fail_diag(request, &diag);
}

static void
removed(enum err e, void *data)
{
	struct request *request = data;

	if (e != OK) {
		request_fail(request, e, "%s", err_text(e));
		return;
	}
	note_asked(request, "member-removed", "was removed");
	answer(request, get_member_args(request).member);
}

/* Another one leads, which the request is sent to next. */
static void
moved(enum err e, void *data)
{
	struct request *request = data;

	if (e == OK)
		request_fail(request, ERR_NOTLEADER, "%s",
		    err_text(ERR_NOTLEADER));
	else
		request_fail(request, ERR_REFUSED, "member %" PRIu64 " leads, "
		    "and nobody took over: nothing was changed",
		    get_member_args(request).member);
}

static void
roster_run_remove(struct request *request)
{
	struct cluster *cluster = replica_cluster(request->replica);
	uint64_t id = get_member_args(request).member;
	struct diag diag = { 0 };
	enum err e;

	if (!has_member(request))
		return;
	if (id == get_handlers(request)->rt->config->id)
		e = cluster_transfer(cluster, 0, moved, request, &diag);
	else
		e = cluster_remove(cluster, id, removed, request, &diag);
	if (e != OK)
		request_fail_diag(request, &diag);
}

static void
transferred(enum err e, void *data)
{
	struct request *request = data;

	if (e == OK) {
		answer(request,
		    cluster_leader(replica_cluster(request->replica)));
	} else {
		request_fail(request, ERR_REFUSED, "nobody took over: this "
		    "member leads on");
	}
}

static void
roster_run_transfer(struct request *request)
{
	struct diag diag = { 0 };

	if (get_member_args(request).member ==
	    get_handlers(request)->rt->config->id) {
		answer(request, get_member_args(request).member); /* it leads already */
		return;
	}
	if (cluster_transfer(replica_cluster(request->replica),
		get_member_args(request).member, transferred, request,
		&diag) != OK)
		request_fail_diag(request, &diag);
}

static void
roster_run_recover(struct request *request)
{
	struct diag diag = { 0 };

	if (cluster_take_over(replica_cluster(request->replica), &diag) != OK) {
		request_fail_diag(request, &diag);
		return;
	}
	log_warn("what this member has is what counts from now on, by " STR_FMT
	    ": it starts again, and leads alone", STR_ARG(request->principal));
	answer(request, get_handlers(request)->rt->config->id);
	replica_restart(request->replica);
}

const struct rpc_command membership_commands[] = {
	{ "cluster add", ROW_ADMIN, SCOPE_ALL_REGIONS, ROUTE_LEADER,
	    roster_run_add, member_args_specs },
	{ "cluster remove", ROW_ADMIN, SCOPE_ALL_REGIONS, ROUTE_LEADER,
	    roster_run_remove, member_args_specs },
	{ "cluster transfer", ROW_ADMIN, SCOPE_ALL_REGIONS, ROUTE_LEADER,
	    roster_run_transfer, member_args_specs },
	{ "cluster recover", ROW_ADMIN, SCOPE_ALL_REGIONS, ROUTE_LOCAL,
	    roster_run_recover, NULL },
	{ NULL },
};
