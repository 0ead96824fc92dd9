/* Lookup of registrations and join tokens by region and agent ID.
 *
 * A row is stored under its ID alone, which every version can read, unless another
 * region used that ID when the row was created. The command then has the argument
 * `shared_id`, and the key is the ID followed by the region. All rows of one ID
 * therefore share a key prefix. */
#include "storage/state/internal.h"

enum err
agent_row_find(struct store_txn *txn, enum store_table table, struct str region,
    struct str id, struct arena *arena, struct agent_row *found, struct diag *diag)
{
	const struct store_key prefix = key_from_text(id);
	struct store_cursor *cursor = NULL;
	struct str key, bytes;
	size_t n = 0;
	enum err e = store_cursor_open(txn, table, &prefix, NULL, false, &cursor, diag);

	*found = (struct agent_row){ .key = prefix, .row = VALUE_UNDEF };
	while (e == OK && (e = store_cursor_next(cursor, &key, &bytes, diag)) == OK) {
		struct row_object_ref ref;
		struct value row;

		e = row_decode(arena, bytes, &row, diag);
		if (e != OK)
			break;
		row_object_ref_read(row, &ref);
		if (region.len != 0 && !str_eq(ref.region, region)) {
			found->in_other_region = true;
			continue;
		}
		n++;
		found->row = row;
		found->key = (struct store_key){ 0 };
		store_key_add_bytes(&found->key, key.p, key.len);
	}
	store_cursor_close(cursor);
	if (e != ERR_NOTFOUND || n == 0)
		return e;
	return n == 1 ? OK : err_set(diag, ERR_CONFLICT, "several regions have an agent "
	    STR_FMT ": select one with REGION/" STR_FMT, STR_ARG(id), STR_ARG(id));
}

enum err
agent_row_key(struct apply *a, enum store_table table, struct str region,
    struct str id, bool shared_id, struct store_key *ret)
{
	struct agent_row found;
	enum err e = agent_row_find(a->txn, table, region, id, a->arena, &found, a->diag);

	if (e != OK && e != ERR_NOTFOUND)
		return e;
	*ret = e == ERR_NOTFOUND && shared_id ? key_from_pair(id, region) : found.key;
	return OK;
}

bool
state_agent_id_is_shared(struct state_view *view, struct str region, struct str id,
    struct arena *arena)
{
	struct agent_row agent, token;

	IGNORE_RESULT(agent_row_find(view->txn, STORE_AGENT, region, id, arena, &agent,
	    NULL));
	IGNORE_RESULT(agent_row_find(view->txn, STORE_TOKEN, region, id, arena, &token,
	    NULL));
	return agent.in_other_region || token.in_other_region;
}
