/* What files say beside what a cluster has: which objects change, and in which
 * fields. */
#include "cli/admin/manifests.h"

#include "cli/client/client.h"

/* -- field by field -------------------------------------------------------------- */

/* Of maps in maps; what is deeper is compared as a whole. */
enum { CHANGE_DEPTH_MAX = 4 };

struct differ { /* of two specs */
	struct arena *arena;
	struct object_change *change;
};

static void differ(struct differ *d, const char *path, unsigned depth,
    struct value was, struct value is);

/* One name of a map; what has no other side is undefined. */
static void
differ_at(struct differ *d, const char *path, unsigned depth, struct value name,
    struct value was, struct value is)
{
	const char *below = arena_printf(d->arena, "%s%s" STR_FMT, path,
	    *path == '\0' ? "" : ".", STR_ARG(value_str(name)));

	differ(d, below, depth + 1, value_get(was, name), value_get(is, name));
}

static void
differ(struct differ *d, const char *path, unsigned depth, struct value was,
    struct value is)
{
	bool maps = (was.tag == VALUE_OBJECT || !value_defined(was)) &&
	    (is.tag == VALUE_OBJECT || !value_defined(is));

	if (value_defined(was) == value_defined(is) && value_eq(was, is))
		return;
	if (!maps || depth == CHANGE_DEPTH_MAX ||
	    (depth > 0 && was.len + is.len == 0)) {
		avec_push(d->arena, &d->change->fields,
		    ((struct change_field){ path, was, is }));
		return;
	}
	for (uint32_t i = 0; value_defined(was) && i < was.len; i++)
		differ_at(d, path, depth, was.pairs[i].key, was, is);
	for (uint32_t i = 0; value_defined(is) && i < is.len; i++)
		if (!value_defined(value_get(was, is.pairs[i].key)))
			differ_at(d, path, depth, is.pairs[i].key, was, is);
}

void
change_find_fields(struct object_change *change, struct arena *arena)
{
	struct differ d = { arena, change };

	differ(&d, "", 0, change->was, change->is);
}

void
change_write_field(const struct object_change *change, size_t i,
    struct buf *out)
{
	const struct change_field *field = &change->fields.items[i];

	show_text(value_string_c(field->path), out);
	buf_add_c(out, ": ");
	if (value_defined(change->was)) {
		show_text(field->was, out);
		buf_add_c(out, " -> ");
	}
	show_text(field->is, out);
}

struct value
change_fields_value(const struct object_change *change, struct arena *arena)
{
	struct value *fields = arena_array(arena, change->fields.n,
	    sizeof(*fields));

	for (size_t i = 0; i < change->fields.n; i++) {
		const struct change_field *field = &change->fields.items[i];

		fields[i] = wire_object(arena,
		    (struct wire_field[]){
			{ "field", value_string_c(field->path) },
			{ "was", field->was }, { "is", field->is },
			{ NULL, VALUE_UNDEF } });
	}
	return value_array(fields, change->fields.n);
}

/* -- object by object ------------------------------------------------------------ */

struct finding {
	const struct objects *objects;
	struct map rows[2]; /* by enum row_object: those that are there */
	struct changes *changes;
};

static void
add(struct finding *finding, const struct object_change *found)
{
	struct arena *arena = finding->objects->arena;
	struct object_change change = *found;

	if (value_defined(change.is))
		change_find_fields(&change, arena);
	if (value_defined(change.is) && value_defined(change.was) &&
	    change.fields.n == 0)
		finding->changes->n_same++;
	else
		avec_push(arena, &finding->changes->list, change);
}

static void
add_said(struct finding *finding, enum row_object kind)
{
	const struct objects *objects = finding->objects;

	for (size_t i = 0; i < objects->list.n; i++) {
		const struct object_said *said = &objects->list.items[i];
		const struct object_change *row;
		struct object_change change = { kind, said->key };

		if (said->kind != kind)
			continue;
		change.is = said->spec;
		row = map_get(&finding->rows[kind], said->key);
		if (row != NULL) {
			change.was = row->was;
			change.revision = row->revision;
		}
		add(finding, &change);
	}
}

static void
add_gone(struct finding *finding, enum row_object kind)
{
	const struct objects *objects = finding->objects;
	struct map_entry *entry;

	for (size_t i = 0;
	     (entry = map_next(&finding->rows[kind], &i)) != NULL;) {
		const struct object_change *row = entry->data;

		if (!map_has(&objects->files, row->key) &&
		    str_eq_c(objects_owner(row->was), objects->owner))
			add(finding, row);
	}
}

static void
take_rows(struct finding *finding, enum row_object kind, struct value rows)
{
	struct arena *arena = finding->objects->arena;

	for (uint32_t i = 0; i < rows.len; i++) {
		struct object_change *row = arena_zalloc(arena, sizeof(*row));
		struct row_circuit circuit;
		struct row_target target;

		row_target_read(rows.items[i], &target);
		row_circuit_read(rows.items[i], &circuit);
		row->kind = kind;
		row->key = target.key;
		row->revision = target.revision;
		row->was = kind == ROW_CIRCUIT ? circuit.spec.raw :
						 target.spec.raw;
		map_put(&finding->rows[kind], row->key, row);
	}
}

/* Targets name circuits: these come first, and go last. */
void
changes_find(const struct objects *objects, struct value targets,
    struct value circuits, bool prune, struct changes *ret)
{
	struct finding finding = { .objects = objects, .changes = ret };

	take_rows(&finding, ROW_TARGET, targets);
	take_rows(&finding, ROW_CIRCUIT, circuits);
	add_said(&finding, ROW_CIRCUIT);
	add_said(&finding, ROW_TARGET);
	if (prune) {
		add_gone(&finding, ROW_TARGET);
		add_gone(&finding, ROW_CIRCUIT);
	}
	map_fini(&finding.rows[ROW_TARGET]);
	map_fini(&finding.rows[ROW_CIRCUIT]);
}
