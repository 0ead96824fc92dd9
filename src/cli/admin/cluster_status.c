/* regent cluster status: Raft member health check. Shows each member's role and
 * progress, and compares the state hashes of members at the same applied index. */
#include <inttypes.h>

#include "cli/admin/resource.h"

static const struct option client_table[] = { CLIENT_OPTIONS, { 0 } };

#define ANSWER(FIELD) \
	FIELD(leader, U64, OPTIONAL, "its id; 0 = there is none") \
	FIELD(members, ANY, OPTIONAL, "what each of them says")
WIRE_STRUCT(answer, ANSWER)

#define MEMBER(FIELD) \
	FIELD(id, U64, REQUIRED, "") \
	FIELD(role, STR, REQUIRED, "or unreachable") \
	FIELD(applied, ANY, REQUIRED, "the newest entry") \
	FIELD(hash, ANY, OPTIONAL, "of its state") \
	FIELD(refused, ANY, OPTIONAL, "why it is") \
	FIELD(rejoins, BOOL, OPTIONAL, "it lost its disk") \
	FIELD(part, STR, OPTIONAL, "learner or spare; absent where it votes") \
	FIELD(behind, U64, OPTIONAL, "entries that it lacks") \
	FIELD(differs, U64, OPTIONAL, "since this entry; 0 = it does not")
WIRE_STRUCT(member, MEMBER)

/* Do two members say that they applied the same, and have something else? */
static bool
disagree(const struct member *a, const struct member *b)
{
	return value_defined(a->hash) && value_defined(b->hash) &&
	    value_eq(a->applied, b->applied) && !value_eq(a->hash, b->hash);
}

/* What is wrong with a member, in words; false where nothing is. */
static bool
member_verdict(struct value members, uint32_t i, struct buf *out)
{
	struct member member, other;

	member_read(members.items[i], &member);
	if (value_defined(member.refused))
		buf_printf(out, "member %" PRIu64 ": " STR_FMT "\n", member.id,
		    STR_ARG(value_str(member.refused)));
	else if (str_eq_c(member.role, "unreachable"))
		buf_printf(out, "member %" PRIu64 " is away\n", member.id);
	else if (member.rejoins)
		buf_printf(out, "member %" PRIu64 " begins anew, and does not "
		    "vote yet\n", member.id);
	else if (member.part.len != 0)
		buf_printf(out, "member %" PRIu64 " catches up, %" PRIu64
		    " entries behind, and does not vote yet\n", member.id,
		    member.behind);
	else if (member.differs != 0)
		buf_printf(out, "member %" PRIu64 " differs since entry %"
		    PRIu64 "\n", member.id, member.differs);
	for (uint32_t k = 0; out->len == 0 && k < i; k++) {
		member_read(members.items[k], &other);
		if (disagree(&member, &other))
			buf_printf(out, "member %" PRIu64 " differs from "
			    "member %" PRIu64 "\n", member.id, other.id);
	}
	return out->len != 0;
}

/* For people in words, for scripts as a status: all is well only where every
 * member is there, none is refused and their states agree. */
static enum exit_code
cluster_verdict(const struct call *call, const struct answer *answer)
{
	const struct resource_options *options = call->options;
	struct value members = answer->members;
	struct buf out = { 0 }, wrong = { 0 };
	size_t n_wrong = 0;

	for (uint32_t i = 0; i < members.len; i++) {
		buf_clear(&wrong);
		if (!member_verdict(members, i, &wrong))
			continue;
		buf_add_str(&out, buf_str(&wrong));
		n_wrong++;
	}
	buf_fini(&wrong);
	buf_printf(&out, "%zu of %u members%s\n", members.len - n_wrong,
	    (unsigned)members.len, n_wrong == 0 ? ", same state" : "");
	if (!options->client.json)
		command_print(&out);
	buf_fini(&out);
	if (answer->leader == 0)
		return EXIT_NOLEADER;
	return n_wrong == 0 ? EXIT_OK : EXIT_FAILED;
}

static enum exit_code
run_cluster_status(const struct call *call)
{
	static const struct show_column columns[] = {
		{ "ID", "id", false },
		{ "ADDRESS", "address", false },
		{ "ROLE", "role", false },
		{ "PART", "part", false },
		{ "BEHIND", "behind", false },
		{ "TERM", "term", false },
		{ "APPLIED", "applied", false },
		{ "REVISION", "revision", false },
		{ "HASH", "hash", false },
		{ "CERTIFICATE_UNTIL", "certificate_until", false },
		{ "CONTACT_MS", "contact_ms", false },
		{ "REFUSED", "refused", false },
		{ NULL, NULL, false },
	};
	const struct resource_options *options = call->options;
	struct answer answer;
	struct value result;
	enum exit_code code = resource_call(call, "cluster status", NO_FIELDS, &result);

	if (code != EXIT_OK)
		return code;
	answer_read(result, &answer);
	if (options->client.json)
		show_value(&options->client, result);
	else
		show_rows(&options->client, answer.members, columns);
	resource_warn_no_leader(&options->client, answer.leader);
	return cluster_verdict(call, &answer);
}

RESOURCE_COMMAND(cluster_status, "cluster status", "", 0,
    "Show each member's role, term, applied index and state hash", client_table);
