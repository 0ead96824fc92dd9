/* Admin commands for the certificate deny list. */
#include <inttypes.h>

#include "controller/handlers/internal.h"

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

	request_propose(request, STATE_PUT_REVOCATION, wire_object(request->arena,
	    ARGS_FIELDS(put_revocation, .key = wire_text(args.subject),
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
	else if (!replica_members_support(request->replica, STATE_ENTRY_SECURITY))
		request_fail(request, ERR_REFUSED, "a member runs an older version "
		    "that cannot revoke certificates: upgrade it first");
	else if (args.force)
		propose_revocation(request);
	else
		require_unused_by_members(request, args.subject, propose_revocation);
}

static void
propose_forget(struct request *request)
{
	const struct revoke_args args = get_revoke_args(request);

	request_propose(request, STATE_DELETE_REVOCATION, wire_object(request->arena,
	    ARGS_FIELDS(delete_revocation, .key = wire_text(args.subject),
		.note = wire_text(args.note))));
}

static void
run_pki_forget(struct request *request)
{
	require_member_support(request, STATE_DELETE_REVOCATION, propose_forget);
}

static void
run_pki_revocations(struct request *request)
{
	list_table(request, STATE_TABLE_REVOCATION, NULL);
}

static void
on_member_revoked(struct request *request, enum err code, const char *text,
    struct value result, uint64_t revision, bool more)
{
	UNUSED(result);
	UNUSED(revision);
	UNUSED(more);
	if (code != OK)
		log_error("cannot revoke a removed member; run regent pki revoke "
		    "--identity: identity=%s error=%s", (const char *)request->owner,
		    text == NULL ? err_text(code) : text);
	request_free(request);
}

/* The revocation is a request of its own, so that it follows a change of leader. The
 * removal cannot wait for it, because its client may be on the removed member. */
void
revoke_removed_member(struct request *removal, uint64_t id)
{
	struct wire_message message = { .type = WIRE_FORWARD };
	struct request *request;
	struct arena *arena;

	if (get_handlers(removal)->rt->pki == NULL)
		return;
	if (!replica_members_support(removal->replica, STATE_ENTRY_SECURITY)) {
		request_add_note(removal, "its certificates stay valid: upgrade all "
		    "members, then run regent pki revoke --identity member/%" PRIu64, id);
		return;
	}
	request_add_note(removal, "its certificates are being revoked (see regent pki "
	    "revocations); an issuer.pem that it held stays valid until you revoke it");
	request = request_new(removal->rpc);
	arena = request->arena;
	request->owner = arena_printf(arena, "member/%" PRIu64, id);
	request->respond = on_member_revoked;
	request->principal = value_str(value_copy(arena,
	    value_string(removal->principal)));
	message.fields = wire_object(arena, WIRE_FIELDS(request,
	    .cmd = value_string_c("pki revoke"),
	    .timeout_ms = value_int(RPC_TIMEOUT_MAX_MS),
	    .args = wire_object(arena, (struct wire_field[]){
		{ "subject", value_string_c(request->owner) },
		{ "before", value_int(clock_wall_ns()) },
		{ "force", value_bool(true) },
		{ "note", value_string_c("removed from the cluster") },
		{ NULL, VALUE_UNDEF } })));
	request_start(request, &message);
}

const struct rpc_command revocation_commands[] = {
	{ "pki revoke", ROW_ADMIN, SCOPE_ALL_REGIONS, ROUTE_LEADER,
	    run_pki_revoke, revoke_args_specs },
	{ "pki forget", ROW_ADMIN, SCOPE_ALL_REGIONS, ROUTE_LEADER,
	    run_pki_forget, revoke_args_specs },
	{ "pki revocations", ROW_VIEWER, SCOPE_ALL_REGIONS, ROUTE_READ,
	    run_pki_revocations, list_args_specs },
	{ NULL },
};
