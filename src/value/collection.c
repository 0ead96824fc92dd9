/* Arrays, sets and objects. Sets and objects are sorted arrays, built with
 * merge sort or radix sort and searched with binary search. */
#include <assert.h>

#include "value/collection_size.h"

enum {
	INSERTION_MAX = 16, /* longest run for insertion sort */
	LINEAR_MAX = 8, /* largest object that is searched linearly for a name */
	RADIX_MIN = 64, /* shortest run for radix sort */
	/* Sets of at least this size are deduplicated with a hash table before
	 * sorting, if a sample shows duplicates. */
	DEDUP_MIN = 1024,
	DEDUP_SAMPLE = 256,
	DEDUP_PROBES = 8, /* probes per element */
};

/* -- Cached depth (11 bits) and size (13 bits), in `flags` and `extent` ---- */

/* Depths up to DEPTH_EXACT are exact. Larger ones are rounded up to a step. */
enum {
	DEPTH_EXACT = 1535,
	DEPTH_STEP = 17,
	DEPTH_LARGEST = 2047,
};
_Static_assert(DEPTH_EXACT + (DEPTH_LARGEST - DEPTH_EXACT) * DEPTH_STEP == VALUE_NESTED_MAX,
    "every depth must be encodable");

enum {
	SIZE_MANTISSA_BITS = 8, /* mantissa bits, plus an implicit leading one */
	SIZE_BITS = EXTENT_SIZE_BITS,
	SIZE_CODE_MAX = (1 << SIZE_BITS) - 1,
};
_Static_assert(EXTENT_SMALL_SIZE == 2 << SIZE_MANTISSA_BITS,
    "small sizes must encode as themselves");

_Static_assert(VALUE_FLAT == 1 << SIZE_BITS && VALUE_FLAT_MAX < 1 << SIZE_MANTISSA_BITS,
    "value_flat() must encode depth 1 and the exact size");

static unsigned
packed_extent(struct value v)
{
	return (unsigned)v.flags << 16 | v.extent;
}

static unsigned
size_encode(uint64_t size)
{
	unsigned shift = 0;

	if (size < 1 << SIZE_MANTISSA_BITS)
		return (unsigned)size;
	if (size > VALUE_SIZE_MAX)
		return SIZE_CODE_MAX;
	while (size >> shift >= 2 << SIZE_MANTISSA_BITS)
		shift++;
	size = (size + (UINT64_C(1) << shift) - 1) >> shift; /* round up */
	if (size == 2 << SIZE_MANTISSA_BITS) {
		size >>= 1;
		shift++;
	}
	return MIN((shift + 1) << SIZE_MANTISSA_BITS |
		((unsigned)size & ((1 << SIZE_MANTISSA_BITS) - 1)),
	    (unsigned)SIZE_CODE_MAX);
}

static uint64_t
size_decode(unsigned bits)
{
	unsigned shift = bits >> SIZE_MANTISSA_BITS;
	uint64_t fraction = bits & ((1 << SIZE_MANTISSA_BITS) - 1);

	return shift == 0 ? fraction : (fraction | 1 << SIZE_MANTISSA_BITS) << (shift - 1);
}

uint64_t
value_total_size(struct value v)
{
	if (v.tag >= VALUE_ARRAY)
		return size_decode(packed_extent(v) & SIZE_CODE_MAX);
	return 1 + v.len / EXTENT_UNIT; /* `len` is 0 unless there is text. */
}

static unsigned
depth_encode(unsigned depth)
{
	if (depth <= DEPTH_EXACT)
		return depth;
	return MIN(DEPTH_EXACT + (depth - DEPTH_EXACT + DEPTH_STEP - 1) / DEPTH_STEP,
	    (unsigned)DEPTH_LARGEST);
}

unsigned
value_depth(struct value v)
{
	unsigned bits = v.tag >= VALUE_ARRAY ? packed_extent(v) >> SIZE_BITS : 0;

	return bits <= DEPTH_EXACT ? bits : DEPTH_EXACT + (bits - DEPTH_EXACT) * DEPTH_STEP;
}

static struct value
with_extent(struct value v, unsigned depth, unsigned size)
{
	unsigned extent = depth << SIZE_BITS | size;

	v.flags = (uint8_t)(extent >> 16);
	v.extent = (uint16_t)extent;
	return v;
}

struct value
value_bounded(struct value v, unsigned depth, uint64_t size)
{
	return with_extent(v, depth_encode(MIN(depth, value_depth(v))),
	    size_encode(MIN(size, value_total_size(v))));
}

void
extent_add_collection(struct extent *extent, struct value v)
{
	extent->depth = MAX(extent->depth, value_depth(v));
	/* Saturate so that the sum cannot overflow. */
	extent->size = MIN(extent->size + value_total_size(v), VALUE_SIZE_MAX);
}

struct value
extent_close_large(struct value v, struct extent extent)
{
	return with_extent(v, depth_encode(extent.depth + 1), size_encode(extent.size + 1));
}

/* Returns `v` with its depth and size computed from its `n` children. */
static struct value
measure(struct value v, const struct value *parts, size_t n)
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
	return measure((struct value){ .tag = VALUE_ARRAY, .len = (uint32_t)n, .items = items },
	    items, n);
}

struct value
value_array_extend(struct value array, const struct value *items)
{
	struct extent extent = { value_depth(array) - 1, extent_size(array) - 1 };

	/* Large depths and sizes are rounded, so they must be recomputed. */
	if (extent.depth + 1 >= EXTENT_SMALL_DEPTH - 1 || extent.size + 1 >= EXTENT_SMALL_SIZE)
		return value_array(items, (size_t)array.len + 1);
	extent_add(&extent, items[array.len++]);
	array.items = items;
	return extent_close(array, extent);
}

struct value
value_set_sorted(const struct value *items, size_t n)
{
	assert(n <= UINT32_MAX);
	return measure((struct value){ .tag = VALUE_SET, .len = (uint32_t)n, .items = items },
	    items, n);
}

struct value
value_object_sorted(const struct value_pair *pairs, size_t n)
{
	assert(n <= UINT32_MAX);
	return measure((struct value){ .tag = VALUE_OBJECT, .len = (uint32_t)n, .pairs = pairs },
	    n == 0 ? NULL : &pairs[0].key, 2 * n);
}

/* -- Stable sorting of values (sets) and pairs (objects) ------------------- */

/* In all sort functions, an element is `w` values and the first is its key. */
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
		memmove(&v[(at + 1) * w], &v[at * w], (i - at) * w * sizeof(*v));
		v[at * w] = key;
		if (w == 2)
			v[at * w + 1] = val;
	}
}

/* Merges v[0..half) and v[half..n). `tmp` must hold `half` elements. */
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

/* An element's index and an order-preserving 8-byte prefix of its key. */
struct rank {
	uint64_t bytes;
	uint32_t at;
};

/* Computes the length of the keys' common prefix. Returns false unless all keys
 * are strings or all are int64. */
static bool
find_common_prefix(const struct value *v, size_t n, size_t w, size_t *ret)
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
		bytes |= (uint64_t)(unsigned char)key->text[common + i] << (56 - 8 * i);
	return bytes;
}

/* Runs an LSD radix sort between two arrays, skipping bytes without `differing`
 * bits. Returns the array that holds the result. */
static struct rank *
sort_ranks(struct rank *from, struct rank *to, size_t n, uint64_t differing)
{
	for (unsigned shift = 0; shift < 64; shift += 8) {
		uint32_t offsets[UINT8_MAX + 1], sum = 0;
		struct rank *other = from;

		if ((uint8_t)(differing >> shift) == 0)
			continue;
		memset(offsets, 0, sizeof(offsets));
		for (size_t i = 0; i < n; i++)
			offsets[(uint8_t)(from[i].bytes >> shift)]++;
		for (size_t i = 0; i < ARRAY_LEN(offsets); i++) {
			uint32_t count = offsets[i];

			offsets[i] = sum;
			sum += count;
		}
		for (size_t i = 0; i < n; i++)
			to[offsets[(uint8_t)(from[i].bytes >> shift)]++] = from[i];
		from = to;
		to = other;
	}
	return from;
}

/* Sorts by key prefix and compares only elements with equal prefixes, which
 * avoids mispredicted branches. `tmp` must hold all elements. */
static void
sort_radix(struct value *v, size_t n, size_t w, size_t common, struct value *tmp)
{
	struct rank *scratch = mem_alloc(2 * n * sizeof(*scratch)), *ranks;
	uint64_t differing = 0;

	for (size_t i = 0; i < n; i++) {
		scratch[i] = (struct rank){ rank_bytes(&v[i * w], common), (uint32_t)i };
		differing |= scratch[i].bytes ^ scratch[0].bytes;
	}
	ranks = sort_ranks(scratch, scratch + n, n, differing);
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
	mem_free(scratch);
}

/* Returns the length of the strictly increasing prefix. */
static size_t
count_sorted(const struct value *v, size_t n, size_t w)
{
	size_t i = MIN(n, 1);

	while (i < n && value_key_cmp(v[(i - 1) * w], v[i * w]) < 0)
		i++;
	return i;
}

/* Sorts the elements. Returns true in the common case that they were already
 * sorted and unique. */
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
	if (n - sorted >= RADIX_MIN && find_common_prefix(v, n, w, &common)) {
		sort_radix(v, n, w, common, tmp);
	} else {
		sort_part(v + sorted * w, n - sorted, w, tmp);
		sort_merge(v, sorted, n, w, tmp);
	}
	mem_free(tmp);
	return false;
}

/* A fingerprint. Together with the tag and length it identifies a short string
 * or an int64 exactly; for other values it is a hash. */
struct digest {
	uint64_t first, last;
};

static inline bool
has_exact_digest(const struct value *v)
{
	return v->tag == VALUE_INT || (v->tag == VALUE_STRING && v->len <= sizeof(struct digest));
}

static ALWAYS_INLINE struct digest
compute_digest(const struct value *v)
{
	const unsigned char *p = (const unsigned char *)v->text;
	struct digest d = { 0 };
	uint32_t first, last;

	if (!has_exact_digest(v)) {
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
		d.first = (uint64_t)p[0] << 16 | p[v->len / 2] << 8 | p[v->len - 1];
	}
	return d;
}

/* Returns true if `v`, whose digest is `d`, equals `other`. */
static inline bool
is_duplicate(const struct value *v, struct digest d, const struct value *other)
{
	struct digest other_digest;

	if (!has_exact_digest(v))
		return value_eq(*v, *other);
	if (v->tag != other->tag || v->len != other->len)
		return false;
	other_digest = compute_digest(other);
	return d.first == other_digest.first && d.last == other_digest.last;
}

/* Removes most duplicates with a hash table and returns the remaining count.
 * This beats sorting when many rows map to few groups, and stops early if the
 * first unsorted elements show few duplicates. An element that finds no slot
 * within DEDUP_PROBES is left to the sort, so hash collisions cannot cause
 * quadratic time. */
static size_t
drop_duplicates(struct value *items, size_t n, size_t sorted)
{
	size_t mask = 1, out = 0;
	uint32_t *slots; /* element index + 1 */

	while (mask < 2 * n)
		mask = 2 * mask + 1;
	slots = mem_calloc(mask + 1 + DEDUP_PROBES, sizeof(*slots));
	for (size_t i = 0; i < n; i++) {
		struct digest d = compute_digest(&items[i]);
		uint32_t *slot = &slots[rng_mix(d.first + 31 * d.last + items[i].len) & mask];
		uint32_t *end = slot + DEDUP_PROBES;

		while (slot < end && *slot != 0 && !is_duplicate(&items[i], d, &items[*slot - 1]))
			slot++;
		if (slot < end && *slot != 0)
			continue;
		items[out++] = items[i];
		if (slot < end)
			*slot = (uint32_t)out;
		if (i >= sorted + DEDUP_SAMPLE && i + 1 - out < DEDUP_SAMPLE / 16) {
			memmove(&items[out], &items[i + 1], (n - i - 1) * sizeof(*items));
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
	sorted = n < DEDUP_MIN ? n : count_sorted(items, n, 1);
	if (sorted < n)
		n = drop_duplicates(items, n, sorted);
	if (sort_values(items, n, 1))
		out = n;
	for (size_t i = out; i < n; i++)
		if (out == 0 || !value_eq(items[out - 1], items[i]))
			items[out++] = items[i];
	return value_set_sorted(items, out);
}

_Static_assert(sizeof(struct value_pair) == 2 * sizeof(struct value),
    "a pair must have the size of two values");

/* Sorts pairs and removes duplicate keys. Returns false if `strict` is set and
 * a key has two different values. */
static bool
pairs_normalize(struct value_pair *pairs, size_t *n, bool strict)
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
		if (strict && !value_eq(pairs[out - 1].val, pairs[i].val))
			return false;
		if (!strict)
			pairs[out - 1].val = pairs[i].val;
	}
	*n = out;
	return true;
}

struct value
value_object_from(struct value_pair *pairs, size_t n)
{
	pairs_normalize(pairs, &n, false);
	return value_object_sorted(pairs, n);
}

enum err
value_object_from_strict(struct value_pair *pairs, size_t n, struct value *ret)
{
	if (!pairs_normalize(pairs, &n, true))
		return ERR_CONFLICT;
	*ret = value_object_sorted(pairs, n);
	return OK;
}

/* -- Lookup ---------------------------------------------------------------- */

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

/* Decoders ask small objects for many fields that they lack. The first byte rules out most
 * of them, without measuring the name or comparing strings. */
const struct value *
value_object_get_c(struct value object, const char *key)
{
	if (object.tag != VALUE_OBJECT || object.len > LINEAR_MAX || key[0] == '\0')
		return value_object_get(object, value_string_c(key));
	for (uint32_t i = 0; i < object.len; i++) {
		const struct value *name = &object.pairs[i].key;

		if (name->tag == VALUE_STRING && name->len != 0 && name->text[0] == key[0] &&
		    str_eq_c(value_str(*name), key))
			return &object.pairs[i].val;
	}
	return NULL;
}

/* Returns the set's own element that equals `item`, or NULL. */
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
	else if (v.tag == VALUE_ARRAY && value_to_int64(key, &i) && i >= 0 && i < v.len)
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

/* -- Derived collections --------------------------------------------------- */

struct value
value_nest(struct arena *arena, struct str path, struct value v)
{
	while (path.len > 0) {
		size_t begin = path.len;

		while (begin > 0 && path.p[begin - 1] != '/')
			begin--;
		v = value_object_with(arena, VALUE_UNDEF,
		    value_string(str_from(path.p + begin, path.len - begin)), v);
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
		int c = i == a.len ? 1 :
		    j == b.len	   ? -1 :
				     value_cmp(a.pairs[i].key, b.pairs[j].key);

		pairs[n] = c <= 0 ? a.pairs[i] : b.pairs[j];
		if (c == 0)
			pairs[n].val = value_merge(arena, a.pairs[i].val, b.pairs[j].val);
		i += c <= 0;
		j += c >= 0;
		n++;
	}
	assert(n <= UINT32_MAX);
	return value_object_sorted(pairs, n);
}

struct value
value_object_with(struct arena *arena, struct value object, struct value key, struct value val)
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
value_object_without(struct arena *arena, struct value object, struct value key)
{
	size_t len = object.tag == VALUE_OBJECT ? object.len : 0, n = 0;
	struct value_pair *pairs = arena_array(arena, len + 1, sizeof(*pairs));

	for (size_t i = 0; i < len; i++)
		if (!value_eq(object.pairs[i].key, key))
			pairs[n++] = object.pairs[i];
	return value_object_sorted(pairs, n);
}

struct value
value_copy(struct arena *arena, struct value v)
{
	struct value *items;
	struct value_pair *pairs;

	switch ((enum value_tag)v.tag) {
	case VALUE_NUM:
		if (v.len != 0) /* Other numbers are stored inline. */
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

/* Converts a key for JSON: a string is unchanged, and any other value becomes
 * its JSON text. */
static struct value
key_to_json(struct arena *arena, struct value key)
{
	struct buf text = { 0 };

	if (key.tag == VALUE_STRING)
		return key;
	value_to_json(key, JSON_HTML_ESCAPE, &text); /* as Go does */
	key = value_string(buf_move(arena, &text));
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
			pairs[i].val = value_to_json_value(arena, v.pairs[i].val);
		}
		return value_object_from(pairs, v.len);
	}
	return v;
}
