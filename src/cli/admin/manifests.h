/* Targets and circuits as files say them, and what of a cluster they would change.
 *
 *	targets:
 *	  eu/shop/deployment/web: {min: 2, max: 10}
 *	circuits:
 *	  eu/shop/circuit/payments: {service: payments}
 *
 * Who made an object stands in its spec, as a label: so a backup has it, every member
 * knows it, of older versions too, and whoever puts the object by hand, without that
 * label, takes it out of the hands of `apply`. */
#pragma once

#include "api/row/row.h"

#define OBJECTS_OWNER "applied-by" /* the label; its value is a name */

enum {
	OBJECTS_ERRORS_MAX = 100, /* that are told */
	OBJECTS_PATH_MAX = 3, /* names: targets, KEY, a field */
};

struct object_said {
	enum row_object kind;
	struct str key;
	struct value spec;
	const char *file;
};

struct objects {
	struct arena *arena; /* all that it has */
	const char *owner; /* NULL = nobody owns them */
	VEC(struct object_said) list;
	struct map files; /* by key: where it was said first */
	struct buf errors; /* a line each */
	size_t n_errors;
};

void objects_fini(struct objects *objects);
/* Adds those of a file's text, which the arena has, or what is wrong with them. */
void objects_take(struct objects *objects, const char *file, struct str text);
/* One more error. */
void objects_fail(struct objects *objects, const struct diag *diag);
/* Who a spec's label says made it; "" = nobody. */
struct str objects_owner(struct value spec);

/* -- changes.c: beside what is there -------------------------------------------- */

struct change_field {
	const char *path; /* "settings.up_window_s" */
	struct value was, is; /* undefined = not there */
};

struct object_change {
	enum row_object kind;
	struct str key;
	struct value was, is; /* specs: undefined = there is none */
	uint64_t revision; /* of the row; 0 = there is none */
	VEC(struct change_field) fields;
};

/* Finds the fields in which `is` differs from `was`. */
void change_find_fields(struct object_change *change, struct arena *arena);
/* "max: 6 -> 9" */
void change_write_field(const struct object_change *change, size_t i,
    struct buf *out);
/* All of them, for programs: [{field, was, is}]. */
struct value change_fields_value(const struct object_change *change,
    struct arena *arena);

struct changes { /* in the order in which they can be made */
	VEC(struct object_change) list;
	size_t n_same; /* objects that are as the files say */
};

/* `targets` and `circuits` are the rows that are there. With `prune` those of the
 * objects' owner that no file says are removed. */
void changes_find(const struct objects *objects, struct value targets,
    struct value circuits, bool prune, struct changes *ret);
