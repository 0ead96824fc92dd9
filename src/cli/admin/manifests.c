/* Targets and circuits of files. What is wrong is found here, all of it and with its
 * row, before a controller is asked for anything. */
#include "cli/admin/manifests.h"

#include <stdio.h>

#include "base/ascii.h"
#include "decision/pipeline/pipeline.h"
#include "rego/tool.h"
#include "storage/state/state.h"

#define SAID(FIELD) \
	FIELD(targets, MAP, OPTIONAL, "their keys, to specs") \
	FIELD(circuits, MAP, OPTIONAL, "the same")
WIRE_STRUCT(said, SAID)

#define LABELLED(FIELD) FIELD(labels, ANY, OPTIONAL, "of a target or a circuit")
WIRE_STRUCT(labelled, LABELLED)

struct taking { /* of one file */
	struct objects *objects;
	const char *file;
	struct str text;
};

void
objects_fini(struct objects *objects)
{
	map_fini(&objects->files);
	buf_fini(&objects->errors);
}

void
objects_fail(struct objects *objects, const struct diag *diag)
{
	char text[DIAG_FILE_MAX + DIAG_TEXT_MAX + 32];

	if (objects->n_errors++ >= OBJECTS_ERRORS_MAX)
		return;
	diag_format(diag, text, sizeof(text));
	buf_printf(&objects->errors, "%s\n", text);
}

/* An error of what stands below these names. */
static void PRINTF_LIKE(4, 5)
fail_at(struct taking *taking, const struct str path[], size_t n,
    const char *fmt, ...)
{
	struct objects *objects = taking->objects;
	struct diag diag = { 0 };
	struct buf why = { 0 };
	unsigned row = 0;
	va_list ap;

	va_start(ap, fmt);
	buf_vprintf(&why, fmt, ap);
	va_end(ap);
	if (objects->n_errors < OBJECTS_ERRORS_MAX)
		row = yaml_row(taking->text, path, n);
	IGNORE_RESULT(err_at(&diag, ERR_INVAL, taking->file, row, row != 0, "%s",
	    buf_cstr(&why)));
	objects_fail(objects, &diag);
	buf_fini(&why);
}

/* -- one object ---------------------------------------------------------------- */

static bool
is_of_word(char c)
{
	return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || c == '_' ||
	    ascii_is_digit(c);
}

/* Where the name stands as a word of its own; below 0 = nowhere. */
static ptrdiff_t
find_word(struct str text, struct str name)
{
	ptrdiff_t at = str_find(text, name, 0);

	while (at >= 0) {
		size_t end = (size_t)at + name.len;

		if ((at == 0 || !is_of_word(text.p[at - 1])) &&
		    (end == text.len || !is_of_word(text.p[end])))
			break;
		at = str_find(text, name, end);
	}
	return at;
}

/* The field of which an error speaks: its name comes first there. { NULL, 0 } where it
 * is about none that is there. */
static struct str
blamed(struct value spec, struct str error)
{
	struct str found = { 0 };
	ptrdiff_t first = 0;

	for (uint32_t i = 0; spec.tag == VALUE_OBJECT && i < spec.len; i++) {
		struct str name = value_str(spec.pairs[i].key);
		ptrdiff_t at = name.len == 0 ? -1 : find_word(error, name);

		if (at >= 0 && (found.p == NULL || at < first)) {
			found = name;
			first = at;
		}
	}
	return found;
}

static struct value
without(struct arena *arena, struct value spec, struct str name)
{
	struct value_pair *pairs = arena_array(arena, spec.len, sizeof(*pairs));
	size_t n = 0;

	for (uint32_t i = 0; i < spec.len; i++)
		if (!str_eq(value_str(spec.pairs[i].key), name))
			pairs[n++] = spec.pairs[i];
	return value_object_sorted(pairs, n);
}

static enum err
check_spec(enum row_object kind, struct value spec, struct diag *diag)
{
	enum err e = kind == ROW_CIRCUIT ? state_check_circuit(spec, diag) :
					   state_check_target(spec, diag);

	return e == OK ? pipeline_check_spec(kind, spec, diag) : e;
}

/* The checks end with the first error. What it is about is taken out then, and the
 * rest checked again, up to an error that may come of that. */
static void
check_fields(struct taking *taking, const struct object_said *said,
    struct str path[OBJECTS_PATH_MAX])
{
	struct value spec = said->spec;
	bool told = false;

	while (taking->objects->n_errors <= OBJECTS_ERRORS_MAX) {
		struct diag diag = { 0 };
		struct str name;
		size_t n = 2;

		if (check_spec(said->kind, spec, &diag) == OK)
			return;
		name = blamed(spec, str_from_c(diag.text));
		if (name.p == NULL && told)
			return;
		if (name.p != NULL)
			path[n++] = name;
		fail_at(taking, path, n, STR_FMT ": %s", STR_ARG(said->key),
		    diag.text);
		if (name.p == NULL)
			return;
		told = true;
		spec = without(taking->objects->arena, spec, name);
	}
}

struct str
objects_owner(struct value spec)
{
	struct labelled said;

	labelled_read(spec, &said);
	return wire_str_or(said.labels, OBJECTS_OWNER, STR(""));
}

/* The spec with the label that says who made it; one that cannot have it is left to
 * the checks. */
static struct value
with_owner(const struct objects *objects, struct value spec)
{
	struct arena *arena = objects->arena;
	struct labelled said;

	labelled_read(spec, &said);
	if (!value_defined(said.labels))
		said.labels = value_object_from(NULL, 0);
	if (objects->owner == NULL || spec.tag != VALUE_OBJECT ||
	    said.labels.tag != VALUE_OBJECT)
		return spec;
	return value_object_with(arena, spec, value_string_c("labels"),
	    value_object_with(arena, said.labels, value_string_c(OBJECTS_OWNER),
		value_string_c(objects->owner)));
}

static void
take_object(struct taking *taking, enum row_object kind, struct str section,
    const struct value_pair *pair)
{
	struct objects *objects = taking->objects;
	struct object_said said = { kind, value_str(pair->key),
		with_owner(objects, pair->val), taking->file };
	struct str path[OBJECTS_PATH_MAX] = { section, said.key };
	const char *other = map_get(&objects->files, said.key);
	struct diag diag = { 0 };
	struct state_key key;

	if (state_object_key(said.key, kind, &key, &diag) != OK) {
		fail_at(taking, path, 2, "%s", diag.text);
		return;
	}
	if (other != NULL)
		fail_at(taking, path, 2, STR_FMT " stands in %s, too",
		    STR_ARG(said.key), other);
	else
		map_put(&objects->files, said.key, (char *)taking->file);
	check_fields(taking, &said, path);
	avec_push(objects->arena, &objects->list, said);
}

void
objects_take(struct objects *objects, const char *file, struct str text)
{
	static const struct wire_spec fields[] = { SAID(WIRE_SPEC) };
	struct taking taking = { objects, file, text };
	struct value all = VALUE_UNDEF;
	struct diag diag = { 0 };
	struct said said;
	enum err e = yaml_to_value(objects->arena, text, file, &all, &diag);

	if (e != OK) {
		objects_fail(objects, &diag);
		return;
	}
	if (all.tag == VALUE_NULL)
		return;
	e = wire_check(all, fields, ARRAY_LEN(fields), "the file", &diag);
	if (e != OK) {
		struct str name = blamed(all, str_from_c(diag.text));

		fail_at(&taking, &name, name.p != NULL, "%s; targets: and "
		    "circuits: stand here, with keys and specs below them",
		    diag.text);
		return;
	}
	said_read(all, &said);
	for (uint32_t i = 0;
	     value_defined(said.targets) && i < said.targets.len; i++)
		take_object(&taking, ROW_TARGET, STR("targets"),
		    &said.targets.pairs[i]);
	for (uint32_t i = 0;
	     value_defined(said.circuits) && i < said.circuits.len; i++)
		take_object(&taking, ROW_CIRCUIT, STR("circuits"),
		    &said.circuits.pairs[i]);
}
