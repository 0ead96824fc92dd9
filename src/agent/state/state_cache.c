/* The agent's copy of its region's state.
 *
 * File: "regent-agent state N\n", the SHA-256 of the rest in hexadecimal and a
 * newline, then one MessagePack value {cluster, generation, revision, rows:
 * [{kind, key, value}]}.
 *
 * A change is checked whole before any of it is applied: half a change would
 * be a state that never was, and would answer calls until somebody notices.
 * What the controller sent is kept as it came, and goes to the disk so. Beside
 * it stands what this agent sees of it (row_show): of a circuit by zones the
 * machine of its own zone, and a row for each instance that somebody asked
 * for. So nobody else in the agent knows of zones. */
#include "agent/state/state_cache.h"

#include <unistd.h>

#include "agent/state/state_file.h"
#include "base/name_validation.h"
#include "metrics/window/window.h"
#include "api/wire/wire.h"

struct row {
	char *id; /* "kind key" */
	/* Of an instance: where its circuit's id ends, and for how many ticks
	 * nobody spoke of it. It has no value, and is on no disk. */
	size_t of;
	unsigned idle;
	struct arena *arena;
	struct value value; /* as it was published */
	struct value seen; /* as it is for an agent of our zone */
	/* The same, read once, for whoever looks at it again and again; each
	 * NULL for rows of other kinds. */
	struct row_circuit *circuit;
	struct row_target *target;
};

/* Of which kinds rows are found by the end of their key. */
static const char *const ended_kinds[] = { "circuit", "target" };
enum {
	ENDED_KINDS = ARRAY_LEN(ended_kinds),
	TOLD_MAX = 100, /* names that several rows have, in the log */
};

struct state_cache {
	char *path; /* NULL = nowhere */
	int lock; /* keeps other agents out of the directory; -1 = none */
	char cluster[STATE_CACHE_CLUSTER_MAX + 1]; /* "" while empty */
	char heir[STATE_CACHE_CLUSTER_MAX + 1]; /* has its state now; "" = none */
	char *zone; /* NULL = none */
	uint64_t timeline, revision;
	struct map rows; /* "kind key" -> struct row */
	/* What is behind any '/' of a key -> struct row, or `several`. */
	struct map ends[ENDED_KINDS];
	struct map told; /* "KIND NAME" that was logged as `several`; owned */
	VEC(struct row *) instances; /* those of `rows` that are some */
	struct row_circuit no_circuit; /* for keys that are not here */
	struct row_target no_target;
	bool gone; /* a row was deleted: `ends` is empty until all are in */
	bool dirty;
};

static const struct row several; /* rows whose keys end alike */

static void
row_free(struct row *row)
{
	if (row == NULL)
		return;
	arena_free(row->arena);
	mem_free(row->id);
	mem_free(row);
}

static void
ends_forget(struct state_cache *cache)
{
	for (size_t k = 0; k < ENDED_KINDS; k++)
		map_fini(&cache->ends[k]);
}

static void
copy_clear(struct state_cache *cache)
{
	struct map_entry *e;
	size_t i = 0;

	ends_forget(cache);
	while ((e = map_next(&cache->rows, &i)) != NULL)
		if (((const struct row *)e->data)->of == 0)
			row_free(e->data);
	map_fini(&cache->rows);
	/* Who asked for an instance will ask again. */
	for (i = 0; i < cache->instances.n; i++)
		IGNORE_RESULT(map_put(&cache->rows, str_from_c(
		    cache->instances.items[i]->id),
		    cache->instances.items[i]));
	cache->gone = cache->instances.n != 0;
}

void
state_cache_close(struct state_cache *cache)
{
	struct map_entry *told;
	size_t i = 0;

	if (cache == NULL)
		return;
	copy_clear(cache);
	while ((told = map_next(&cache->told, &i)) != NULL)
		mem_free(told->data);
	map_fini(&cache->told);
	for (i = 0; i < cache->instances.n; i++)
		row_free(cache->instances.items[i]);
	vec_fini(&cache->instances);
	map_fini(&cache->rows);
	if (cache->lock >= 0)
		IGNORE_RESULT(close(cache->lock));
	mem_free(cache->zone);
	mem_free(cache->path);
	mem_free(cache);
}

/* -- rows ----------------------------------------------------------------- */

/* The row with the state of a part of it, which is closed where nothing is said of
 * it. */
static struct value
with_state(struct value row, struct value part, struct arena *arena)
{
	const struct value none = value_object_from(NULL, 0);
	struct row_breaker_state machine;

	row_breaker_state_read(part, &machine);
	return ROW_REWRITE(arena, row, breaker_state,
	    .state = row_word_value(ROW_WORDS_state, (int)machine.state),
	    .since = value_int(machine.since),
	    .opens = wire_u64(arena, machine.opens),
	    .open_until = value_int(machine.open_until),
	    .generation = wire_u64(arena, machine.generation),
	    .permits = machine.permits.known ? machine.permits.raw : none,
	    .frozen = value_defined(machine.frozen) ? machine.frozen : none);
}

/* A circuit that is decided by zone, for an agent that has one: the state of its
 * zone stands in the row's place. A zone of which nothing is said is closed. */
static struct value
seen_from(const struct state_cache *cache, struct str kind, struct value row,
    struct arena *arena)
{
	struct row_circuit circuit;

	if (cache->zone == NULL || !str_eq_c(kind, "circuit"))
		return row;
	row_circuit_read(row, &circuit);
	return circuit.spec.scope != ROW_ZONE ? row : with_state(row,
	    value_get(circuit.zones, value_string_c(cache->zone)), arena);
}

/* Whoever looks at the row sees this. */
static void
row_show(struct row *row, struct value seen)
{
	struct str id = str_from_c(row->id);

	row->seen = seen;
	row->circuit = NULL;
	row->target = NULL;
	if (str_starts_with(id, STR("circuit "))) {
		row->circuit = arena_zalloc(row->arena, sizeof(*row->circuit));
		row_circuit_read(seen, row->circuit);
	} else if (str_starts_with(id, STR("target "))) {
		row->target = arena_zalloc(row->arena, sizeof(*row->target));
		row_target_read(seen, row->target);
	}
}

/* The instance's part of the row's state; or where only the service's own circuit is
 * not closed, all of it. While that one limits calls all instances are closed. */
static struct value
instance_seen(struct value row, struct str key, struct str name,
    struct arena *arena)
{
	struct row_circuit all;
	struct row_breaker_state own;
	struct value part;

	row_circuit_read(row, &all);
	part = value_get(all.instances, value_string(name));
	row_breaker_state_read(part, &own);
	if (all.mode != ROW_AUTO ||
	    (all.state != ROW_CLOSED && own.state == ROW_CLOSED))
		return value_object_with(arena, row, value_string_c("owner"),
		    value_string(key));
	return value_object_with(arena, with_state(row, part, arena),
	    value_string_c("generation"),
	    value_int((int64_t)(SIGNAL_INSTANCE + own.generation)));
}

/* After its circuit's row changed. False: that has no instances any more. */
static bool
instance_renew(struct state_cache *cache, struct row *row)
{
	const struct row *all = map_get(&cache->rows,
	    str_from(row->id, row->of));
	struct str key;

	if (all == NULL || all->circuit == NULL ||
	    !str_eq_c(all->circuit->spec.each, "instance"))
		return false;
	if (row->arena == NULL)
		row->arena = arena_new();
	arena_reset(row->arena);
	key = str_from_c(row->id + strlen("circuit "));
	row_show(row, instance_seen(value_copy(row->arena, all->seen),
	    str_from(key.p, row->of - strlen("circuit ")),
	    str_from_c(row->id + row->of + 1), row->arena));
	return true;
}

/* Which of the ended kinds it is, or ENDED_KINDS. */
static size_t
ended_kind(struct str kind)
{
	size_t k = 0;

	while (k < ENDED_KINDS && !str_eq_c(kind, ended_kinds[k]))
		k++;
	return k;
}

/* Applications that say only the name were answered until now. */
static void
tell_several(struct state_cache *cache, const struct row *row,
    const struct row *other, struct str name)
{
	struct buf told = { 0 };
	char *own;

	if (other == &several || str_find(name, STR("/"), 0) >= 0)
		return;
	buf_printf(&told, "%.*s " STR_FMT, (int)strcspn(row->id, " "), row->id,
	    STR_ARG(name));
	if (cache->told.n < TOLD_MAX && !map_has(&cache->told, buf_str(&told))) {
		own = buf_take(&told);
		IGNORE_RESULT(map_put(&cache->told, str_from_c(own), own));
		log_info("%s has the name of %s: applications that say only "
		    STR_FMT " reach neither, and must say more of the key",
		    row->id, other->id, STR_ARG(name));
	}
	buf_fini(&told);
}

static void
ends_add(struct state_cache *cache, const struct row *row)
{
	struct str rest = str_from_c(row->id);
	size_t k = ended_kind(str_from(rest.p,
	    (size_t)str_find(rest, STR(" "), 0)));
	ptrdiff_t slash;

	if (k == ENDED_KINDS || cache->gone)
		return;
	while ((slash = str_find(rest, STR("/"), 0)) >= 0) {
		struct map *ends = &cache->ends[k];
		const struct row *other;

		rest = str_from(rest.p + slash + 1,
		    rest.len - (size_t)slash - 1);
		other = map_get(ends, rest);
		if (other != NULL)
			tell_several(cache, row, other, rest);
		IGNORE_RESULT(map_put(ends, rest, (void *)(uintptr_t)(other != NULL ?
		    &several : row)));
	}
}

/* After rows went: which one of several is left, only all of them tell. */
static void
ends_renew(struct state_cache *cache)
{
	struct map_entry *e;
	size_t i = 0;

	cache->gone = false;
	while ((e = map_next(&cache->rows, &i)) != NULL)
		if (((const struct row *)e->data)->of == 0)
			ends_add(cache, e->data);
}

static void
copy_delete(struct state_cache *cache, struct str id)
{
	struct row *row = map_delete(&cache->rows, id);

	if (row == NULL)
		return;
	ends_forget(cache); /* their keys are in the rows */
	cache->gone = true;
	row_free(row);
}

/* A row that is there gets another value, and keeps its id, which maps borrow. */
static void
copy_put(struct state_cache *cache, struct str kind, struct str key,
    struct value value)
{
	struct arena *arena;
	struct buf id = { 0 };
	struct row *row;

	buf_printf(&id, STR_FMT " " STR_FMT, STR_ARG(kind), STR_ARG(key));
	if (value.tag == VALUE_NULL) {
		copy_delete(cache, buf_str(&id));
		buf_fini(&id);
		return;
	}
	row = map_get(&cache->rows, buf_str(&id));
	if (row == NULL) {
		row = mem_zalloc(sizeof(*row));
		row->id = buf_take(&id);
		IGNORE_RESULT(map_put(&cache->rows, str_from_c(row->id), row));
		ends_add(cache, row);
	}
	buf_fini(&id);
	arena = arena_new();
	arena_free(row->arena);
	row->arena = arena;
	row->value = value_copy(arena, value);
	row_show(row, seen_from(cache, kind, row->value, arena));
}

/* Of a row, what the agent could not do without. */
#define NEEDED(FIELD) \
	FIELD(state, STR, OPTIONAL, "of a circuit") \
	FIELD(mode, STR, OPTIONAL, "of a circuit") \
	FIELD(generation, ANY, OPTIONAL, "of a circuit") \
	FIELD(zones, ANY, OPTIONAL, "of a circuit") \
	FIELD(instances, ANY, OPTIONAL, "of a circuit") \
	FIELD(desired, ANY, OPTIONAL, "of a target") \
	FIELD(revision, ANY, OPTIONAL, "of a target")
WIRE_STRUCT(needed, NEEDED)

static bool
is_word(struct str text, enum row_words words)
{
	int word;

	return row_word_read(words, text, &word);
}

/* Has each member of a map, if it is one, a state? */
static bool
have_states(struct value rows)
{
	for (uint32_t i = 0; rows.tag == VALUE_OBJECT && i < rows.len; i++) {
		struct needed part;

		needed_read(rows.pairs[i].val, &part);
		if (!is_word(part.state, ROW_WORDS_state))
			return false;
	}
	return true;
}

static bool
is_count(struct value v)
{
	int64_t n;

	return value_is_number(v) && value_to_int64(v, &n) && n >= 0;
}

/* Why the agent could not act on this row, or NULL. A kind that is not known
 * is kept for whoever asks for it. */
static const char *
row_complaint(struct str kind, struct value row)
{
	struct needed said;

	if (row.tag == VALUE_NULL)
		return NULL;
	if (row.tag != VALUE_OBJECT)
		return "its value is neither a map nor null";
	needed_read(row, &said);
	if (str_eq_c(kind, "circuit")) {
		if (!is_word(said.state, ROW_WORDS_state))
			return "its state is not known";
		if (!is_word(said.mode, ROW_WORDS_mode))
			return "its mode is not known";
		if (!is_count(said.generation))
			return "its generation is not a whole number";
		if (!have_states(said.zones))
			return "the state of a zone is not known";
		if (!have_states(said.instances))
			return "the state of an instance is not known";
	} else if (str_eq_c(kind, "target")) {
		if (!is_count(said.desired))
			return "its desired replicas are not a whole number";
		if (!is_count(said.revision))
			return "its revision is not a whole number";
	}
	return NULL;
}

static bool
is_new(const struct state_cache *cache, struct value item)
{
	struct wire_change change;
	struct buf id = { 0 };
	bool is;

	wire_change_read(item, &change);
	buf_printf(&id, STR_FMT " " STR_FMT, STR_ARG(change.kind),
	    STR_ARG(change.key));
	is = change.value.tag != VALUE_NULL &&
	    !map_has(&cache->rows, buf_str(&id));
	buf_fini(&id);
	return is;
}

/* Would there be more rows than may be? Most changes are of rows that are there. */
static bool
are_too_many(const struct state_cache *cache, struct value changes, bool whole)
{
	size_t n = whole ? changes.len : cache->rows.n;

	for (uint32_t i = 0; !whole && i < changes.len &&
	    changes.len + cache->rows.n > STATE_CACHE_ROWS_MAX; i++)
		n += is_new(cache, changes.items[i]);
	return n > STATE_CACHE_ROWS_MAX;
}

/* Everything is checked before anything is put. */
static bool
changes_make_sense(const struct state_cache *cache, struct value changes,
    bool whole, struct diag *diag)
{
	uint32_t i;

	if (changes.tag != VALUE_ARRAY || are_too_many(cache, changes, whole)) {
		err_set(diag, ERR_LIMIT, "not a list of changes, or more than "
		    "%d rows", STATE_CACHE_ROWS_MAX);
		return false;
	}
	for (i = 0; i < changes.len; i++) {
		struct wire_change change;
		const char *complaint;

		wire_change_read(changes.items[i], &change);
		complaint = change.kind.len == 0 || change.key.len == 0 ||
		    !value_defined(change.value) ? "not {kind, key, value}" :
		    row_complaint(change.kind, change.value);
		if (complaint == NULL)
			continue;
		err_set(diag, ERR_INVAL, "changes[%u]: " STR_FMT " " STR_FMT
		    ": %s", i, (int)MIN(change.kind.len, 64u), change.kind.p,
		    (int)MIN(change.key.len, 256u), change.key.p, complaint);
		return false;
	}
	return true;
}

static void
instances_renew(struct state_cache *cache)
{
	for (size_t i = 0; i < cache->instances.n; i++) {
		struct row *row = cache->instances.items[i];

		if (instance_renew(cache, row))
			continue;
		cache->instances.items[i--] = vec_pop(&cache->instances);
		copy_delete(cache, str_from_c(row->id));
	}
}

static void
copy_apply(struct state_cache *cache, struct value changes)
{
	uint32_t i;

	for (i = 0; i < changes.len; i++) {
		struct wire_change change;

		wire_change_read(changes.items[i], &change);
		copy_put(cache, change.kind, change.key, change.value);
	}
	instances_renew(cache);
	if (cache->gone)
		ends_renew(cache);
	cache->dirty = true;
}

enum state_cache_result
state_cache_apply_changes(struct state_cache *cache, uint64_t timeline,
    uint64_t previous, uint64_t revision, struct value changes,
    struct diag *diag)
{
	if (timeline < cache->timeline ||
	    (timeline == cache->timeline && revision <= cache->revision))
		return STATE_CACHE_STALE;
	/* Several changes may come as one, of which we had some: each is the whole
	 * row, in their order. */
	if (cache->cluster[0] == '\0' || timeline != cache->timeline ||
	    previous > cache->revision)
		return STATE_CACHE_GAP;
	if (!changes_make_sense(cache, changes, false, diag))
		return STATE_CACHE_REJECTED;
	copy_apply(cache, changes);
	cache->revision = revision;
	return STATE_CACHE_APPLIED;
}

enum state_cache_result
state_cache_apply_catch_up(struct state_cache *cache, struct str cluster,
    uint64_t timeline, uint64_t revision, bool whole, struct value changes,
    struct diag *diag)
{
	if (cluster.len == 0 || cluster.len > STATE_CACHE_CLUSTER_MAX ||
	    state_cache_is_foreign(cache, cluster)) {
		err_set(diag, ERR_INVAL, "it is of another cluster");
		return STATE_CACHE_REJECTED;
	}
	if (timeline < cache->timeline ||
	    (timeline == cache->timeline && revision < cache->revision))
		return STATE_CACHE_STALE;
	if ((timeline != cache->timeline || cache->cluster[0] == '\0') &&
	    !whole) {
		err_set(diag, ERR_INVAL,
		    "a difference to a timeline that is not here");
		return STATE_CACHE_REJECTED;
	}
	if (!changes_make_sense(cache, changes, whole, diag))
		return STATE_CACHE_REJECTED;
	if (whole)
		copy_clear(cache);
	copy_apply(cache, changes);
	memcpy(cache->cluster, cluster.p, cluster.len);
	cache->cluster[cluster.len] = '\0';
	cache->timeline = timeline;
	cache->revision = revision;
	return STATE_CACHE_APPLIED;
}

bool
state_cache_is_foreign(const struct state_cache *cache, struct str cluster)
{
	return cache->cluster[0] != '\0' && !str_eq_c(cluster, cache->cluster) &&
	    (cache->heir[0] == '\0' || !str_eq_c(cluster, cache->heir));
}

void
state_cache_accept_successor(struct state_cache *cache, struct str cluster,
    struct value was)
{
	bool heir = false;

	for (uint32_t i = 0; was.tag == VALUE_ARRAY && i < was.len; i++)
		heir |= was.items[i].tag == VALUE_STRING &&
		    str_eq_c(value_str(was.items[i]), cache->cluster);
	if (!heir || cluster.len > STATE_CACHE_CLUSTER_MAX)
		return;
	memcpy(cache->heir, cluster.p, cluster.len);
	cache->heir[cluster.len] = '\0';
}

void
state_cache_set_zone(struct state_cache *cache, const char *zone)
{
	struct map_entry *e;
	size_t i = 0;

	mem_free(cache->zone);
	cache->zone = zone == NULL ? NULL : mem_memdup0(zone, strlen(zone));
	while ((e = map_next(&cache->rows, &i)) != NULL) {
		struct row *row = e->data;

		if (row->of != 0)
			continue;
		row_show(row, seen_from(cache, str_from(e->key.p,
		    (size_t)str_find(e->key, STR(" "), 0)), row->value,
		    row->arena));
	}
}

/* -- reading -------------------------------------------------------------- */

uint64_t
state_cache_timeline(const struct state_cache *cache)
{
	return cache->timeline;
}

uint64_t
state_cache_revision(const struct state_cache *cache)
{
	return cache->revision;
}

static const struct row *
row_get(const struct state_cache *cache, const char *kind, struct str key)
{
	struct buf id = { 0 };
	const struct row *row;

	buf_add_c(&id, kind);
	buf_add_byte(&id, ' ');
	buf_add_str(&id, key);
	row = map_get(&cache->rows, buf_str(&id));
	buf_fini(&id);
	return row;
}

struct value
state_cache_get(const struct state_cache *cache, const char *kind, struct str key)
{
	const struct row *row = row_get(cache, kind, key);

	return row == NULL ? VALUE_UNDEF : row->seen;
}

static const struct row_circuit *
circuit_of(const struct state_cache *cache, const struct row *row)
{
	return row == NULL ? &cache->no_circuit : row->circuit;
}

static const struct row_target *
target_of(const struct state_cache *cache, const struct row *row)
{
	return row == NULL ? &cache->no_target : row->target;
}

const struct row_circuit *
state_cache_circuit(const struct state_cache *cache, struct str key)
{
	return circuit_of(cache, row_get(cache, "circuit", key));
}

const struct row_target *
state_cache_target(const struct state_cache *cache, struct str key)
{
	return target_of(cache, row_get(cache, "target", key));
}

/* The next row of this kind, or NULL. */
static const struct row *
row_next(const struct state_cache *cache, const char *kind, size_t *i,
    struct str *ret_key)
{
	size_t len = strlen(kind);
	struct map_entry *e;

	while ((e = map_next(&cache->rows, i)) != NULL) {
		if (e->key.len <= len || e->key.p[len] != ' ' ||
		    memcmp(e->key.p, kind, len) != 0)
			continue;
		*ret_key = str_from(e->key.p + len + 1, e->key.len - len - 1);
		return e->data;
	}
	return NULL;
}

bool
state_cache_next(const struct state_cache *cache, const char *kind, size_t *i,
    struct str *ret_key, struct value *ret_row)
{
	const struct row *row = row_next(cache, kind, i, ret_key);

	*ret_row = row == NULL ? VALUE_UNDEF : row->seen;
	return row != NULL;
}

bool
state_cache_next_circuit(const struct state_cache *cache, size_t *i,
    struct str *ret_key, const struct row_circuit **ret_row)
{
	const struct row *row = row_next(cache, "circuit", i, ret_key);

	*ret_row = circuit_of(cache, row);
	return row != NULL;
}

bool
state_cache_next_target(const struct state_cache *cache, size_t *i,
    struct str *ret_key, const struct row_target **ret_row)
{
	const struct row *row = row_next(cache, "target", i, ret_key);

	*ret_row = target_of(cache, row);
	return row != NULL;
}

/* The row with this key, or the only one whose key ends so. */
static const struct row *
row_find(const struct state_cache *cache, const char *kind, struct str name,
    struct str *ret_key)
{
	const struct row *row = row_get(cache, kind, name);

	*ret_key = name;
	if (row != NULL)
		return row;
	row = map_get(&cache->ends[ended_kind(str_from_c(kind))], name);
	if (row == NULL || row == &several)
		return NULL;
	*ret_key = str_from_c(row->id + strlen(kind) + 1);
	return row;
}

/* "NAME@INSTANCE", which may be new; or else the circuit NAME, which has no such
 * circuits, or too many. */
static const struct row *
instance_find(struct state_cache *cache, struct str name, ptrdiff_t at,
    struct str *ret_key)
{
	struct str instance = str_from(name.p + at + 1,
	    name.len - (size_t)at - 1), key;
	const struct row *all = row_find(cache, "circuit", str_from(name.p,
	    (size_t)at), &key);
	struct buf id = { 0 };
	struct row *row;

	*ret_key = key;
	if (all == NULL || !name_is(NAME_INSTANCE, instance))
		return all;
	buf_printf(&id, "circuit " STR_FMT "@" STR_FMT, STR_ARG(key),
	    STR_ARG(instance));
	row = map_get(&cache->rows, buf_str(&id));
	if (row == NULL && cache->instances.n < STATE_CACHE_INSTANCES_MAX) {
		row = mem_zalloc(sizeof(*row));
		row->of = strlen("circuit ") + key.len;
		row->id = buf_take(&id);
		if (instance_renew(cache, row)) {
			IGNORE_RESULT(map_put(&cache->rows, str_from_c(row->id),
			    row));
			vec_push(&cache->instances, row);
		} else {
			row_free(row);
			row = NULL;
		}
	}
	buf_fini(&id);
	if (row == NULL)
		return all;
	row->idle = 0;
	*ret_key = str_from_c(row->id + strlen("circuit "));
	return row;
}

void
state_cache_expire_instances(struct state_cache *cache,
    bool (*used)(void *arg, struct str key), void *arg)
{
	for (size_t i = 0; i < cache->instances.n; i++) {
		struct row *row = cache->instances.items[i];

		row->idle = used(arg, str_from_c(row->id +
		    strlen("circuit "))) ? 0 : row->idle + 1;
		if (row->idle <= STATE_CACHE_INSTANCE_IDLE_S)
			continue;
		cache->instances.items[i--] = vec_pop(&cache->instances);
		IGNORE_RESULT(map_delete(&cache->rows, str_from_c(row->id)));
		row_free(row);
	}
}

const struct row_circuit *
state_cache_find_circuit(struct state_cache *cache, struct str name,
    struct str *ret_key)
{
	ptrdiff_t at = str_find(name, STR("@"), 0);

	return circuit_of(cache, at < 0 ? row_find(cache, "circuit", name,
	    ret_key) : instance_find(cache, name, at, ret_key));
}

const struct row_target *
state_cache_find_target(struct state_cache *cache, struct str name,
    struct str *ret_key)
{
	return target_of(cache, row_find(cache, "target", name, ret_key));
}

struct str
state_cache_instance_name(struct arena *arena, struct str name, struct str instance)
{
	return instance.len == 0 ? name : str_from_c(arena_printf(arena,
	    STR_FMT "@" STR_FMT, STR_ARG(name), STR_ARG(instance)));
}

/* -- the disk ------------------------------------------------------------- */

static struct value
snapshot_rows(const struct state_cache *cache, struct arena *arena)
{
	struct value *rows = arena_array(arena, cache->rows.n, sizeof(*rows));
	struct map_entry *e;
	size_t i = 0, n = 0;

	while ((e = map_next(&cache->rows, &i)) != NULL) {
		const struct row *row = e->data;
		size_t space = (size_t)str_find(e->key, STR(" "), 0);

		if (row->of != 0)
			continue;
		rows[n++] = wire_object(arena, (struct wire_field[]){
		    { "kind", value_string(str_from(row->id, space)) },
		    { "key", value_string(str_from(row->id + space + 1,
			e->key.len - space - 1)) },
		    { "value", row->value },
		    { NULL, VALUE_UNDEF } });
	}
	return value_array(rows, n);
}

enum err
state_cache_save(struct state_cache *cache, struct diag *diag)
{
	struct arena *arena;
	enum err e;

	if (!cache->dirty || cache->path == NULL)
		return OK;
	arena = arena_new();
	e = state_file_write(cache->path, &(struct state_snapshot){
	    str_from_c(cache->cluster), cache->timeline, cache->revision,
	    snapshot_rows(cache, arena) }, diag);
	if (e == OK)
		cache->dirty = false;
	arena_free(arena);
	return e;
}

/* Fills an empty cache from a snapshot. Returns false if the snapshot is invalid. */
static bool
restore_snapshot(struct state_cache *cache, const struct state_snapshot *snapshot)
{
	if (snapshot->cluster.len == 0 ||
	    snapshot->cluster.len > STATE_CACHE_CLUSTER_MAX ||
	    !changes_make_sense(cache, snapshot->rows, true, NULL))
		return false;
	cache->timeline = snapshot->timeline;
	cache->revision = snapshot->revision;
	memcpy(cache->cluster, snapshot->cluster.p, snapshot->cluster.len);
	copy_apply(cache, snapshot->rows);
	cache->dirty = false;
	return true;
}

static enum err
load_snapshot(struct state_cache *cache, struct diag *diag)
{
	struct arena *arena = arena_new();
	struct state_snapshot snapshot;
	enum err e = state_file_read(cache->path, STATE_CACHE_BYTES_MAX, arena,
	    &snapshot, diag);

	if (e == ERR_LIMIT || e == ERR_CORRUPT ||
	    (e == OK && !restore_snapshot(cache, &snapshot))) {
		err_at(diag, ERR_CORRUPT, cache->path, 0, 0,
		    "the file is corrupt or has an unsupported format version");
		e = OK;
	} else if (e == ERR_NOTFOUND) {
		*diag = (struct diag){ 0 };
		e = OK;
	}
	arena_free(arena);
	return e;
}

enum err
state_cache_open(const char *dir, const char *region, struct state_cache **ret,
    struct diag *diag)
{
	struct state_cache *cache = mem_zalloc(sizeof(*cache));
	struct buf path = { 0 };
	enum err e = OK;

	cache->lock = -1;
	row_circuit_read(VALUE_UNDEF, &cache->no_circuit);
	row_target_read(VALUE_UNDEF, &cache->no_target);
	if (dir[0] != '\0') {
		buf_printf(&path, "%s/state-%s", dir, region);
		cache->path = buf_take(&path);
		e = file_make_dirs(dir, diag);
		if (e == OK)
			e = state_file_lock(dir, &cache->lock, diag);
		if (e == OK)
			e = load_snapshot(cache, diag);
	}
	if (e == OK)
		*ret = cache;
	else
		state_cache_close(cache);
	return e;
}
