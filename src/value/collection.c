/* Arrays, sets and objects: sorted arrays and what is done with them. */
#include <assert.h>

#include "value/extent.h"

enum {
	INSERTION_MAX = 16, /* shorter runs are sorted by insertion */
	RADIX_MIN = 64, /* longer ones by their bytes, where they have some */
	/* Sets of so many are looked through for what repeats, if some of the first
	 * ones do. */
	REPEATED_MIN = 1024,
	REPEATED_SEEN = 256,
	REPEATED_TRIES = 8, /* slots for one of them */
};

/* -- extent: 11 bits of depth above 13 of bulk, in `flags` and `extent` --- */

/* Up to DEPTH_EXACT a depth is told exactly, above that in steps. */
enum {
	DEPTH_EXACT = 1535,
	DEPTH_STEP = 17,
	DEPTH_LARGEST = 2047,
};
_Static_assert(DEPTH_EXACT + (DEPTH_LARGEST - DEPTH_EXACT) * DEPTH_STEP ==
	VALUE_NESTED_MAX,
    "all depths can be written");

enum {
	BULK_FRACTION = 8, /* bits; and one more that is not stored */
	BULK_BITS = EXTENT_BULK_BITS,
	BULK_LARGEST = (1 << BULK_BITS) - 1,
};
_Static_assert(EXTENT_SMALL_BULK == 2 << BULK_FRACTION,
    "a small bulk is written as it is");

_Static_assert(VALUE_FLAT == 1 << BULK_BITS && VALUE_FLAT_MAX < 1 << BULK_FRACTION,
    "value_flat() writes a depth of one, and the bulk as it is");

static unsigned
extent_of(struct value v)
{
	return (unsigned)v.flags << 16 | v.extent;
}

static unsigned
bulk_write(uint64_t bulk)
{
	unsigned shift = 0;

	if (bulk < 1 << BULK_FRACTION)
		return (unsigned)bulk;
	if (bulk > VALUE_BULK_MAX)
		return BULK_LARGEST;
	while (bulk >> shift >= 2 << BULK_FRACTION)
		shift++;
	bulk = (bulk + (UINT64_C(1) << shift) - 1) >> shift; /* no less */
	if (bulk == 2 << BULK_FRACTION) {
		bulk >>= 1;
		shift++;
	}
	return MIN((shift + 1) << BULK_FRACTION |
	    ((unsigned)bulk & ((1 << BULK_FRACTION) - 1)),
	    (unsigned)BULK_LARGEST);
}

static uint64_t
bulk_read(unsigned bits)
{
	unsigned shift = bits >> BULK_FRACTION;
	uint64_t fraction = bits & ((1 << BULK_FRACTION) - 1);

	return shift == 0 ? fraction :
	    (fraction | 1 << BULK_FRACTION) << (shift - 1);
}

uint64_t
value_bulk(struct value v)
{
	if (v.tag >= VALUE_ARRAY)
		return bulk_read(extent_of(v) & BULK_LARGEST);
	return 1 + v.len / EXTENT_UNIT; /* 0 of what is no text */
}

static unsigned
depth_write(unsigned depth)
{
	if (depth <= DEPTH_EXACT)
		return depth;
	return MIN(DEPTH_EXACT +
		(depth - DEPTH_EXACT + DEPTH_STEP - 1) / DEPTH_STEP,
	    (unsigned)DEPTH_LARGEST);
}

unsigned
value_depth(struct value v)
{
	unsigned bits = v.tag >= VALUE_ARRAY ? extent_of(v) >> BULK_BITS : 0;

	return bits <= DEPTH_EXACT ?
	    bits :
	    DEPTH_EXACT + (bits - DEPTH_EXACT) * DEPTH_STEP;
}

static struct value
with_extent(struct value v, unsigned depth, unsigned bulk)
{
	unsigned extent = depth << BULK_BITS | bulk;

	v.flags = (uint8_t)(extent >> 16);
	v.extent = (uint16_t)extent;
	return v;
}

struct value
value_bounded(struct value v, unsigned depth, uint64_t bulk)
{
	return with_extent(v, depth_write(MIN(depth, value_depth(v))),
	    bulk_write(MIN(bulk, value_bulk(v))));
}

void
extent_add_collection(struct extent *extent, struct value v)
{
	extent->depth = MAX(extent->depth, value_depth(v));
	/* Not more, or the sum might wrap. */
	extent->bulk = MIN(extent->bulk + value_bulk(v), VALUE_BULK_MAX);
}

struct value
extent_close_large(struct value v, struct extent extent)
{
	return with_extent(v, depth_write(extent.depth + 1),
	    bulk_write(extent.bulk + 1));
}

/* `v` with the extent of its `n` parts. */
static struct value
measured(struct value v, const struct value *parts, size_t n)
{
	struct extent extent = { 0 };

	for (size_t i = 0; i < n; i++)
		extent_add(&extent, parts[i]);
	return extent_close(v, extent);
}

struct value
value_array(const struct value *items, size_t n)
{
	assert(n <= UINT32_MAX);
	return measured((struct value){ .tag = VALUE_ARRAY,
	    .len = (uint32_t)n, .items = items }, items, n);
}

struct value
value_array_longer(struct value array, const struct value *items)
{
	struct extent extent = { value_depth(array) - 1, extent_bulk(array) - 1 };

	/* Of large ones both are rounded. */
	if (extent.depth + 1 >= EXTENT_SMALL_DEPTH - 1 ||
	    extent.bulk + 1 >= EXTENT_SMALL_BULK)
		return value_array(items, (size_t)array.len + 1);
	extent_add(&extent, items[array.len++]);
	array.items = items;
	return extent_close(array, extent);
}

struct value
value_set_sorted(const struct value *items, size_t n)
{
	assert(n <= UINT32_MAX);
	return measured((struct value){ .tag = VALUE_SET,
	    .len = (uint32_t)n, .items = items }, items, n);
}

struct value
value_object_sorted(const struct value_pair *pairs, size_t n)
{
	assert(n <= UINT32_MAX);
	return measured((struct value){ .tag = VALUE_OBJECT,
	    .len = (uint32_t)n, .pairs = pairs },
	    n == 0 ? NULL : &pairs[0].key, 2 * n);
}

/* -- sorting: stable, on values (a set) or pairs (an object) -------------- */

/* An element is `w` values, ordered by the first of them. */
static void
sort_insertion(struct value *v, size_t n, size_t w)
{
	for (size_t i = 1; i < n; i++) {
		struct value key = v[i * w], val = v[i * w + w - 1];
		size_t at = i;

		while (at > 0 && value_key_cmp(v[(at - 1) * w], key) > 0)
			at--;
		if (at == i)
			continue;
		memmove(&v[(at + 1) * w], &v[at * w],
		    (i - at) * w * sizeof(*v));
		v[at * w] = key;
		if (w == 2)
			v[at * w + 1] = val;
	}
}

/* Merges v[0..half) and v[half..n) through `tmp`, which holds `half`. */
static void
sort_merge(struct value *v, size_t half, size_t n, size_t w, struct value *tmp)
{
	size_t left = 0, right = half, out = 0;

	if (value_key_cmp(v[(half - 1) * w], v[half * w]) <= 0)
		return;
	memcpy(tmp, v, half * w * sizeof(*v));
	while (left < half && right < n) {
		const struct value *from;

		if (value_key_cmp(tmp[left * w], v[right * w]) <= 0)
			from = &tmp[left++ * w];
		else
			from = &v[right++ * w];
		v[out * w] = from[0];
		v[out++ * w + w - 1] = from[w - 1];
	}
	memcpy(&v[out * w], &tmp[left * w], (half - left) * w * sizeof(*v));
}

static void
sort_part(struct value *v, size_t n, size_t w, struct value *tmp)
{
	size_t half = n / 2;

	if (n <= INSERTION_MAX) {
		sort_insertion(v, n, w);
		return;
	}
	sort_part(v, half, w, tmp);
	sort_part(v + half * w, n - half, w, tmp);
	sort_merge(v, half, n, w, tmp);
}

/* An element by its number, and eight bytes that begin to tell its order. */
struct rank {
	uint64_t bytes;
	uint32_t at;
};

/* How many bytes all begin with; false unless all are strings, or all int64. */
static bool
find_common(const struct value *v, size_t n, size_t w, size_t *ret)
{
	size_t common = v->len;

	for (size_t i = 0; i < n; i++) {
		const struct value *key = &v[i * w];
		size_t same = 0;

		if (key->tag != v->tag)
			return false;
		while (v->tag == VALUE_STRING && same < MIN(common, key->len) &&
		    key->text[same] == v->text[same])
			same++;
		common = same;
	}
	*ret = common;
	return v->tag == VALUE_STRING || v->tag == VALUE_INT;
}

static inline uint64_t
rank_bytes(const struct value *key, size_t common)
{
	uint64_t bytes = 0;

	if (key->tag == VALUE_INT)
		return (uint64_t)key->i ^ UINT64_C(1) << 63;
	for (size_t i = 0; i < MIN(key->len - common, sizeof(bytes)); i++)
		bytes |= (uint64_t)(unsigned char)key->text[common + i]
		    << (56 - 8 * i);
	return bytes;
}

/* By one byte after the other from the last, of those that have `differing` bits, between
 * two arrays; returns the one that has them then. */
static struct rank *
sort_ranks(struct rank *from, struct rank *to, size_t n, uint64_t differing)
{
	for (unsigned shift = 0; shift < 64; shift += 8) {
		uint32_t places[UINT8_MAX + 1], sum = 0;
		struct rank *other = from;

		if ((uint8_t)(differing >> shift) == 0)
			continue;
		memset(places, 0, sizeof(places));
		for (size_t i = 0; i < n; i++)
			places[(uint8_t)(from[i].bytes >> shift)]++;
		for (size_t i = 0; i < ARRAY_LEN(places); i++) {
			uint32_t count = places[i];

			places[i] = sum;
			sum += count;
		}
		for (size_t i = 0; i < n; i++)
			to[places[(uint8_t)(from[i].bytes >> shift)]++] =
			    from[i];
		from = to;
		to = other;
	}
	return from;
}

/* Half of all comparisons go another way than foreseen, so none are made but among those
 * whose ranks are the same. `tmp` holds all elements. */
static void
sort_radix(struct value *v, size_t n, size_t w, size_t common,
    struct value *tmp)
{
	struct rank *room = mem_alloc(2 * n * sizeof(*room)), *ranks;
	uint64_t differing = 0;

	for (size_t i = 0; i < n; i++) {
		room[i] = (struct rank){ rank_bytes(&v[i * w], common),
			(uint32_t)i };
		differing |= room[i].bytes ^ room[0].bytes;
	}
	ranks = sort_ranks(room, room + n, n, differing);
	memcpy(tmp, v, n * w * sizeof(*v));
	for (size_t i = 0; i < n; i++) {
		v[i * w] = tmp[ranks[i].at * w];
		v[i * w + w - 1] = tmp[ranks[i].at * w + w - 1];
	}
	for (size_t i = 0, end = 1; i < n; i = end++) {
		while (end < n && ranks[end].bytes == ranks[i].bytes)
			end++;
		if (end - i > 1)
			sort_part(v + i * w, end - i, w, tmp);
	}
	mem_free(room);
}

/* How many from the first on are in order and all different. */
static size_t
count_sorted(const struct value *v, size_t n, size_t w)
{
	size_t i = MIN(n, 1);

	while (i < n && value_key_cmp(v[(i - 1) * w], v[i * w]) < 0)
		i++;
	return i;
}

/* True where all are in order and different already, which is how most come:
 * then nothing is left to do. */
static bool
sort_values(struct value *v, size_t n, size_t w)
{
	size_t sorted = count_sorted(v, n, w), common;
	struct value *tmp;

	if (sorted == n)
		return true;
	if (n <= INSERTION_MAX) {
		sort_insertion(v, n, w);
		return false;
	}
	tmp = mem_alloc(n * w * sizeof(*v));
	if (n - sorted >= RADIX_MIN && find_common(v, n, w, &common)) {
		sort_radix(v, n, w, common, tmp);
	} else {
		sort_part(v + sorted * w, n - sorted, w, tmp);
		sort_merge(v, sorted, n, w, tmp);
	}
	mem_free(tmp);
	return false;
}

/* Two words that are all of a short string or an int64, with its tag and length; of
 * others they are a hash. */
struct digest {
	uint64_t first, last;
};

static inline bool
is_digested_whole(const struct value *v)
{
	return v->tag == VALUE_INT ||
	    (v->tag == VALUE_STRING && v->len <= sizeof(struct digest));
}

static ALWAYS_INLINE struct digest
digest_of(const struct value *v)
{
	const unsigned char *p = (const unsigned char *)v->text;
	struct digest d = { 0 };
	uint32_t first, last;

	if (!is_digested_whole(v)) {
		d.first = value_hash(*v);
	} else if (v->tag == VALUE_INT) {
		d.first = (uint64_t)v->i;
	} else if (v->len >= sizeof(d.first)) {
		memcpy(&d.first, p, sizeof(d.first));
		memcpy(&d.last, p + v->len - sizeof(d.last), sizeof(d.last));
	} else if (v->len >= sizeof(first)) {
		memcpy(&first, p, sizeof(first));
		memcpy(&last, p + v->len - sizeof(last), sizeof(last));
		d.first = (uint64_t)last << 32 | first;
	} else if (v->len > 0) {
		d.first = (uint64_t)p[0] << 16 | p[v->len / 2] << 8 |
		    p[v->len - 1];
	}
	return d;
}

/* Is `v`, whose digest is `d`, surely the other one? */
static inline bool
is_repeated(const struct value *v, struct digest d, const struct value *other)
{
	struct digest theirs;

	if (!is_digested_whole(v))
		return value_eq(*v, *other);
	if (v->tag != other->tag || v->len != other->len)
		return false;
	theirs = digest_of(other);
	return d.first == theirs.first && d.last == theirs.last;
}

/* Drops most of what stood before already, and returns how many are left. Of many rows
 * made to few groups that takes less than to sort them all; where hardly any repeats of
 * the first ones behind those that are sorted, it is given up. One that finds no slot at
 * once is left to the sort, so that it is of no use to make many of one hash. */
static size_t
drop_repeated(struct value *items, size_t n, size_t sorted)
{
	size_t mask = 1, out = 0;
	uint32_t *slots; /* an element's number, from 1 */

	while (mask < 2 * n)
		mask = 2 * mask + 1;
	slots = mem_calloc(mask + 1 + REPEATED_TRIES, sizeof(*slots));
	for (size_t i = 0; i < n; i++) {
		struct digest d = digest_of(&items[i]);
		uint32_t *slot =
		    &slots[rng_mix(d.first + 31 * d.last + items[i].len) &
			mask];
		uint32_t *end = slot + REPEATED_TRIES;

		while (slot < end && *slot != 0 &&
		    !is_repeated(&items[i], d, &items[*slot - 1]))
			slot++;
		if (slot < end && *slot != 0)
			continue;
		items[out++] = items[i];
		if (slot < end)
			*slot = (uint32_t)out;
		if (i >= sorted + REPEATED_SEEN &&
		    i + 1 - out < REPEATED_SEEN / 16) {
			memmove(&items[out], &items[i + 1],
			    (n - i - 1) * sizeof(*items));
			out += n - i - 1;
			break;
		}
	}
	mem_free(slots);
	return out;
}

struct value
value_set_from(struct value *items, size_t n)
{
	size_t out = 0, sorted;

	assert(n <= UINT32_MAX);
	sorted = n < REPEATED_MIN ? n : count_sorted(items, n, 1);
	if (sorted < n)
		n = drop_repeated(items, n, sorted);
	if (sort_values(items, n, 1))
		out = n;
	for (size_t i = out; i < n; i++)
		if (out == 0 || !value_eq(items[out - 1], items[i]))
			items[out++] = items[i];
	return value_set_sorted(items, out);
}

_Static_assert(sizeof(struct value_pair) == 2 * sizeof(struct value),
    "a pair is sorted as two values");

/* Sorts and dedupes; false where `once` is asked and a key has two values. */
static bool
pairs_normalise(struct value_pair *pairs, size_t *n, bool once)
{
	size_t out = 0;

	assert(*n <= UINT32_MAX);
	if (*n == 0 || sort_values(&pairs[0].key, *n, 2))
		return true;
	for (size_t i = 0; i < *n; i++) {
		if (out == 0 || !value_eq(pairs[out - 1].key, pairs[i].key)) {
			pairs[out++] = pairs[i];
			continue;
		}
		if (once && !value_eq(pairs[out - 1].val, pairs[i].val))
			return false;
		if (!once)
			pairs[out - 1].val = pairs[i].val;
	}
	*n = out;
	return true;
}

struct value
value_object_from(struct value_pair *pairs, size_t n)
{
	pairs_normalise(pairs, &n, false);
	return value_object_sorted(pairs, n);
}

enum err
value_object_from_once(struct value_pair *pairs, size_t n, struct value *ret)
{
	if (!pairs_normalise(pairs, &n, true))
		return ERR_CONFLICT;
	*ret = value_object_sorted(pairs, n);
	return OK;
}

/* -- lookup --------------------------------------------------------------- */

const struct value *
value_object_get(struct value object, struct value key)
{
	size_t low = 0, high = object.len;

	if (object.tag != VALUE_OBJECT)
		return NULL;
	while (low < high) {
		size_t mid = low + (high - low) / 2;
		int c = value_key_cmp(object.pairs[mid].key, key);

		if (c == 0)
			return &object.pairs[mid].val;
		if (c < 0)
			low = mid + 1;
		else
			high = mid;
	}
	return NULL;
}

const struct value *
value_object_get_c(struct value object, const char *key)
{
	return value_object_get(object, value_string_c(key));
}

/* The member that equals `item`, in its own spelling, or NULL. */
static const struct value *
set_find(struct value set, struct value item)
{
	size_t low = 0, high = set.len;

	if (set.tag != VALUE_SET)
		return NULL;
	while (low < high) {
		size_t mid = low + (high - low) / 2;
		int c = value_key_cmp(set.items[mid], item);

		if (c == 0)
			return &set.items[mid];
		if (c < 0)
			low = mid + 1;
		else
			high = mid;
	}
	return NULL;
}

bool
value_set_has(struct value set, struct value item)
{
	return set_find(set, item) != NULL;
}

struct value
value_get(struct value v, struct value key)
{
	const struct value *found = NULL;
	int64_t i;

	if (v.tag == VALUE_OBJECT)
		found = value_object_get(v, key);
	else if (v.tag == VALUE_SET)
		found = set_find(v, key);
	else if (v.tag == VALUE_ARRAY && value_to_int64(key, &i) && i >= 0 &&
	    i < v.len)
		found = &v.items[i];
	return found == NULL ? VALUE_UNDEF : *found;
}

struct value
value_path_c(struct value v, const char *const *keys)
{
	for (; *keys != NULL; keys++) {
		const struct value *found = value_object_get_c(v, *keys);

		if (found == NULL)
			return VALUE_UNDEF;
		v = *found;
	}
	return v;
}

/* -- building from others ------------------------------------------------- */

struct value
value_nest(struct arena *arena, struct str path, struct value v)
{
	while (path.len > 0) {
		size_t begin = path.len;

		while (begin > 0 && path.p[begin - 1] != '/')
			begin--;
		v = value_object_with(arena, VALUE_UNDEF, value_string(
		    str_from(path.p + begin, path.len - begin)), v);
		path.len = begin == 0 ? 0 : begin - 1;
	}
	return v;
}

struct value
value_merge(struct arena *arena, struct value a, struct value b)
{
	struct value_pair *pairs;
	size_t i = 0, j = 0, n = 0;

	if (a.tag != VALUE_OBJECT || b.tag != VALUE_OBJECT || b.len == 0)
		return a;
	if (a.len == 0)
		return b;
	pairs = arena_array(arena, (size_t)a.len + b.len, sizeof(*pairs));
	while (i < a.len || j < b.len) {
		int c = i == a.len ? 1 : j == b.len ? -1 :
		    value_cmp(a.pairs[i].key, b.pairs[j].key);

		pairs[n] = c <= 0 ? a.pairs[i] : b.pairs[j];
		if (c == 0)
			pairs[n].val = value_merge(arena, a.pairs[i].val,
			    b.pairs[j].val);
		i += c <= 0;
		j += c >= 0;
		n++;
	}
	assert(n <= UINT32_MAX);
	return value_object_sorted(pairs, n);
}

struct value
value_object_with(struct arena *arena, struct value object, struct value key,
    struct value val)
{
	size_t len = object.tag == VALUE_OBJECT ? object.len : 0;
	struct value_pair *pairs = arena_array(arena, len + 1, sizeof(*pairs));
	size_t i = 0, n;
	int c = 1;

	while (i < len && (c = value_key_cmp(object.pairs[i].key, key)) < 0) {
		pairs[i] = object.pairs[i];
		i++;
	}
	n = i;
	pairs[n++] = (struct value_pair){ key, val };
	if (i < len && c == 0) {
		pairs[i].key = object.pairs[i].key;
		i++;
	}
	for (; i < len; i++)
		pairs[n++] = object.pairs[i];
	assert(n <= UINT32_MAX);
	return value_object_sorted(pairs, n);
}

struct value
value_copy(struct arena *arena, struct value v)
{
	struct value *items;
	struct value_pair *pairs;

	switch ((enum value_tag)v.tag) {
	case VALUE_NUM:
		if (v.len != 0) /* others have their number inside */
			v.text = arena_memdup(arena, v.text, v.len);
		break;
	case VALUE_STRING:
		v.text = arena_memdup(arena, v.len == 0 ? "" : v.text, v.len);
		break;
	case VALUE_ARRAY:
	case VALUE_SET:
		items = arena_array(arena, v.len, sizeof(*items));
		for (uint32_t i = 0; i < v.len; i++)
			items[i] = value_copy(arena, v.items[i]);
		v.items = items;
		break;
	case VALUE_OBJECT:
		pairs = arena_array(arena, v.len, sizeof(*pairs));
		for (uint32_t i = 0; i < v.len; i++) {
			pairs[i].key = value_copy(arena, v.pairs[i].key);
			pairs[i].val = value_copy(arena, v.pairs[i].val);
		}
		v.pairs = pairs;
		break;
	case VALUE_UNDEFINED:
	case VALUE_NULL:
	case VALUE_FALSE:
	case VALUE_TRUE:
	case VALUE_INT:
		break;
	}
	return v;
}

/* A key as JSON has them: strings as they are, others as their JSON text. */
static struct value
key_to_json(struct arena *arena, struct value key)
{
	struct buf text = { 0 };

	if (key.tag == VALUE_STRING)
		return key;
	value_to_json(key, JSON_HTML_ESCAPE, &text); /* as Go does */
	key = value_string(str_from(arena_memdup(arena, text.data, text.len),
	    text.len));
	buf_fini(&text);
	return key;
}

struct value
value_to_json_value(struct arena *arena, struct value v)
{
	struct value *items;
	struct value_pair *pairs;

	if (v.tag == VALUE_ARRAY || v.tag == VALUE_SET) {
		items = arena_array(arena, v.len, sizeof(*items));
		for (uint32_t i = 0; i < v.len; i++)
			items[i] = value_to_json_value(arena, v.items[i]);
		return value_array(items, v.len);
	}
	if (v.tag == VALUE_OBJECT) {
		pairs = arena_array(arena, v.len, sizeof(*pairs));
		for (uint32_t i = 0; i < v.len; i++) {
			pairs[i].key = key_to_json(arena, v.pairs[i].key);
			pairs[i].val = value_to_json_value(arena,
			    v.pairs[i].val);
		}
		return value_object_from(pairs, v.len);
	}
	return v;
}
