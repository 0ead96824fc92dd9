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

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/file.h>
#include <unistd.h>

#include "base/name_validation.h"
#include "regent/version.h"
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

struct copy {
	char *path; /* NULL = nowhere */
	int lock; /* keeps other agents out of the directory; -1 = none */
	char cluster[COPY_CLUSTER_MAX + 1]; /* "" while empty */
	char heir[COPY_CLUSTER_MAX + 1]; /* has its state now; "" = none */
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
ends_forget(struct copy *copy)
{
	for (size_t k = 0; k < ENDED_KINDS; k++)
		map_fini(&copy->ends[k]);
}

static void
copy_clear(struct copy *copy)
{
	struct map_entry *e;
	size_t i = 0;

	ends_forget(copy);
	while ((e = map_next(&copy->rows, &i)) != NULL)
		if (((const struct row *)e->data)->of == 0)
			row_free(e->data);
	map_fini(&copy->rows);
	/* Who asked for an instance will ask again. */
	for (i = 0; i < copy->instances.n; i++)
		IGNORE_RESULT(map_put(&copy->rows, str_from_c(
		    copy->instances.items[i]->id),
		    copy->instances.items[i]));
	copy->gone = copy->instances.n != 0;
}

void
copy_close(struct copy *copy)
{
	struct map_entry *told;
	size_t i = 0;

	if (copy == NULL)
		return;
	copy_clear(copy);
	while ((told = map_next(&copy->told, &i)) != NULL)
		mem_free(told->data);
	map_fini(&copy->told);
	for (i = 0; i < copy->instances.n; i++)
		row_free(copy->instances.items[i]);
	vec_fini(&copy->instances);
	map_fini(&copy->rows);
	if (copy->lock >= 0)
		IGNORE_RESULT(close(copy->lock));
	mem_free(copy->zone);
	mem_free(copy->path);
	mem_free(copy);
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
seen_from(const struct copy *copy, struct str kind, struct value row,
    struct arena *arena)
{
	struct row_circuit circuit;

	if (copy->zone == NULL || !str_eq_c(kind, "circuit"))
		return row;
	row_circuit_read(row, &circuit);
	return circuit.spec.scope != ROW_ZONE ? row : with_state(row,
	    value_get(circuit.zones, value_string_c(copy->zone)), arena);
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
instance_renew(struct copy *copy, struct row *row)
{
	const struct row *all = map_get(&copy->rows,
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
tell_several(struct copy *copy, const struct row *row, const struct row *other,
    struct str name)
{
	struct buf told = { 0 };
	char *own;

	if (other == &several || str_find(name, STR("/"), 0) >= 0)
		return;
	buf_printf(&told, "%.*s " STR_FMT, (int)strcspn(row->id, " "), row->id,
	    STR_ARG(name));
	if (copy->told.n < TOLD_MAX && !map_has(&copy->told, buf_str(&told))) {
		own = buf_take(&told);
		IGNORE_RESULT(map_put(&copy->told, str_from_c(own), own));
		log_info("%s has the name of %s: applications that say only "
		    STR_FMT " reach neither, and must say more of the key",
		    row->id, other->id, STR_ARG(name));
	}
	buf_fini(&told);
}

static void
ends_add(struct copy *copy, const struct row *row)
{
	struct str rest = str_from_c(row->id);
	size_t k = ended_kind(str_from(rest.p,
	    (size_t)str_find(rest, STR(" "), 0)));
	ptrdiff_t slash;

	if (k == ENDED_KINDS || copy->gone)
		return;
	while ((slash = str_find(rest, STR("/"), 0)) >= 0) {
		struct map *ends = &copy->ends[k];
		const struct row *other;

		rest = str_from(rest.p + slash + 1,
		    rest.len - (size_t)slash - 1);
		other = map_get(ends, rest);
		if (other != NULL)
			tell_several(copy, row, other, rest);
		IGNORE_RESULT(map_put(ends, rest, (void *)(uintptr_t)(other != NULL ?
		    &several : row)));
	}
}

/* After rows went: which one of several is left, only all of them tell. */
static void
ends_renew(struct copy *copy)
{
	struct map_entry *e;
	size_t i = 0;

	copy->gone = false;
	while ((e = map_next(&copy->rows, &i)) != NULL)
		if (((const struct row *)e->data)->of == 0)
			ends_add(copy, e->data);
}

static void
copy_delete(struct copy *copy, struct str id)
{
	struct row *row = map_delete(&copy->rows, id);

	if (row == NULL)
		return;
	ends_forget(copy); /* their keys are in the rows */
	copy->gone = true;
	row_free(row);
}

/* A row that is there gets another value, and keeps its id, which maps borrow. */
static void
copy_put(struct copy *copy, struct str kind, struct str key, struct value value)
{
	struct arena *arena;
	struct buf id = { 0 };
	struct row *row;

	buf_printf(&id, STR_FMT " " STR_FMT, STR_ARG(kind), STR_ARG(key));
	if (value.tag == VALUE_NULL) {
		copy_delete(copy, buf_str(&id));
		buf_fini(&id);
		return;
	}
	row = map_get(&copy->rows, buf_str(&id));
	if (row == NULL) {
		row = mem_zalloc(sizeof(*row));
		row->id = buf_take(&id);
		IGNORE_RESULT(map_put(&copy->rows, str_from_c(row->id), row));
		ends_add(copy, row);
	}
	buf_fini(&id);
	arena = arena_new();
	arena_free(row->arena);
	row->arena = arena;
	row->value = value_copy(arena, value);
	row_show(row, seen_from(copy, kind, row->value, arena));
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
is_new(const struct copy *copy, struct value item)
{
	struct wire_change change;
	struct buf id = { 0 };
	bool is;

	wire_change_read(item, &change);
	buf_printf(&id, STR_FMT " " STR_FMT, STR_ARG(change.kind),
	    STR_ARG(change.key));
	is = change.value.tag != VALUE_NULL &&
	    !map_has(&copy->rows, buf_str(&id));
	buf_fini(&id);
	return is;
}

/* Would there be more rows than may be? Most changes are of rows that are there. */
static bool
are_too_many(const struct copy *copy, struct value changes, bool whole)
{
	size_t n = whole ? changes.len : copy->rows.n;

	for (uint32_t i = 0; !whole && i < changes.len &&
	    changes.len + copy->rows.n > COPY_ROWS_MAX; i++)
		n += is_new(copy, changes.items[i]);
	return n > COPY_ROWS_MAX;
}

/* Everything is checked before anything is put. */
static bool
changes_make_sense(const struct copy *copy, struct value changes, bool whole,
    struct diag *diag)
{
	uint32_t i;

	if (changes.tag != VALUE_ARRAY || are_too_many(copy, changes, whole)) {
		err_set(diag, ERR_LIMIT, "not a list of changes, or more than "
		    "%d rows", COPY_ROWS_MAX);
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
instances_renew(struct copy *copy)
{
	for (size_t i = 0; i < copy->instances.n; i++) {
		struct row *row = copy->instances.items[i];

		if (instance_renew(copy, row))
			continue;
		copy->instances.items[i--] = vec_pop(&copy->instances);
		copy_delete(copy, str_from_c(row->id));
	}
}

static void
copy_apply(struct copy *copy, struct value changes)
{
	uint32_t i;

	for (i = 0; i < changes.len; i++) {
		struct wire_change change;

		wire_change_read(changes.items[i], &change);
		copy_put(copy, change.kind, change.key, change.value);
	}
	instances_renew(copy);
	if (copy->gone)
		ends_renew(copy);
	copy->dirty = true;
}

enum copy_taken
copy_publish(struct copy *copy, uint64_t timeline, uint64_t previous,
    uint64_t revision, struct value changes, struct diag *diag)
{
	if (timeline < copy->timeline ||
	    (timeline == copy->timeline && revision <= copy->revision))
		return COPY_OLD;
	/* Several changes may come as one, of which we had some: each is the whole
	 * row, in their order. */
	if (copy->cluster[0] == '\0' || timeline != copy->timeline ||
	    previous > copy->revision)
		return COPY_GAP;
	if (!changes_make_sense(copy, changes, false, diag))
		return COPY_REFUSED;
	copy_apply(copy, changes);
	copy->revision = revision;
	return COPY_TAKEN;
}

enum copy_taken
copy_catch_up(struct copy *copy, struct str cluster, uint64_t timeline,
    uint64_t revision, bool whole, struct value changes, struct diag *diag)
{
	if (cluster.len == 0 || cluster.len > COPY_CLUSTER_MAX ||
	    copy_is_foreign(copy, cluster)) {
		err_set(diag, ERR_INVAL, "it is of another cluster");
		return COPY_REFUSED;
	}
	if (timeline < copy->timeline ||
	    (timeline == copy->timeline && revision < copy->revision))
		return COPY_OLD;
	if ((timeline != copy->timeline || copy->cluster[0] == '\0') &&
	    !whole) {
		err_set(diag, ERR_INVAL,
		    "a difference to a timeline that is not here");
		return COPY_REFUSED;
	}
	if (!changes_make_sense(copy, changes, whole, diag))
		return COPY_REFUSED;
	if (whole)
		copy_clear(copy);
	copy_apply(copy, changes);
	memcpy(copy->cluster, cluster.p, cluster.len);
	copy->cluster[cluster.len] = '\0';
	copy->timeline = timeline;
	copy->revision = revision;
	return COPY_TAKEN;
}

bool
copy_is_foreign(const struct copy *copy, struct str cluster)
{
	return copy->cluster[0] != '\0' && !str_eq_c(cluster, copy->cluster) &&
	    (copy->heir[0] == '\0' || !str_eq_c(cluster, copy->heir));
}

void
copy_take_heir(struct copy *copy, struct str cluster, struct value was)
{
	bool heir = false;

	for (uint32_t i = 0; was.tag == VALUE_ARRAY && i < was.len; i++)
		heir |= was.items[i].tag == VALUE_STRING &&
		    str_eq_c(value_str(was.items[i]), copy->cluster);
	if (!heir || cluster.len > COPY_CLUSTER_MAX)
		return;
	memcpy(copy->heir, cluster.p, cluster.len);
	copy->heir[cluster.len] = '\0';
}

void
copy_set_zone(struct copy *copy, const char *zone)
{
	struct map_entry *e;
	size_t i = 0;

	mem_free(copy->zone);
	copy->zone = zone == NULL ? NULL : mem_memdup0(zone, strlen(zone));
	while ((e = map_next(&copy->rows, &i)) != NULL) {
		struct row *row = e->data;

		if (row->of != 0)
			continue;
		row_show(row, seen_from(copy, str_from(e->key.p,
		    (size_t)str_find(e->key, STR(" "), 0)), row->value,
		    row->arena));
	}
}

/* -- reading -------------------------------------------------------------- */

uint64_t
copy_timeline(const struct copy *copy)
{
	return copy->timeline;
}

uint64_t
copy_revision(const struct copy *copy)
{
	return copy->revision;
}

static const struct row *
row_get(const struct copy *copy, const char *kind, struct str key)
{
	struct buf id = { 0 };
	const struct row *row;

	buf_add_c(&id, kind);
	buf_add_byte(&id, ' ');
	buf_add_str(&id, key);
	row = map_get(&copy->rows, buf_str(&id));
	buf_fini(&id);
	return row;
}

struct value
copy_get(const struct copy *copy, const char *kind, struct str key)
{
	const struct row *row = row_get(copy, kind, key);

	return row == NULL ? VALUE_UNDEF : row->seen;
}

static const struct row_circuit *
circuit_of(const struct copy *copy, const struct row *row)
{
	return row == NULL ? &copy->no_circuit : row->circuit;
}

static const struct row_target *
target_of(const struct copy *copy, const struct row *row)
{
	return row == NULL ? &copy->no_target : row->target;
}

const struct row_circuit *
copy_circuit(const struct copy *copy, struct str key)
{
	return circuit_of(copy, row_get(copy, "circuit", key));
}

const struct row_target *
copy_target(const struct copy *copy, struct str key)
{
	return target_of(copy, row_get(copy, "target", key));
}

/* The next row of this kind, or NULL. */
static const struct row *
row_next(const struct copy *copy, const char *kind, size_t *i,
    struct str *ret_key)
{
	size_t len = strlen(kind);
	struct map_entry *e;

	while ((e = map_next(&copy->rows, i)) != NULL) {
		if (e->key.len <= len || e->key.p[len] != ' ' ||
		    memcmp(e->key.p, kind, len) != 0)
			continue;
		*ret_key = str_from(e->key.p + len + 1, e->key.len - len - 1);
		return e->data;
	}
	return NULL;
}

bool
copy_next(const struct copy *copy, const char *kind, size_t *i,
    struct str *ret_key, struct value *ret_row)
{
	const struct row *row = row_next(copy, kind, i, ret_key);

	*ret_row = row == NULL ? VALUE_UNDEF : row->seen;
	return row != NULL;
}

bool
copy_next_circuit(const struct copy *copy, size_t *i, struct str *ret_key,
    const struct row_circuit **ret_row)
{
	const struct row *row = row_next(copy, "circuit", i, ret_key);

	*ret_row = circuit_of(copy, row);
	return row != NULL;
}

bool
copy_next_target(const struct copy *copy, size_t *i, struct str *ret_key,
    const struct row_target **ret_row)
{
	const struct row *row = row_next(copy, "target", i, ret_key);

	*ret_row = target_of(copy, row);
	return row != NULL;
}

/* The row with this key, or the only one whose key ends so. */
static const struct row *
row_find(const struct copy *copy, const char *kind, struct str name,
    struct str *ret_key)
{
	const struct row *row = row_get(copy, kind, name);

	*ret_key = name;
	if (row != NULL)
		return row;
	row = map_get(&copy->ends[ended_kind(str_from_c(kind))], name);
	if (row == NULL || row == &several)
		return NULL;
	*ret_key = str_from_c(row->id + strlen(kind) + 1);
	return row;
}

/* "NAME@INSTANCE", which may be new; or else the circuit NAME, which has no such
 * circuits, or too many. */
static const struct row *
instance_find(struct copy *copy, struct str name, ptrdiff_t at,
    struct str *ret_key)
{
	struct str instance = str_from(name.p + at + 1,
	    name.len - (size_t)at - 1), key;
	const struct row *all = row_find(copy, "circuit", str_from(name.p,
	    (size_t)at), &key);
	struct buf id = { 0 };
	struct row *row;

	*ret_key = key;
	if (all == NULL || !name_is(NAME_INSTANCE, instance))
		return all;
	buf_printf(&id, "circuit " STR_FMT "@" STR_FMT, STR_ARG(key),
	    STR_ARG(instance));
	row = map_get(&copy->rows, buf_str(&id));
	if (row == NULL && copy->instances.n < COPY_INSTANCES_MAX) {
		row = mem_zalloc(sizeof(*row));
		row->of = strlen("circuit ") + key.len;
		row->id = buf_take(&id);
		if (instance_renew(copy, row)) {
			IGNORE_RESULT(map_put(&copy->rows, str_from_c(row->id),
			    row));
			vec_push(&copy->instances, row);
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
copy_instances_poll(struct copy *copy, bool (*used)(void *arg, struct str key),
    void *arg)
{
	for (size_t i = 0; i < copy->instances.n; i++) {
		struct row *row = copy->instances.items[i];

		row->idle = used(arg, str_from_c(row->id +
		    strlen("circuit "))) ? 0 : row->idle + 1;
		if (row->idle <= COPY_INSTANCE_IDLE)
			continue;
		copy->instances.items[i--] = vec_pop(&copy->instances);
		IGNORE_RESULT(map_delete(&copy->rows, str_from_c(row->id)));
		row_free(row);
	}
}

const struct row_circuit *
copy_find_circuit(struct copy *copy, struct str name, struct str *ret_key)
{
	ptrdiff_t at = str_find(name, STR("@"), 0);

	return circuit_of(copy, at < 0 ? row_find(copy, "circuit", name,
	    ret_key) : instance_find(copy, name, at, ret_key));
}

const struct row_target *
copy_find_target(struct copy *copy, struct str name, struct str *ret_key)
{
	return target_of(copy, row_find(copy, "target", name, ret_key));
}

/* -- the disk ------------------------------------------------------------- */

static struct value_pair
pair(const char *name, struct value value)
{
	return (struct value_pair){ value_string_c(name), value };
}

static struct value
copy_document(const struct copy *copy, struct arena *arena)
{
	struct value *rows = arena_array(arena, copy->rows.n, sizeof(*rows));
	struct value_pair *pairs = arena_array(arena, 4, sizeof(*pairs));
	struct map_entry *e;
	size_t i = 0, n = 0;

	while ((e = map_next(&copy->rows, &i)) != NULL) {
		struct value_pair *row;
		size_t space = (size_t)str_find(e->key, STR(" "), 0);

		if (((const struct row *)e->data)->of != 0)
			continue;
		row = arena_array(arena, 3, sizeof(*row));
		row[0] = pair("kind",
		    value_string(str_from(e->key.p, space)));
		row[1] = pair("key", value_string(str_from(
		    e->key.p + space + 1, e->key.len - space - 1)));
		row[2] = pair("value", ((const struct row *)e->data)->value);
		rows[n++] = value_object_from(row, 3);
	}
	pairs[0] = pair("cluster", value_string_c(copy->cluster));
	pairs[1] = pair("generation",
	    value_number_from_u64(arena, copy->timeline));
	pairs[2] = pair("revision",
	    value_number_from_u64(arena, copy->revision));
	pairs[3] = pair("rows", value_array(rows, n));
	return value_object_from(pairs, 4);
}

enum { COPY_HEAD_MAX = 128 };

static size_t
copy_head(struct str body, char head[COPY_HEAD_MAX])
{
	char hex[SHA256_HEX_SIZE];

	sha256_hex(body.p, body.len, hex);
	return (size_t)snprintf(head, COPY_HEAD_MAX,
	    "regent-agent state %d\n%s\n", REGENT_FORMAT_AGENT_STATE, hex);
}

enum err
copy_save(struct copy *copy, struct diag *diag)
{
	struct buf body = { 0 }, file = { 0 };
	char head[COPY_HEAD_MAX];
	struct arena *arena;
	enum err e;

	if (!copy->dirty || copy->path == NULL)
		return OK;
	arena = arena_new();
	value_to_msgpack(copy_document(copy, arena), &body);
	buf_add(&file, head, copy_head(buf_str(&body), head));
	buf_add_str(&file, buf_str(&body));
	e = file_write_atomic(copy->path, file.data, file.len, diag);
	if (e == OK)
		copy->dirty = false;
	buf_fini(&body);
	buf_fini(&file);
	arena_free(arena);
	return e;
}

#define DOCUMENT(FIELD) \
	FIELD(cluster, STR, REQUIRED, "its id, hexadecimal") \
	FIELD##_AS(timeline, "generation", U64, REQUIRED, "of the state") \
	FIELD(revision, U64, REQUIRED, "that is here") \
	FIELD(rows, LIST, REQUIRED, "as changes are")
WIRE_STRUCT(document, DOCUMENT)

/* The file's document into an empty copy; false when it is damaged, or not of
 * this version. */
static bool
copy_read(struct copy *copy, struct arena *arena, struct str file)
{
	char head[COPY_HEAD_MAX];
	size_t len = copy_head(str_from("", 0), head);
	static const struct wire_spec fields[] = { DOCUMENT(WIRE_SPEC) };
	struct document document;
	struct value value;
	struct str body;

	if (file.len < len)
		return false;
	body = str_from(file.p + len, file.len - len);
	IGNORE_RESULT(copy_head(body, head));
	if (memcmp(file.p, head, len) != 0 ||
	    value_from_msgpack(arena, body, NULL, &value, NULL) != OK ||
	    wire_check(value, fields, ARRAY_LEN(fields), "state", NULL) != OK)
		return false;
	document_read(value, &document);
	if (document.cluster.len == 0 ||
	    document.cluster.len > COPY_CLUSTER_MAX ||
	    !changes_make_sense(copy, document.rows, true, NULL))
		return false;
	copy->timeline = document.timeline;
	copy->revision = document.revision;
	memcpy(copy->cluster, document.cluster.p, document.cluster.len);
	copy_apply(copy, document.rows);
	copy->dirty = false;
	return true;
}

static enum err
copy_load(struct copy *copy, struct diag *diag)
{
	struct arena *arena = arena_new();
	struct buf file = { 0 };
	enum err e = file_read(copy->path, COPY_BYTES_MAX, &file, diag);

	if (e == ERR_LIMIT ||
	    (e == OK && !copy_read(copy, arena, buf_str(&file)))) {
		copy->timeline = copy->revision = 0;
		err_at(diag, ERR_CORRUPT, copy->path, 0, 0, "not the state of "
		    "an agent of this version: starting without it");
		e = OK;
	}
	if (e == ERR_NOTFOUND) {
		*diag = (struct diag){ 0 };
		e = OK;
	}
	buf_fini(&file);
	arena_free(arena);
	return e;
}

/* Two agents would each remove what the other needs. The end of the process
 * frees it. */
static enum err
copy_lock(struct copy *copy, const char *dir, struct diag *diag)
{
	struct buf path = { 0 };
	enum err e = OK;

	buf_printf(&path, "%s/lock", dir);
	copy->lock = open(buf_cstr(&path),
	    O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600);
	if (copy->lock < 0)
		e = err_errno(diag, buf_cstr(&path));
	else if (flock(copy->lock, LOCK_EX | LOCK_NB) != 0)
		e = errno != EWOULDBLOCK ? err_errno(diag, buf_cstr(&path)) :
		    err_set(diag, ERR_BUSY, "%s: another agent has it: give "
		    "each its own --data-dir", dir);
	buf_fini(&path);
	return e;
}

enum err
copy_open(const char *dir, const char *region, struct copy **ret,
    struct diag *diag)
{
	struct copy *copy = mem_zalloc(sizeof(*copy));
	struct buf path = { 0 };
	enum err e = OK;

	copy->lock = -1;
	row_circuit_read(VALUE_UNDEF, &copy->no_circuit);
	row_target_read(VALUE_UNDEF, &copy->no_target);
	if (dir[0] != '\0') {
		buf_printf(&path, "%s/state-%s", dir, region);
		copy->path = buf_take(&path);
		e = file_make_dirs(dir, diag);
		if (e == OK)
			e = copy_lock(copy, dir, diag);
		if (e == OK)
			e = copy_load(copy, diag);
	}
	if (e == OK)
		*ret = copy;
	else
		copy_close(copy);
	return e;
}
