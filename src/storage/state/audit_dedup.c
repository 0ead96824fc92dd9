/* What an entry leaves beside its effect: answers, so that a command that is
 * sent twice is done once, and the audit, each row hashed with the one before,
 * so that none can be changed or left out without notice. */
#include "storage/state/args.h"
#include "storage/state/internal.h"

/* Is a history of so many rows too long? */
static bool
is_long(const struct apply *a, uint64_t n_rows, uint64_t max)
{
	return n_rows > max ||
	    (n_rows > STATE_HISTORY_MIN && apply_is_short(a));
}

/* -- answers --------------------------------------------------------------
 *
 * An answer gives way to newer ones. What stays longer is a mark: up to which
 * number the client's answers are gone. So a command that comes once more, very
 * late, is refused and not done again.
 *
 * Most clients come once (each call of `regent` is one), and leave a mark each.
 * Answers and marks stand in queues of their own, then, and each of them gives way
 * to its like only: otherwise marks would soon take the place of young answers. */

enum { MARK = 0 }; /* as a number: clients count from 1 */

/* Both queues are of one table: the numbers of marks begin here. */
#define MARKS (UINT64_C(1) << 63)

static struct store_key
dedup_key(struct str client, uint64_t seq)
{
	struct store_key key = key_of_text(client);

	store_key_add_u64(&key, seq);
	return key;
}

static struct store_key
place_key(uint64_t place)
{
	struct store_key key = { 0 };

	store_key_add_u64(&key, place);
	return key;
}

/* What must be there. */
static enum err
must_get(struct apply *a, enum store_table table, const struct store_key *key,
    struct str *ret)
{
	enum err e = store_get(a->txn, table, key, ret, a->diag);

	return e == ERR_NOTFOUND ? ERR_CORRUPT : e;
}

/* The number up to which the client's answers are gone; 0 = none is. */
static enum err
mark_get(struct apply *a, struct str client, uint64_t *ret)
{
	struct store_key key = dedup_key(client, MARK);
	struct str bytes;
	enum err e = store_get(a->txn, STORE_DEDUP, &key, &bytes, a->diag);

	*ret = 0;
	if (e == OK && !store_key_take_u64(&bytes, ret))
		e = ERR_CORRUPT;
	return e == ERR_NOTFOUND ? OK : e;
}

/* Queues a mark behind all others; it was moved at `time`. */
static enum err
mark_queue(struct apply *a, const struct store_key *mark, int64_t time)
{
	struct store_key place, row = { 0 };

	place = place_key(MARKS + a->counters.n[COUNTER_MARK_NEXT]++);
	store_key_add_u64(&row, (uint64_t)time);
	store_key_add_bytes(&row, mark->bytes, mark->len);
	return store_put(a->txn, STORE_DEDUP_AGE, &place,
	    str_from((const char *)row.bytes, row.len), a->diag);
}

/* The client's answers up to `seq` are gone, as of now. */
static enum err
mark_put(struct apply *a, struct str client, uint64_t seq)
{
	struct store_key key = dedup_key(client, MARK), row = { 0 };
	uint64_t before;
	enum err e = mark_get(a, client, &before);

	if (e != OK)
		return e;
	store_key_add_u64(&row, MAX(seq, before));
	store_key_add_u64(&row, (uint64_t)a->time);
	e = store_put(a->txn, STORE_DEDUP, &key,
	    str_from((const char *)row.bytes, row.len), a->diag);
	return e == OK && before == 0 ? mark_queue(a, &key, a->time) : e;
}

/* May its client come back still? */
static bool
is_young(const struct apply *a, uint64_t time)
{
	return a->time - (int64_t)time < STATE_DEDUP_S * NS_PER_S;
}

static bool
marks_are_long(const struct apply *a)
{
	const uint64_t *n = a->counters.n;

	return is_long(a, n[COUNTER_MARK_NEXT] - n[COUNTER_MARK_FIRST],
	    STATE_DEDUP_MARKS_MAX);
}

/* Forgets the first mark of the queue, unless it and so all others are young and
 * there are not too many. One that was moved since it came there stands behind
 * again. */
static enum err
mark_drop(struct apply *a, bool *ret_more)
{
	uint64_t *n = a->counters.n;
	bool many = marks_are_long(a);
	struct store_key place = place_key(MARKS + n[COUNTER_MARK_FIRST]);
	struct store_key mark = { 0 };
	uint64_t queued, seq, moved;
	struct str bytes;
	enum err e;

	*ret_more = n[COUNTER_MARK_FIRST] < n[COUNTER_MARK_NEXT];
	if (!*ret_more)
		return OK;
	e = must_get(a, STORE_DEDUP_AGE, &place, &bytes);
	if (e != OK || !store_key_take_u64(&bytes, &queued))
		return e == OK ? ERR_CORRUPT : e;
	*ret_more = many || !is_young(a, queued);
	if (!*ret_more)
		return OK;
	store_key_add_bytes(&mark, bytes.p, bytes.len);
	n[COUNTER_MARK_FIRST]++;
	e = store_delete(a->txn, STORE_DEDUP_AGE, &place, a->diag);
	if (e == OK)
		e = must_get(a, STORE_DEDUP, &mark, &bytes);
	if (e != OK)
		return e;
	if (!store_key_take_u64(&bytes, &seq) ||
	    !store_key_take_u64(&bytes, &moved))
		return ERR_CORRUPT;
	if (!many && is_young(a, moved))
		return mark_queue(a, &mark, (int64_t)moved);
	return store_delete(a->txn, STORE_DEDUP, &mark, a->diag);
}

static enum err
dedup_gone(struct apply *a, const struct state_command *c,
    struct state_result *ret)
{
	uint64_t mark;
	enum err e = mark_get(a, c->client, &mark);

	if (e != OK || c->seq == MARK || c->seq > mark)
		return e == OK ? ERR_NOTFOUND : e;
	ret->code = ERR_REFUSED;
	ret->text = "it comes too late: others were done since, and whether "
		    "this one was is no longer known";
	ret->repeated = true;
	return OK;
}

enum err
dedup_get(struct apply *a, const struct state_command *c,
    struct state_result *ret)
{
	struct store_key key = dedup_key(c->client, c->seq);
	struct row_dedup_result answer;
	struct value row;
	enum err e = row_get(a->txn, STORE_DEDUP, &key, a->arena, &row,
	    a->diag);

	if (e == ERR_NOTFOUND)
		return dedup_gone(a, c, ret);
	if (e != OK)
		return e;
	row_dedup_result_read(row, &answer);
	ret->code = str_eq_c(answer.code, "OK") ? OK :
	    err_from_name(arena_strndup(a->arena, answer.code.p,
	    answer.code.len));
	ret->text = arena_strndup(a->arena, answer.text.p, answer.text.len);
	ret->revision = answer.revision;
	ret->value = answer.value;
	ret->repeated = true;
	return OK;
}

/* Forgets the oldest answer. */
static enum err
dedup_drop_one(struct apply *a)
{
	struct store_key place, old = { 0 };
	struct str bytes, client;
	uint64_t seq;
	enum err e;

	place = place_key(a->counters.n[COUNTER_DEDUP_FIRST]++);
	e = must_get(a, STORE_DEDUP_AGE, &place, &bytes);
	if (e != OK)
		return e;
	store_key_add_bytes(&old, bytes.p, bytes.len);
	e = store_delete(a->txn, STORE_DEDUP_AGE, &place, a->diag);
	bytes = str_from((const char *)old.bytes, old.len);
	if (e == OK && (!store_key_take_str(&bytes, &client) ||
	    !store_key_take_u64(&bytes, &seq)))
		e = ERR_CORRUPT;
	if (e == OK && seq == MARK) /* before format 12 it stood here */
		return mark_queue(a, &old, a->time);
	if (e == OK)
		e = store_delete(a->txn, STORE_DEDUP, &old, a->diag);
	if (e == OK)
		e = mark_put(a, client, seq);
	return e == ERR_NOTFOUND ? ERR_CORRUPT : e;
}

/* Makes room when there is none: for many, since a commit writes each page that
 * it touches, and the oldest rows lie far from the newest. Each answer leaves one
 * mark at most, so that those get fewer where twice as many may go. */
static enum err
dedup_drop(struct apply *a)
{
	const uint64_t *n = a->counters.n;
	bool more = marks_are_long(a);
	enum err e = OK;

	if (is_long(a, n[COUNTER_DEDUP_NEXT] - n[COUNTER_DEDUP_FIRST],
	    STATE_DEDUP_MAX)) {
		more = true;
		for (int i = 0; e == OK && i < STATE_DROP_ROWS; i++)
			e = dedup_drop_one(a);
	}
	for (int i = 0; e == OK && more && i < 2 * STATE_DROP_ROWS; i++)
		e = mark_drop(a, &more);
	return e;
}

enum err
dedup_put(struct apply *a, const struct state_command *c,
    const struct state_result *result)
{
	struct store_key key = dedup_key(c->client, c->seq), place;
	struct value row;
	enum err e;

	row = ROW_WRITE(a->arena, dedup_result,
	    .code = value_string_c(err_name(result->code)),
	    .text = value_string_c(result->text),
	    .revision = wire_u64(a->arena, result->revision),
	    .value = result->value);
	e = row_put(a->txn, STORE_DEDUP, &key, row, a->diag);
	if (e == ERR_LIMIT) /* the code is what a repetition must not lose */
		e = row_put(a->txn, STORE_DEDUP, &key, ROW_REWRITE(a->arena,
		    row, dedup_result, .value = VALUE_NIL), a->diag);
	if (e != OK)
		return e;
	place = place_key(a->counters.n[COUNTER_DEDUP_NEXT]++);
	e = store_put(a->txn, STORE_DEDUP_AGE, &place,
	    str_from((const char *)key.bytes, key.len), a->diag);
	return e == OK ? dedup_drop(a) : e;
}

/* -- audit ---------------------------------------------------------------- */

static struct value
hex_value(struct apply *a, const unsigned char digest[SHA256_SIZE])
{
	char *hex = arena_alloc(a->arena, SHA256_HEX_SIZE);

	hex_encode(digest, SHA256_SIZE, hex);
	return value_string_c(hex);
}

/* What the command is about: its key, what it names in a region, or the region. */
static struct value
subject(struct apply *a, const struct args_about *about)
{
	const struct str parts[] = { about->path, about->name, about->agent };

	for (size_t i = 0; about->region.p != NULL && i < ARRAY_LEN(parts); i++)
		if (parts[i].p != NULL)
			return value_string_c(arena_printf(a->arena,
			    STR_FMT "/" STR_FMT, STR_ARG(about->region),
			    STR_ARG(parts[i])));
	if (about->who.p != NULL)
		return value_string(about->who);
	return wire_text(about->key.p != NULL ? about->key : about->region);
}

enum { ASKED_MAX = 512 }; /* bytes of a specification that are kept */

static bool
is_short(struct value spec)
{
	struct buf bytes = { 0 };
	bool fits;

	if (!value_defined(spec))
		return false;
	value_to_msgpack(spec, &bytes);
	fits = bytes.len <= ASKED_MAX;
	buf_fini(&bytes);
	return fits;
}

/* What was asked for, as far as it is short; the digest is of all of it. */
static struct value
asked(struct apply *a, const struct state_command *c,
    const struct args_about *about)
{
	static const char *const names[] = { "version", "activate", "replicas",
		"state", "for_ns", "url", "every_ns", "sha256", "by_ns",
		"spec" };
	static const char *const granted[] = { "region", "role" };
	struct args_put_target args; /* a circuit's stands there, too */
	struct value ret;

	if (about->who.p != NULL)
		return wire_part(a->arena, c->args, granted,
		    ARRAY_LEN(granted));
	args_put_target_read(c->args, &args);
	ret = wire_part(a->arena, c->args, names,
	    ARRAY_LEN(names) - (is_short(args.spec) ? 0 : 1));
	return ret.len == 0 ? VALUE_UNDEF : ret;
}

/* Makes room when there is none, as for answers. */
static enum err
audit_drop(struct apply *a)
{
	uint64_t *n = a->counters.n;
	enum err e = OK;

	if (!is_long(a, n[COUNTER_AUDIT_NEXT] - n[COUNTER_AUDIT_FIRST],
	    STATE_AUDIT_MAX))
		return OK;
	for (int i = 0; e == OK && i < STATE_DROP_ROWS; i++) {
		struct store_key key = { 0 };

		store_key_add_u64(&key, n[COUNTER_AUDIT_FIRST]++);
		e = store_delete(a->txn, STORE_AUDIT, &key, a->diag);
	}
	return e == ERR_NOTFOUND ? ERR_CORRUPT : e;
}

enum err
audit_put(struct apply *a, const struct state_command *c, struct str bytes)
{
	unsigned char digest[SHA256_SIZE];
	struct store_key key = { 0 };
	struct buf canonical = { 0 };
	struct args_about about;
	struct value row;
	enum err e;

	args_about_read(c->args, &about);
	sha256_bytes(bytes.p, bytes.len, digest);
	row = ROW_WRITE(a->arena, audit,
	    .number = wire_u64(a->arena, a->counters.n[COUNTER_AUDIT_NEXT]),
	    .revision = wire_u64(a->arena, a->revision),
	    .time = value_int(a->time), .by = value_string(a->by),
	    .command = value_string_c(state_command_name(c->kind)),
	    .key = subject(a, &about), .asked = asked(a, c, &about),
	    .note = wire_text(about.note), .event = wire_text(about.event),
	    .text = wire_text(about.text), .args_sha256 = hex_value(a, digest),
	    .previous = hex_value(a, a->counters.audit_hash));
	value_to_msgpack(row, &canonical);
	sha256_bytes(canonical.data, canonical.len, a->counters.audit_hash);
	buf_fini(&canonical);
	row = ROW_REWRITE(a->arena, row, audit,
	    .hash = hex_value(a, a->counters.audit_hash));
	store_key_add_u64(&key, a->counters.n[COUNTER_AUDIT_NEXT]++);
	e = row_put(a->txn, STORE_AUDIT, &key, row, a->diag);
	return e == OK ? audit_drop(a) : e;
}
