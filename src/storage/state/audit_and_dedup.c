/* Client request deduplication (idempotency, exactly-once semantics, Raft
 * dissertation section 6.3) and the contents of audit records. */
#include "storage/state/args.h"
#include "storage/state/internal.h"

/* Returns true if a history table with `n_rows` rows must be trimmed. */
static bool
needs_trim(const struct apply *a, uint64_t n_rows, uint64_t max)
{
	return n_rows > max || (n_rows > STATE_HISTORY_MIN && quota_is_critical(a));
}

/* Deduplication. Results are cached by client id and sequence number and
 * evicted in FIFO order. An evicted result leaves a per-client watermark, the
 * highest evicted sequence number, so that a very late retry is refused instead
 * of being applied twice.
 *
 * Most clients send one command (each CLI call is a new client) and leave one
 * watermark. Results and watermarks therefore have separate eviction queues;
 * otherwise watermarks would displace recent results. */

enum { WATERMARK_SEQ = 0 }; /* clients number their commands from 1 */

/* Both queues share one table. Watermark positions start here. */
#define WATERMARK_QUEUE_BASE (UINT64_C(1) << 63)

static struct store_key
dedup_key(struct str client, uint64_t seq)
{
	struct store_key key = key_from_text(client);

	store_key_add_u64(&key, seq);
	return key;
}

static struct store_key
queue_key(uint64_t position)
{
	struct store_key key = { 0 };

	store_key_add_u64(&key, position);
	return key;
}

/* Reads a row that must exist. Returns ERR_CORRUPT if it does not. */
static enum err
must_get(struct apply *a, enum store_table table, const struct store_key *key, struct str *ret)
{
	enum err e = store_get(a->txn, table, key, ret, a->diag);

	return e == ERR_NOTFOUND ? ERR_CORRUPT : e;
}

/* Gets the client's highest evicted sequence number, or 0. */
static enum err
watermark_get(struct apply *a, struct str client, uint64_t *ret)
{
	struct store_key key = dedup_key(client, WATERMARK_SEQ);
	struct str bytes;
	enum err e = store_get(a->txn, STORE_DEDUP, &key, &bytes, a->diag);

	*ret = 0;
	if (e == OK && !store_key_read_u64(&bytes, ret))
		e = ERR_CORRUPT;
	return e == ERR_NOTFOUND ? OK : e;
}

/* Appends a watermark, last updated at `time`, to the eviction queue. */
static enum err
watermark_enqueue(struct apply *a, const struct store_key *watermark, int64_t time)
{
	struct store_key position, row = { 0 };

	position = queue_key(WATERMARK_QUEUE_BASE + a->counters.n[COUNTER_WATERMARK_NEXT]++);
	store_key_add_u64(&row, (uint64_t)time);
	store_key_add_bytes(&row, watermark->bytes, watermark->len);
	return store_put(a->txn, STORE_DEDUP_AGE, &position,
	    str_from((const char *)row.bytes, row.len), a->diag);
}

/* Raises the client's watermark to `seq`. */
static enum err
watermark_put(struct apply *a, struct str client, uint64_t seq)
{
	struct store_key key = dedup_key(client, WATERMARK_SEQ), row = { 0 };
	uint64_t before;
	enum err e = watermark_get(a, client, &before);

	if (e != OK)
		return e;
	store_key_add_u64(&row, MAX(seq, before));
	store_key_add_u64(&row, (uint64_t)a->time);
	e = store_put(a->txn, STORE_DEDUP, &key, str_from((const char *)row.bytes, row.len),
	    a->diag);
	return e == OK && before == 0 ? watermark_enqueue(a, &key, a->time) : e;
}

/* Returns true if `time` is recent enough for the client to retry. */
static bool
is_recent(const struct apply *a, uint64_t time)
{
	return a->time - (int64_t)time < STATE_DEDUP_S * NS_PER_S;
}

static bool
watermarks_need_trim(const struct apply *a)
{
	const uint64_t *n = a->counters.n;

	return needs_trim(a, n[COUNTER_WATERMARK_NEXT] - n[COUNTER_WATERMARK_FIRST],
	    STATE_DEDUP_WATERMARKS_MAX);
}

/* Evicts the oldest watermark if it has expired or there are too many. A
 * watermark that was updated after being queued is requeued instead. */
static enum err
watermark_evict(struct apply *a, bool *ret_more)
{
	uint64_t *n = a->counters.n;
	bool over_limit = watermarks_need_trim(a);
	struct store_key position = queue_key(WATERMARK_QUEUE_BASE + n[COUNTER_WATERMARK_FIRST]);
	struct store_key watermark = { 0 };
	uint64_t queued, seq, updated;
	struct str bytes;
	enum err e;

	*ret_more = n[COUNTER_WATERMARK_FIRST] < n[COUNTER_WATERMARK_NEXT];
	if (!*ret_more)
		return OK;
	e = must_get(a, STORE_DEDUP_AGE, &position, &bytes);
	if (e != OK || !store_key_read_u64(&bytes, &queued))
		return e == OK ? ERR_CORRUPT : e;
	*ret_more = over_limit || !is_recent(a, queued);
	if (!*ret_more)
		return OK;
	store_key_add_bytes(&watermark, bytes.p, bytes.len);
	n[COUNTER_WATERMARK_FIRST]++;
	e = store_delete(a->txn, STORE_DEDUP_AGE, &position, a->diag);
	if (e == OK)
		e = must_get(a, STORE_DEDUP, &watermark, &bytes);
	if (e != OK)
		return e;
	if (!store_key_read_u64(&bytes, &seq) || !store_key_read_u64(&bytes, &updated))
		return ERR_CORRUPT;
	if (!over_limit && is_recent(a, updated))
		return watermark_enqueue(a, &watermark, (int64_t)updated);
	return store_delete(a->txn, STORE_DEDUP, &watermark, a->diag);
}

static enum err
dedup_check_evicted(struct apply *a, const struct state_command *c, struct state_result *ret)
{
	uint64_t watermark;
	enum err e = watermark_get(a, c->client, &watermark);

	if (e != OK || c->seq == WATERMARK_SEQ || c->seq > watermark)
		return e == OK ? ERR_NOTFOUND : e;
	ret->code = ERR_REFUSED;
	ret->text =
	    "the retry comes too late: the result of the original command is no longer known";
	ret->duplicate = true;
	return OK;
}

enum err
dedup_get(struct apply *a, const struct state_command *c, struct state_result *ret)
{
	struct store_key key = dedup_key(c->client, c->seq);
	struct row_dedup_result cached;
	struct value row;
	enum err e = row_get(a->txn, STORE_DEDUP, &key, a->arena, &row, a->diag);

	if (e == ERR_NOTFOUND)
		return dedup_check_evicted(a, c, ret);
	if (e != OK)
		return e;
	row_dedup_result_read(row, &cached);
	ret->code = str_eq_c(cached.code, "OK") ?
	    OK :
	    err_from_name(arena_strndup(a->arena, cached.code.p, cached.code.len));
	ret->text = arena_strndup(a->arena, cached.text.p, cached.text.len);
	ret->revision = cached.revision;
	ret->value = cached.value;
	ret->duplicate = true;
	return OK;
}

bool
state_is_duplicate(struct state_view *view, struct str client, uint64_t seq)
{
	struct store_key key;
	struct str bytes;

	if (client.len == 0 || seq == WATERMARK_SEQ)
		return false;
	key = dedup_key(client, seq);
	return store_get(view->txn, STORE_DEDUP, &key, &bytes, NULL) == OK;
}

/* Evicts the oldest cached result. */
static enum err
dedup_evict_oldest(struct apply *a)
{
	struct store_key position, old = { 0 };
	struct str bytes, client;
	uint64_t seq;
	enum err e;

	position = queue_key(a->counters.n[COUNTER_DEDUP_FIRST]++);
	e = must_get(a, STORE_DEDUP_AGE, &position, &bytes);
	if (e != OK)
		return e;
	store_key_add_bytes(&old, bytes.p, bytes.len);
	e = store_delete(a->txn, STORE_DEDUP_AGE, &position, a->diag);
	bytes = str_from((const char *)old.bytes, old.len);
	if (e == OK && (!store_key_read_str(&bytes, &client) || !store_key_read_u64(&bytes, &seq)))
		e = ERR_CORRUPT;
	if (e == OK)
		e = store_delete(a->txn, STORE_DEDUP, &old, a->diag);
	if (e == OK)
		e = watermark_put(a, client, seq);
	return e == ERR_NOTFOUND ? ERR_CORRUPT : e;
}

/* Evicts in batches, because each commit rewrites every page it touches and the
 * oldest rows are far from the newest. A result leaves at most one watermark,
 * so evicting twice as many watermarks shrinks their queue. */
static enum err
dedup_evict(struct apply *a)
{
	const uint64_t *n = a->counters.n;
	bool more = watermarks_need_trim(a);
	enum err e = OK;

	if (needs_trim(a, n[COUNTER_DEDUP_NEXT] - n[COUNTER_DEDUP_FIRST], STATE_DEDUP_MAX)) {
		more = true;
		for (int i = 0; e == OK && i < STATE_DROP_ROWS; i++)
			e = dedup_evict_oldest(a);
	}
	for (int i = 0; e == OK && more && i < 2 * STATE_DROP_ROWS; i++)
		e = watermark_evict(a, &more);
	return e;
}

enum err
dedup_put(struct apply *a, const struct state_command *c, const struct state_result *result)
{
	struct store_key key = dedup_key(c->client, c->seq), position;
	struct value row;
	enum err e;

	row = ROW_WRITE(a->arena, dedup_result, .code = value_string_c(err_name(result->code)),
	    .text = value_string_c(result->text), .revision = wire_u64(a->arena, result->revision),
	    .value = result->value);
	e = row_put(a->txn, STORE_DEDUP, &key, row, a->diag);
	if (e == ERR_LIMIT) /* keep at least the error code */
		e = row_put(a->txn, STORE_DEDUP, &key,
		    ROW_REWRITE(a->arena, row, dedup_result, .value = VALUE_NIL), a->diag);
	if (e != OK)
		return e;
	position = queue_key(a->counters.n[COUNTER_DEDUP_NEXT]++);
	e = store_put(a->txn, STORE_DEDUP_AGE, &position,
	    str_from((const char *)key.bytes, key.len), a->diag);
	return e == OK ? dedup_evict(a) : e;
}

/* Audit log */

/* Returns the subject of a command: its object key, user, agent, name within a
 * scope, or scope. */
static struct value
audit_subject(struct apply *a, const struct args_common *common)
{
	const struct str parts[] = { common->path, common->name, common->agent };

	for (size_t i = 0; common->region.p != NULL && i < ARRAY_LEN(parts); i++)
		if (parts[i].p != NULL)
			return value_string_c(scope_row_name(a->arena, SCOPE_OF(*common),
			    parts[i]));
	if (common->agent.p != NULL && common->key.p == NULL)
		return value_string(common->agent);
	if (common->principal.p != NULL)
		return value_string(common->principal);
	if (common->key.p != NULL || common->region.p == NULL)
		return wire_text(common->key);
	return value_string_c(scope_text(a->arena, SCOPE_OF(*common)));
}

enum { AUDIT_SPEC_MAX = 512 }; /* largest spec copied into the audit log, in bytes */

static bool
spec_fits(struct value spec)
{
	struct buf bytes = { 0 };
	bool fits;

	if (!value_defined(spec))
		return false;
	value_to_msgpack(spec, &bytes);
	fits = bytes.len <= AUDIT_SPEC_MAX;
	buf_fini(&bytes);
	return fits;
}

/* Returns the arguments to record, omitting a large spec. The entry's digest
 * covers all of them. */
static struct value
audit_args(struct apply *a, const struct state_command *c, const struct args_common *common)
{
	static const char *const names[] = { "version", "activate", "replicas", "state", "for_ns",
		"url", "folder", "every_ns", "sha256", "by_ns", "step", "verdict", "next",
		"approve", "exempt", "spec" };
	static const char *const staging[] = { "mode", "rules" };
	static const char *const granted[] = { "region", "namespace", "role" };
	struct args_put_target args; /* put_circuit has the same `spec` argument */
	struct value ret;

	if (c->kind == STATE_SET_REGION)
		return wire_select_fields(a->arena, c->args, staging, spec_fits(c->args) ? 2 : 1);
	if (common->principal.p != NULL)
		return wire_select_fields(a->arena, c->args, granted, ARRAY_LEN(granted));
	args_put_target_read(c->args, &args);
	ret = wire_select_fields(a->arena, c->args, names,
	    ARRAY_LEN(names) - (spec_fits(args.spec) ? 0 : 1));
	return ret.len == 0 ? VALUE_UNDEF : ret;
}

enum err
audit_put(struct apply *a, const struct state_command *c, struct str bytes)
{
	char digest[SHA256_HEX_SIZE];
	struct args_common common;

	args_common_read(c->args, &common);
	sha256_hex(bytes.p, bytes.len, digest);
	return audit_append(a, c,
	    ROW_WRITE(a->arena, audit, .revision = wire_u64(a->arena, a->revision),
		.time = value_int(a->time), .user = value_string(a->principal),
		.command = value_string_c(state_command_name(c->kind)),
		.key = audit_subject(a, &common), .args = audit_args(a, c, &common),
		.note = wire_text(common.note), .event = wire_text(common.event),
		.text = wire_text(common.text), .args_sha256 = value_string_c(digest)));
}
