/* regent cluster status: Raft member health check. Shows each member's role and
 * progress, and compares the state hashes of members at the same applied index. */
#include <inttypes.h>

#include "cli/admin/resource.h"

static const struct option client_table[] = { CLIENT_OPTIONS, { 0 } };

#define STATUS_RESPONSE(FIELD) \
	FIELD(leader, U64, OPTIONAL, "member ID; 0 if there is no leader") \
	FIELD(members, ANY, OPTIONAL, "status of each member")
WIRE_STRUCT(status_response, STATUS_RESPONSE)

#define MEMBER(FIELD) \
	FIELD(id, U64, REQUIRED, "") \
	FIELD(role, STR, REQUIRED, "Raft role, or unreachable") \
	FIELD(applied, ANY, REQUIRED, "last applied index") \
	FIELD(hash, ANY, OPTIONAL, "state hash") \
	FIELD(refused, ANY, OPTIONAL, "reason why the member is rejected") \
	FIELD(rejoining, BOOL, OPTIONAL, "the member is new or lost its data, and is catching up") \
	FIELD(membership, STR, OPTIONAL, "learner or spare; absent for a voter") \
	FIELD(lag, U64, OPTIONAL, "replication lag in entries") \
	FIELD(write_wait_s, U64, OPTIONAL, "time for which a slow write has kept it waiting") \
	FIELD(mismatch_index, U64, OPTIONAL, "index of the first hash mismatch; 0 if none")
WIRE_STRUCT(member, MEMBER)

/* Returns true if two members have different state hashes at the same applied index. */
static bool
hashes_differ(const struct member *a, const struct member *b)
{
	return value_defined(a->hash) && value_defined(b->hash) &&
	    value_eq(a->applied, b->applied) && !value_eq(a->hash, b->hash);
}

/* Appends a description of member `i`'s problem. Returns false if it is healthy. */
static bool
describe_problem(struct value members, uint32_t i, struct buf *out)
{
	struct member member, other;

	member_read(members.items[i], &member);
	if (value_defined(member.refused))
		buf_printf(out, "member %" PRIu64 ": " STR_FMT "\n", member.id,
		    STR_ARG(value_str(member.refused)));
	else if (str_eq_c(member.role, "unreachable"))
		buf_printf(out, "member %" PRIu64 " is unreachable\n", member.id);
	else if (member.write_wait_s != 0)
		buf_printf(out,
		    "member %" PRIu64 " has been waiting for a write for %" PRIu64 " s\n",
		    member.id, member.write_wait_s);
	else if (str_eq_c(member.role, "candidate"))
		buf_printf(out, "member %" PRIu64 " follows no leader\n", member.id);
	else if (member.rejoining)
		buf_printf(out, "member %" PRIu64 " is resynchronizing and does not vote yet\n",
		    member.id);
	else if (member.membership.len != 0)
		buf_printf(out,
		    "member %" PRIu64 " is catching up (%" PRIu64
		    " entries behind) and does not vote yet\n",
		    member.id, member.lag);
	else if (member.mismatch_index != 0)
		buf_printf(out,
		    "member %" PRIu64 " has a state hash mismatch since entry %" PRIu64 "\n",
		    member.id, member.mismatch_index);
	for (uint32_t k = 0; out->len == 0 && k < i; k++) {
		member_read(members.items[k], &other);
		if (hashes_differ(&member, &other))
			buf_printf(out,
			    "member %" PRIu64 " has a state hash mismatch with member %" PRIu64
			    "\n",
			    member.id, other.id);
	}
	return out->len != 0;
}

/* Prints the health summary. Returns EXIT_OK only if there is a leader and
 * every member is reachable, accepted, caught up and consistent. */
static enum exit_code
print_health(const struct call *call, const struct status_response *response)
{
	const struct resource_options *options = call->options;
	struct value members = response->members;
	struct buf out = { 0 }, problem = { 0 };
	size_t n_unhealthy = 0;

	for (uint32_t i = 0; i < members.len; i++) {
		buf_clear(&problem);
		if (!describe_problem(members, i, &problem))
			continue;
		buf_add_str(&out, buf_str(&problem));
		n_unhealthy++;
	}
	buf_fini(&problem);
	buf_printf(&out, "%zu/%u members healthy%s\n", members.len - n_unhealthy,
	    (unsigned)members.len, n_unhealthy == 0 ? ", state hashes match" : "");
	if (!options->client.json)
		command_print(&out);
	buf_fini(&out);
	if (response->leader == 0)
		return EXIT_NOLEADER;
	return n_unhealthy == 0 ? EXIT_OK : EXIT_FAILED;
}

static enum exit_code
run_cluster_status(const struct call *call)
{
	static const struct show_column columns[] = {
		{ "ID", "id", false },
		{ "ADDRESS", "address", false },
		{ "ROLE", "role", false },
		{ "VERSION", "version", false },
		{ "MEMBERSHIP", "membership", false },
		{ "LAG", "lag", false },
		{ "TERM", "term", false },
		{ "APPLIED", "applied", false },
		{ "REVISION", "revision", false },
		{ "HASH", "hash", false },
		{ "CERT_EXPIRES", "certificate_until", false },
		{ "CONTACT_MS", "contact_ms", false },
		{ "ERROR", "refused", false },
		{ NULL, NULL, false },
	};
	const struct resource_options *options = call->options;
	struct status_response response;
	struct value result;
	enum exit_code code = resource_call(call, "cluster status", NO_FIELDS, &result);

	if (code != EXIT_OK)
		return code;
	status_response_read(result, &response);
	if (options->client.json)
		show_value(&options->client, result);
	else
		show_rows(&options->client, response.members, columns);
	resource_warn_no_leader(&options->client, response.leader);
	return print_health(call, &response);
}

RESOURCE_COMMAND(cluster_status, "cluster status", "", 0,
    "Show each member's role, version, progress and state hash", client_table);
