/* Commands for the replicated certificate deny list (net/pki/deny_list.h).
 *
 * Each region has its own limit for agent identities, so that no region can prevent
 * a revocation elsewhere. The database quota does not apply for the same reason. */
#include "net/pki/deny_list.h"
#include "net/pki/node_identity.h"
#include "storage/state/args.h"
#include "storage/state/internal.h"

#define AGENT "agent/"

enum err
revocation_check(struct str subject, struct diag *diag)
{
	return pki_subject_is_valid(subject) ?
	    OK :
	    err_set(diag, ERR_INVAL,
		"invalid subject: expected member/NUMBER, agent/REGION/ID, operator/NAME, "
		"serial/HEX or key/SHA256");
}

struct str
revocation_region(struct str subject)
{
	ptrdiff_t end = !str_starts_with(subject, STR(AGENT)) ?
	    -1 :
	    str_find(subject, STR("/"), strlen(AGENT));

	return end < 0 ? STR("*") :
			 str_from(subject.p + strlen(AGENT), (size_t)end - strlen(AGENT));
}

struct store_key
key_from_revocation(struct str subject)
{
	return key_from_pair(revocation_region(subject), subject);
}

enum err
revocation_room(struct apply *a, struct str region, uint64_t *ret)
{
	const uint64_t regional_max = STATE_REVOCATIONS_ALL_MAX - STATE_REVOCATIONS_MAX;
	uint64_t room = STATE_REVOCATIONS_MAX, total = 0;
	struct store_key prefix = { 0 };
	struct store_cursor *cursor;
	struct str key, bytes;
	enum err e = store_count(a->txn, STORE_REVOCATION, &total, a->diag);

	store_key_add_str(&prefix, region);
	if (e == OK)
		e = store_cursor_open(a->txn, STORE_REVOCATION, &prefix, NULL, false, &cursor,
		    a->diag);
	if (e != OK)
		return e;
	while (room > 0 && (e = store_cursor_next(cursor, &key, &bytes, a->diag)) == OK)
		room--;
	store_cursor_close(cursor);
	total = MIN(total, regional_max);
	*ret = str_eq_c(region, "*") ? room : MIN(room, regional_max - total);
	return e == ERR_NOTFOUND ? OK : e;
}

struct token_filter {
	struct apply *a;
	struct str subject;
};

static const char *
agent_subject(struct apply *a, struct str region, struct str agent)
{
	return arena_printf(a->arena, AGENT STR_FMT "/" STR_FMT, STR_ARG(region), STR_ARG(agent));
}

static enum err
is_token_of(void *data, struct str key, struct str bytes, bool *ret_delete)
{
	const struct token_filter *filter = data;
	struct row_token token;
	struct value row;
	enum err e = row_decode(filter->a->arena, bytes, &row, filter->a->diag);

	UNUSED(key);
	if (e != OK)
		return e;
	row_token_read(row, &token);
	*ret_delete = str_eq_c(filter->subject,
	    agent_subject(filter->a, token.region, token.agent));
	return OK;
}

static enum err
add(struct apply *a, const struct args_revoke_certificate *args, struct value *ret)
{
	struct store_key key = key_from_revocation(args->key);
	struct str region = revocation_region(args->key);
	int64_t before = args->before <= 0 ? a->time : MIN(args->before, a->time);
	struct value row = VALUE_UNDEF;
	struct row_revocation old;
	uint64_t room = 1;
	size_t n;
	enum err e = row_get(a->txn, STORE_REVOCATION, &key, a->arena, &row, a->diag);

	if (e == ERR_NOTFOUND)
		e = revocation_room(a, region, &room);
	if (e != OK)
		return e;
	if (room == 0)
		return err_set(a->diag, ERR_LIMIT,
		    "cannot revoke " STR_FMT
		    ": the deny list is full (%d entries per region): remove entries for expired "
		    "certificates with regent auth revocation delete",
		    STR_ARG(args->key), STATE_REVOCATIONS_MAX);
	row_revocation_read(row, &old);
	*ret = ROW_WRITE(a->arena, revocation, .subject = value_string(args->key),
	    .region = value_string(region), .before = value_int(MAX(before, old.before)),
	    .text = wire_text(args->text), .user = value_string(a->principal),
	    .time = value_int(a->time), .note = wire_text(args->note),
	    .revision = wire_u64(a->arena, a->revision));
	e = row_put(a->txn, STORE_REVOCATION, &key, *ret, a->diag);
	if (e != OK)
		return e;
	a->changed = a->deny_list_changed = true;
	/* A used token can be redeemed again, which would yield a new certificate. */
	return str_eq_c(region, "*") ? OK :
				       rows_delete(a, STORE_TOKEN, NULL, is_token_of,
					   &(struct token_filter){ a, args->key }, &n);
}

enum err
revocation_add_agent(struct apply *a, const struct row_agent *agent, struct str note)
{
	const struct args_revoke_certificate args = { .note = note,
		.key = str_from_c(agent_subject(a, agent->region, agent->agent)) };
	struct value row;

	/* No certificate can have an ID such as "..". */
	return pki_subject_is_valid(args.key) ? add(a, &args, &row) : OK;
}

enum err
apply_revoke_certificate(struct apply *a, const struct state_command *c, struct value *ret)
{
	struct args_revoke_certificate args;

	args_revoke_certificate_read(c->args, &args);
	return add(a, &args, ret);
}

/* Returns true if the entry keeps a node agent from enrolling. */
static bool
blocks_node_agent(struct apply *a, struct value value)
{
	struct row_revocation row;

	row_revocation_read(value, &row);
	return !str_eq_c(row.text, NODE_AGENT_READMITTED) &&
	    str_starts_with(row.subject,
		str_from_c(agent_subject(a, row.region, STR(NODE_AGENT_PREFIX))));
}

/* Re-admitting a node must not make its stolen certificates valid again. The first deletion of a
 * node agent's entry therefore only permits enrollment, and a second one removes the entry. */
enum err
apply_delete_revocation(struct apply *a, const struct state_command *c, struct value *ret)
{
	struct args_delete_revocation args;
	struct store_key key;
	enum err e;

	args_delete_revocation_read(c->args, &args);
	key = key_from_revocation(args.key);
	e = row_get(a->txn, STORE_REVOCATION, &key, a->arena, ret, a->diag);
	if (e == ERR_NOTFOUND)
		return err_set(a->diag, e,
		    STR_FMT " is not on the deny list: see `regent auth revocation list`",
		    STR_ARG(args.key));
	if (e != OK)
		return e;
	a->changed = a->deny_list_changed = true;
	if (!blocks_node_agent(a, *ret))
		return store_delete(a->txn, STORE_REVOCATION, &key, a->diag);
	*ret = ROW_REWRITE(a->arena, *ret, revocation,
	    .text = value_string_c(NODE_AGENT_READMITTED),
	    .revision = wire_u64(a->arena, a->revision));
	return row_put(a->txn, STORE_REVOCATION, &key, *ret, a->diag);
}
