/* Closed slots as bytes, and back: for a member's own disk and for a peer.
 *
 *	record	"RGS2", u32 bytes of the payload, first 8 bytes of its SHA-256
 *	payload	width, start, seconds known, n agents, names, n keys, keys
 *	name	length, bytes
 *	key	name, longest window in s, sums, cells, top, n parts, parts
 *	top	0, or 1 + the number of the agent that has most of ten seconds'
 *		latencies; then its own cells, of folded buckets (none = all of
 *		them)
 *	cells	first bucket, n (0 = none), then counts; 0 is followed by how
 *		many more of them there are
 *	part	agent's number, last second it was heard in (+ 1, 0 = not), shares
 *
 * Numbers of the payload are base 128, low groups first; those of the header
 * little-endian. A slot of many keys takes several records, each of which is
 * read as a whole before anything of it counts. */
#include "metrics/window/internal.h"

#include <assert.h>

enum {
	CHECKSUM = 8,
	VARINT_MAX = 10,
	SLOT_BODY_BYTES = 1 << 20, /* of keys, after which a record ends */
};
#define CELL_MAX (UINT64_C(1) << 40) /* calls of one bucket in a slot */
static const char magic[4] = { 'R', 'G', 'S', '2' };

/* -- writing --------------------------------------------------------------- */

static void
put(struct buf *buf, uint64_t n)
{
	for (; n >= 0x80; n >>= 7)
		buf_add_byte(buf, (char)(n | 0x80));
	buf_add_byte(buf, (char)n);
}

static void
put_name(struct buf *buf, const char *name)
{
	size_t len = strlen(name);

	put(buf, len);
	buf_add(buf, name, len);
}

static void
put_cells(struct buf *buf, const struct hist_cells *cells)
{
	unsigned i, zeros;

	put(buf, cells == NULL ? 0 : cells->from);
	put(buf, cells == NULL ? 0 : cells->n);
	for (i = 0; cells != NULL && i < cells->n; i += zeros + 1) {
		uint64_t count = hist_cells_count(cells, i);

		put(buf, count);
		zeros = 0;
		if (count != 0)
			continue;
		while (i + 1 + zeros < cells->n &&
		    hist_cells_count(cells, i + 1 + zeros) == 0)
			zeros++;
		put(buf, zeros);
	}
}

/* The steps of a span. */
static int64_t
step_from(const struct slot_span *span)
{
	return span->start_s / SIGNAL_TEN_S;
}

static int64_t
step_to(const struct slot_span *span)
{
	return step_from(span) + (int64_t)span->width_s / SIGNAL_TEN_S;
}

/* The last second of the span in which the part was heard, 0 = in none that is
 * remembered. */
static int64_t
last_heard(const struct part *part, const struct slot_span *span)
{
	int64_t s;

	for (s = span->start_s + (int64_t)span->width_s - 1;
	    s >= span->start_s; s--)
		if (presence_at(&part->presence, s))
			return s - span->start_s + 1;
	return 0;
}

static bool
part_has_any(const struct part *part, const struct slot_span *span)
{
	struct shares shares = part_shares(&part->tens, step_from(span),
	    step_to(span));

	return shares.v[SHARE_REQUESTS] + shares.v[SHARE_REJECTED] +
	    shares.v[SHARE_CPU] + shares.v[SHARE_MEMORY] != 0 ||
	    last_heard(part, span) != 0;
}

static void
put_parts(struct buf *buf, struct series *series, const struct slot_span *span)
{
	struct map_entry *e;
	size_t i, k, n = 0;

	for (i = 0; (e = map_next(&series->parts, &i)) != NULL;)
		n += part_has_any(e->data, span);
	put(buf, n);
	for (i = 0; (e = map_next(&series->parts, &i)) != NULL;) {
		const struct part *part = e->data;
		struct shares shares = part_shares(&part->tens, step_from(span),
		    step_to(span));

		if (!part_has_any(part, span))
			continue;
		put(buf, part->agent->number);
		put(buf, (uint64_t)last_heard(part, span));
		for (k = 0; k < SHARE__COUNT; k++)
			put(buf, shares.v[k]);
	}
}

static void
put_top(struct buf *buf, const struct series *series,
    const struct slot_span *span)
{
	int64_t step = step_from(span);
	bool has = span->width_s == SIGNAL_TEN_S &&
	    prefix_has(&series->tens, step);
	const struct part *top = has ? top_part(series, step) : NULL;

	put(buf, top == NULL ? 0 : (uint64_t)top->agent->number + 1);
	if (top != NULL)
		put_cells(buf, top_own(series, top, step));
}

static void
put_series(struct buf *buf, struct series *series, const struct slot_span *span)
{
	struct sums sums = series_sums(&series->tens, step_from(span),
	    step_to(span));
	struct hist_cells *cells = NULL;
	int64_t step;
	size_t i;

	put_name(buf, series->key);
	put(buf, series_keeps(series) * SIGNAL_TEN_S);
	for (i = 0; i < SUM__COUNT; i++)
		put(buf, sums.v[i]);
	for (step = step_from(span); step < step_to(span); step++)
		if (prefix_has(&series->tens, step))
			hist_cells_merge(&cells, series_ten(series, step)->all);
	put_cells(buf, cells);
	mem_free(cells);
	put_top(buf, series, span);
	put_parts(buf, series, span);
}

static bool
has_any(const struct series *series, const struct slot_span *span, bool fresh)
{
	struct sums sums = series_sums(&series->tens, step_from(span),
	    step_to(span));

	if (fresh && (series->fresh >> (step_from(span) % 64) & 1) == 0)
		return false;
	return sums.v[SUM_BUCKETS] != 0;
}

static void
number_agents(struct fleet *fleet)
{
	struct map_entry *e;
	uint32_t number = 0;
	size_t i = 0;

	while ((e = map_next(&fleet->agents, &i)) != NULL)
		((struct agent *)e->data)->number = number++;
}

static void
put_agents(struct buf *buf, struct fleet *fleet)
{
	struct map_entry *e;
	size_t i = 0;

	put(buf, fleet->agents.n);
	while ((e = map_next(&fleet->agents, &i)) != NULL)
		put_name(buf, ((const struct agent *)e->data)->name);
}

static void
put_u32(char *at, uint32_t n)
{
	size_t i;

	for (i = 0; i < sizeof(n); i++, n >>= 8)
		at[i] = (char)n;
}

static void
checksum(struct str payload, unsigned char out[SHA256_SIZE])
{
	sha256_bytes(payload.p, payload.len, out);
}

static void
put_header(struct buf *buf, size_t begin)
{
	struct str payload = str_from(buf->data + begin + SLOT_HEADER,
	    buf->len - begin - SLOT_HEADER);
	unsigned char digest[SHA256_SIZE];
	char *header = buf->data + begin;

	checksum(payload, digest);
	memcpy(header, magic, sizeof(magic));
	put_u32(header + sizeof(magic), (uint32_t)payload.len);
	memcpy(header + SLOT_HEADER - CHECKSUM, digest, CHECKSUM);
}

static void
put_span(struct buf *buf, const struct slot_span *span)
{
	put(buf, span->width_s);
	put(buf, (uint64_t)span->start_s);
	put(buf, span->known_s);
}

static void
put_record(struct fleet *fleet, const struct slot_span *span, size_t n,
    const struct buf *body, struct buf *buf)
{
	static const char header[SLOT_HEADER];
	size_t begin = buf->len;

	buf_add(buf, header, sizeof(header));
	put_span(buf, span);
	put_agents(buf, fleet);
	put(buf, n);
	buf_add_str(buf, buf_str(body));
	put_header(buf, begin);
}

size_t
fleet_slot_write(struct fleet *fleet, const struct slot_span *span, bool fresh,
    struct buf *buf)
{
	uint64_t bit = UINT64_C(1) << (step_from(span) % 64);
	struct buf body = { 0 };
	size_t i, n = 0, all = 0;
	struct map_entry *e;

	assert(span->start_s > 0 && span->start_s % span->width_s == 0);
	assert(span->known_s <= span->width_s);
	number_agents(fleet);
	for (i = 0; (e = map_next(&fleet->keys, &i)) != NULL;) {
		struct series *series = e->data;

		if (!has_any(series, span, fresh))
			continue;
		put_series(&body, series, span);
		if (fresh)
			series->fresh &= ~bit;
		n++;
		if (body.len < SLOT_BODY_BYTES)
			continue;
		put_record(fleet, span, n, &body, buf);
		all += n;
		n = 0;
		buf_clear(&body);
	}
	if (n != 0 || (all == 0 && !fresh))
		put_record(fleet, span, n, &body, buf);
	buf_fini(&body);
	return all + n;
}

/* -- reading --------------------------------------------------------------- */

struct reader {
	const unsigned char *p, *end;
	bool bad;
};

static uint64_t
take(struct reader *r)
{
	uint64_t n = 0;
	unsigned i;

	for (i = 0; i < VARINT_MAX && r->p < r->end; i++) {
		unsigned char byte = *r->p++;

		if (i == VARINT_MAX - 1 && byte > 1)
			break;
		n |= (uint64_t)(byte & 0x7f) << (7 * i);
		if (byte < 0x80)
			return n;
	}
	r->bad = true;
	r->p = r->end;
	return 0;
}

/* A number of at most `most`. */
static uint64_t
take_most(struct reader *r, uint64_t most)
{
	uint64_t n = take(r);

	if (n <= most)
		return n;
	r->bad = true;
	return 0;
}

/* How many of something follow, each of at least `bytes`. */
static size_t
take_count(struct reader *r, size_t most, size_t bytes)
{
	size_t n = (size_t)take_most(r, most);

	/* What is left is known only once the number itself is read. */
	if (n <= (size_t)(r->end - r->p) / bytes)
		return n;
	r->bad = true;
	return 0;
}

static struct str
take_name(struct reader *r)
{
	size_t len = take_count(r, SIGNAL_ZONE_KEY_MAX - 1, 1);
	struct str name = str_from((const char *)r->p, len);

	if (len == 0 || r->bad || memchr(name.p, '\0', len) != NULL) {
		r->bad = true;
		return STR("");
	}
	r->p += len;
	return name;
}

static void
take_span(struct reader *r, struct slot_span *span)
{
	span->width_s = (unsigned)take_most(r, SLOT_MINUTE_S);
	span->start_s = (int64_t)take_most(r, INT64_MAX / 2);
	span->known_s = (unsigned)take_most(r, span->width_s);
	if ((span->width_s != SIGNAL_TEN_S && span->width_s != SLOT_MINUTE_S) ||
	    span->start_s <= 0 ||
	    span->start_s % (int64_t)MAX(span->width_s, 1u) != 0)
		r->bad = true;
}

/* NULL for none. */
static struct hist_cells *
take_cells(struct reader *r)
{
	unsigned from = (unsigned)take_most(r, HIST_BUCKETS - 1);
	unsigned n = (unsigned)take_most(r, HIST_BUCKETS - from), i;
	struct hist_cells *cells = NULL;

	for (i = 0; i < n && !r->bad; i++) {
		uint64_t count = take(r);

		if (count == 0)
			i += (unsigned)take_most(r, n - 1 - i);
		else if (count > CELL_MAX)
			r->bad = true;
		else
			hist_cells_put(&cells, from + i, count);
	}
	return cells;
}

struct read_part {
	uint32_t agent;
	int64_t last_s;
	struct shares shares;
};

struct read_series {
	struct str bytes; /* all of it, as it is in the record */
	struct str key;
	unsigned window_s;
	struct sums sums;
	struct hist_cells *cells, *own;
	size_t top; /* agent's number + 1 */
	struct read_part *parts;
	size_t n_parts;
};

struct record {
	struct slot_span span;
	struct str *agents;
	size_t n_agents;
	struct read_series *series;
	size_t n_series;
};

static void
take_series(struct arena *arena, struct reader *r, const struct record *record,
    struct read_series *s)
{
	const unsigned char *begin = r->p;
	size_t i, k;

	s->key = take_name(r);
	s->window_s = (unsigned)take_most(r, SIGNAL_WINDOW_MAX_S);
	for (i = 0; i < SUM__COUNT; i++)
		s->sums.v[i] = take(r);
	s->cells = take_cells(r);
	s->top = (size_t)take_most(r, record->n_agents);
	if (s->top != 0)
		s->own = take_cells(r);
	s->n_parts = take_count(r, SIGNAL_AGENTS_PER_KEY_MAX, 2 + SHARE__COUNT);
	s->parts = arena_zalloc(arena, s->n_parts * sizeof(*s->parts));
	for (i = 0; i < s->n_parts; i++) {
		struct read_part *part = &s->parts[i];

		part->agent = (uint32_t)take_most(r, SIGNAL_AGENTS_MAX);
		part->last_s = record->span.start_s - 1 +
		    (int64_t)take_most(r, record->span.width_s);
		if (part->agent >= record->n_agents)
			r->bad = true;
		for (k = 0; k < SHARE__COUNT; k++)
			part->shares.v[k] = (uint32_t)take_most(r, UINT32_MAX);
	}
	s->bytes = str_from((const char *)begin, (size_t)(r->p - begin));
}

static enum err
corrupt(struct diag *diag, const char *what)
{
	return err_set(diag, ERR_CORRUPT, "a closed slot: %s", what);
}

enum err
slot_peek(struct str bytes, size_t *ret_size, struct slot_span *ret,
    struct diag *diag)
{
	const unsigned char *p = (const unsigned char *)bytes.p;
	struct slot_span span = { 0 };
	struct reader r;
	uint32_t n = 0;
	int i;

	assert(bytes.len >= SLOT_HEADER);
	if (memcmp(p, magic, sizeof(magic)) != 0)
		return corrupt(diag, "no header");
	for (i = 3; i >= 0; i--)
		n = n << 8 | p[sizeof(magic) + (size_t)i];
	if (n > SLOT_RECORD_MAX - SLOT_HEADER)
		return corrupt(diag, "too long");
	r = (struct reader){ p + SLOT_HEADER, p + MIN(bytes.len,
	    (size_t)n + SLOT_HEADER), false };
	if (bytes.len > SLOT_HEADER) {
		take_span(&r, &span);
		if (r.bad)
			return corrupt(diag, "no span");
	}
	*ret_size = (size_t)n + SLOT_HEADER;
	*ret = span;
	return OK;
}

static void
record_free(struct record *record)
{
	size_t i;

	for (i = 0; i < record->n_series; i++) {
		mem_free(record->series[i].cells);
		mem_free(record->series[i].own);
	}
}

static bool
take_record(struct arena *arena, struct reader *r, struct record *record)
{
	size_t i, n;

	take_span(r, &record->span);
	n = take_count(r, SIGNAL_AGENTS_MAX, 2);
	record->agents = arena_array(arena, n, sizeof(*record->agents));
	for (i = 0; i < n && !r->bad; i++)
		record->agents[i] = take_name(r);
	record->n_agents = n;
	n = take_count(r, SIGNAL_KEYS_MAX, 6 + SUM__COUNT);
	record->series = arena_zalloc(arena, n * sizeof(*record->series));
	for (i = 0; i < n && !r->bad; i++) {
		record->n_series++;
		take_series(arena, r, record, &record->series[i]);
	}
	return !r->bad && r->p == r->end;
}

/* Reads a whole record; ends with record_free. */
static enum err
record_read(struct arena *arena, struct str bytes, struct record *record,
    struct diag *diag)
{
	unsigned char digest[SHA256_SIZE];
	struct reader r;
	size_t size;
	enum err e = bytes.len < SLOT_HEADER ?
	    corrupt(diag, "cut off") :
	    slot_peek(bytes, &size, &record->span, diag);

	if (e == OK && size != bytes.len)
		e = corrupt(diag, "cut off");
	if (e != OK)
		return e;
	bytes = str_from(bytes.p + SLOT_HEADER, bytes.len - SLOT_HEADER);
	checksum(bytes, digest);
	r = (struct reader){ (const unsigned char *)bytes.p,
		(const unsigned char *)bytes.p + bytes.len, false };
	if (memcmp(digest, bytes.p - CHECKSUM, CHECKSUM) != 0)
		return corrupt(diag, "not as it was written");
	return take_record(arena, &r, record) ?
	    OK :
	    corrupt(diag, "not as the format says");
}

/* -- of one region --------------------------------------------------------- */

/* Names the agents that the region's keys tell of, and no others: their places stay. */
static void
put_known_agents(struct buf *buf, struct arena *arena,
    const struct record *record, struct str region)
{
	bool *known = arena_zalloc(arena, record->n_agents + 1);

	for (size_t i = 0; i < record->n_series; i++) {
		const struct read_series *s = &record->series[i];

		if (!str_is_below(s->key, region))
			continue;
		if (s->top != 0)
			known[s->top - 1] = true;
		for (size_t k = 0; k < s->n_parts; k++)
			known[s->parts[k].agent] = true;
	}
	put(buf, record->n_agents);
	for (size_t i = 0; i < record->n_agents; i++) {
		struct str name = known[i] ? record->agents[i] : STR("-");

		put(buf, name.len);
		buf_add_str(buf, name);
	}
}

enum err
slot_of_region(struct str bytes, struct str region, struct buf *ret,
    struct diag *diag)
{
	static const char header[SLOT_HEADER];
	struct arena *arena = arena_new();
	struct record record = { 0 };
	struct buf body = { 0 };
	size_t begin = ret->len, n = 0;
	enum err e = record_read(arena, bytes, &record, diag);

	for (size_t i = 0; e == OK && i < record.n_series; i++) {
		if (!str_is_below(record.series[i].key, region))
			continue;
		buf_add_str(&body, record.series[i].bytes);
		n++;
	}
	if (e == OK) {
		buf_add(ret, header, sizeof(header));
		put_span(ret, &record.span);
		put_known_agents(ret, arena, &record, region);
		put(ret, n);
		buf_add_str(ret, buf_str(&body));
		put_header(ret, begin);
	}
	buf_fini(&body);
	record_free(&record);
	arena_free(arena);
	return e;
}

/* -- back into the fleet --------------------------------------------------- */

/* One of the tens of a span, which has an equal part of what was counted in it. */
static uint64_t
part_of(uint64_t whole, const struct slot_span *span, int64_t step)
{
	uint64_t n = span->width_s / SIGNAL_TEN_S;

	return whole / n + ((uint64_t)(step - step_from(span)) < whole % n);
}

static void
restore_part(struct fleet *fleet, struct series *series,
    const struct slot_span *span, struct str name, const struct read_part *read)
{
	struct agent *agent = fleet_agent(fleet, name);
	struct part *part = agent == NULL ? NULL : series_part(series, agent);
	int64_t s;

	if (part == NULL)
		return;
	if (read->last_s >= span->start_s) {
		/* Who was heard at the end was heard before. */
		for (s = span->start_s; s <= read->last_s; s++)
			presence_add(&part->presence, s);
		presence_add(&agent->presence, read->last_s);
	}
	for (s = step_from(span); s < step_to(span); s++) {
		struct shares shares;

		for (size_t i = 0; i < SHARE__COUNT; i++)
			shares.v[i] = (uint32_t)part_of(read->shares.v[i], span,
			    s);
		part_set_ten(part, s, &shares);
	}
}

static void
restore_top(const struct record *record, struct series *series, int64_t step,
    struct read_series *read)
{
	struct part *part = read->top == 0 ? NULL :
	    map_get(&series->parts, record->agents[read->top - 1]);

	if (part == NULL)
		return;
	top_set(series, part, step, read->own);
	read->own = NULL; /* it is the series' now */
}

/* Latencies stand in the last ten: whoever reads a minute at its end has all of them
 * once. */
static void
restore_sums(struct series *series, const struct slot_span *span,
    struct read_series *read)
{
	for (int64_t step = step_from(span); step < step_to(span); step++) {
		bool last = step + 1 == step_to(span);
		struct sums sums;

		for (size_t i = 0; i < SUM__COUNT; i++)
			sums.v[i] = part_of(read->sums.v[i], span, step);
		series_set_ten(series, step, &sums, last ? read->cells : NULL);
	}
	read->cells = NULL; /* it is the series' now */
}

/* A zone's or an instance's key is with the key that it belongs to. */
static bool
is_watched(const struct fleet *fleet, struct str key)
{
	const struct series *series = map_get(&fleet->keys, key);

	while (series == NULL && key.len != 0)
		if (key.p[--key.len] == '@')
			series = map_get(&fleet->keys, key);
	return series != NULL && series->watched != 0;
}

/* Whoever was heard of one key is not silent of the others. */
static void
restore_agents(struct fleet *fleet, const struct record *record,
    const struct read_series *read)
{
	for (size_t i = 0; i < read->n_parts; i++) {
		const struct read_part *part = &read->parts[i];
		struct agent *agent = part->last_s < record->span.start_s ?
		    NULL :
		    fleet_agent(fleet, record->agents[part->agent]);

		if (agent != NULL)
			presence_add(&agent->presence, part->last_s);
	}
}

static void
restore_series(struct fleet *fleet, const struct record *record,
    struct read_series *read)
{
	struct series *series;
	size_t i;

	if (fleet->only_watched && !is_watched(fleet, read->key)) {
		restore_agents(fleet, record, read);
		return;
	}
	series = fleet_series(fleet, read->key, NULL);
	if (series == NULL)
		return;
	if (series->watched == 0 && read->window_s > 0 &&
	    (series->n_windows != 1 || series->windows_s[0] != read->window_s))
		series_keep(series, &read->window_s, 1);
	restore_sums(series, &record->span, read);
	for (i = 0; i < read->n_parts; i++) {
		restore_part(fleet, series, &record->span,
		    record->agents[read->parts[i].agent], &read->parts[i]);
		series->last_s = MAX(series->last_s, read->parts[i].last_s);
	}
	if (record->span.width_s == SIGNAL_TEN_S)
		restore_top(record, series, step_from(&record->span), read);
}

enum err
fleet_slot_read(struct fleet *fleet, struct str bytes, struct diag *diag)
{
	struct arena *arena = arena_new();
	struct record record = { 0 };
	enum err e = record_read(arena, bytes, &record, diag);

	if (e != OK)
		goto out;
	for (size_t i = 0; i < record.n_series; i++)
		restore_series(fleet, &record, &record.series[i]);
	for (int64_t s = step_from(&record.span); s < step_to(&record.span);
	     s++)
		fleet_know_ten(fleet, s,
		    (unsigned)part_of(record.span.known_s, &record.span, s));
	if (record.span.width_s == SIGNAL_TEN_S &&
	    record.span.known_s < SIGNAL_TEN_S) {
		fleet->partial_step = step_from(&record.span);
		fleet->partial_s = record.span.known_s;
	} else if (fleet->partial_step == step_from(&record.span)) {
		fleet->partial_step = 0;
	}
out:
	record_free(&record);
	arena_free(arena);
	return e;
}

void
fleet_slots_watched(struct fleet *fleet)
{
	fleet->only_watched = true;
}

void
fleet_slots_done(struct fleet *fleet)
{
	struct map_entry *e;
	size_t i = 0;

	while ((e = map_next(&fleet->keys, &i)) != NULL)
		series_fill_seconds(e->data, fleet->partial_step,
		    fleet->partial_s);
	fleet->partial_step = 0;
}
