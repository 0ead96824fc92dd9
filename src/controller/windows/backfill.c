/* Closed slots between members: a controller that was away, or is new, asks for
 * those that it did not hear itself, and goes on without where nobody answers:
 * its windows are cold then, and it only scales out.
 *
 * A position is where a file begins, in seconds, and the offset in it. */
#include <fcntl.h>
#include <unistd.h>

#include "controller/windows/persist.h"

enum {
	FETCH_AFTER_S = 15, /* then what we missed is closed at the others */
	FETCH_AGAIN_S = 3,
	FETCH_GIVE_UP_S = 120,
	FETCH_TIMEOUT_MS = 10000,
};
#define FETCH_BYTES_MAX (UINT64_C(512) << 20)

/* -- giving ------------------------------------------------------------------------ */

struct giving {
	const struct block_store *slots;
	struct cluster_reply *reply;
	int64_t since_s;
	uint64_t position;
	struct buf records;
};

static void
give_read(void *data)
{
	struct giving *giving = data;

	giving->position = slots_give(giving->slots, SIGNAL_TEN_S,
	    giving->since_s, giving->position, &giving->records);
}

static void
give(struct giving *giving, enum err code)
{
	struct arena *arena = arena_new();
	struct buf bytes = { 0 };
	struct diag diag = { 0 };

	if (wire_encode_fields(WIRE_SLOTTED, WIRE_FIELDS(slotted,
	    .code = value_string_c(err_name(code)),
	    .position = wire_u64(arena, giving->position)),
	    buf_str(&giving->records), &bytes, &diag) != OK)
		log_error("slots for a member: %s", diag.text);
	cluster_reply(giving->reply, bytes.data, bytes.len);
	buf_fini(&bytes);
	buf_fini(&giving->records);
	arena_free(arena);
	mem_free(giving);
}

static void
give_done(void *data)
{
	give(data, OK);
}

void
windows_serve_backfill(void *data, const struct wire_message *message,
    struct cluster_reply *reply)
{
	struct giving *giving = mem_zalloc(sizeof(*giving));
	struct wire_slots said;

	wire_slots_read(message->fields, &said);
	giving->slots = windows_blocks(data);
	giving->reply = reply;
	giving->since_s = said.since;
	giving->position = said.position;
	if (giving->slots == NULL)
		give(giving, ERR_NOTFOUND);
	else if (net_pool_submit(giving->slots->rt->pool, give_read, give_done,
		     giving) != OK)
		give(giving, ERR_BUSY);
}

/* -- taking ------------------------------------------------------------------------ */

struct taking {
	struct block_store *slots;
	struct buf records;
	bool last;
	size_t n; /* that we did not have */
};

/* Of those that ended before this process began. */
static int64_t
oldest_ten(const struct block_store *slots)
{
	return slots->fetch_s - slots->fetch_s % SIGNAL_TEN_S -
	    FETCH_TENS * SIGNAL_TEN_S;
}

/* What we heard from its beginning to its end is ours. */
static void
own_tens(struct block_store *slots)
{
	int64_t s = oldest_ten(slots);
	size_t i;

	for (i = 0; i < FETCH_TENS; i++, s += SIGNAL_TEN_S)
		slots->own[i] = fleet_heard_ten(windows_store(slots->windows),
				    s) == SIGNAL_TEN_S;
	slots->asked = true;
}

static size_t
take_record(struct block_store *slots, struct str rest, size_t *ret_n)
{
	struct fleet *fleet = windows_store(slots->windows);
	struct slot_span span;
	struct diag diag = { 0 };
	size_t size;
	int64_t i;

	if (rest.len < SLOT_HEADER ||
	    slot_peek(rest, &size, &span, &diag) != OK || size > rest.len)
		return 0;
	i = (span.start_s - oldest_ten(slots)) / SIGNAL_TEN_S;
	if (span.width_s != SIGNAL_TEN_S || span.start_s < oldest_ten(slots) ||
	    i >= FETCH_TENS || slots->own[i])
		return size;
	if (fleet_slot_read(fleet, str_from(rest.p, size), &diag) != OK) {
		log_warn("slots of a member: %s", diag.text);
		return 0;
	}
	++*ret_n;
	return size;
}

static void
take_records(void *data)
{
	struct taking *taking = data;
	struct block_store *slots = taking->slots;
	struct str rest = buf_str(&taking->records);

	while (rest.len != 0) {
		size_t size;

		windows_lock(slots->windows);
		size = take_record(slots, rest, &taking->n);
		windows_unlock(slots->windows);
		if (size == 0)
			break;
		rest = str_from(rest.p + size, rest.len - size);
	}
	if (!taking->last)
		return;
	windows_lock(slots->windows);
	fleet_slots_done(windows_store(slots->windows));
	windows_unlock(slots->windows);
}

static void
take_done(void *data)
{
	struct taking *taking = data;
	struct block_store *slots = taking->slots;

	slots->fetched += taking->n;
	slots->fetching = false;
	slots->fetch_due_s = 0; /* the next piece at once */
	if (taking->last) {
		slots->fetch_s = 0;
		if (slots->fetched != 0)
			log_info("signals: %zu records of another member "
			    "fill what was missing", slots->fetched);
	}
	buf_fini(&taking->records);
	mem_free(taking);
}

/* Another member is asked, from the beginning. */
static void
fetch_elsewhere(struct block_store *slots)
{
	slots->fetching = false;
	slots->fetch_member++;
	slots->fetch_position = 0;
}

static void
fetch_answer(enum err e, const unsigned char *bytes, size_t len, void *data)
{
	struct block_store *slots = data;
	struct taking *taking;
	struct arena *arena;
	struct wire_message message;
	struct wire_slotted said = { .position = 0 };
	struct diag diag = { 0 };

	arena = arena_new();
	if (e == OK)
		e = wire_decode(arena, str_from((const char *)bytes, len),
		    WIRE_CHANNEL_PEER, &message, &diag);
	if (e == OK && message.type == WIRE_SLOTTED)
		wire_slotted_read(message.fields, &said);
	if (!str_eq_c(said.code, "OK")) {
		fetch_elsewhere(slots);
		arena_free(arena);
		return;
	}
	taking = mem_zalloc(sizeof(*taking));
	taking->slots = slots;
	buf_add_str(&taking->records, message.body);
	slots->fetch_position = said.position;
	slots->fetch_bytes += message.body.len;
	taking->last = slots->fetch_position == 0 ||
	    slots->fetch_bytes > FETCH_BYTES_MAX;
	arena_free(arena);
	if (net_pool_submit(slots->rt->pool, take_records, take_done, taking) ==
	    OK)
		return;
	buf_fini(&taking->records);
	mem_free(taking);
	fetch_elsewhere(slots);
}

static void
fetch_ask(struct block_store *slots, uint64_t member)
{
	struct arena *arena = arena_new();
	struct buf bytes = { 0 };
	struct diag diag = { 0 };
	enum err e;

	e = wire_encode_fields(WIRE_SLOTS, WIRE_FIELDS(slots,
	    .since = value_int(oldest_ten(slots)),
	    .position = wire_u64(arena, slots->fetch_position)),
	    str_from("", 0), &bytes, &diag);
	if (e == OK)
		e = cluster_request(replica_cluster(slots->replica), member,
		    bytes.data, bytes.len, FETCH_TIMEOUT_MS, fetch_answer,
		    slots);
	slots->fetching = e == OK;
	if (e != OK)
		fetch_elsewhere(slots);
	buf_fini(&bytes);
	arena_free(arena);
}

void
slots_fetch_poll(struct block_store *slots, int64_t now_s)
{
	struct cluster_status status;
	size_t others;

	if (slots->fetch_s == 0 || slots->fetching ||
	    now_s < MAX(slots->fetch_s + FETCH_AFTER_S, slots->fetch_due_s))
		return;
	if (!slots->asked) {
		if (!windows_trylock(slots->windows))
			return;
		own_tens(slots);
		windows_unlock(slots->windows);
	}
	cluster_status(replica_cluster(slots->replica), &status);
	others = status.n_members - 1; /* this one is the first */
	if (others == 0 || now_s > slots->fetch_s + FETCH_GIVE_UP_S) {
		slots->fetch_s = 0;
		return;
	}
	slots->fetch_due_s = now_s + FETCH_AGAIN_S;
	fetch_ask(slots, status.members[1 + slots->fetch_member % others].id);
}
