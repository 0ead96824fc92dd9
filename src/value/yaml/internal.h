/* The one reader of YAML (read.c), for those who make something of what it reads:
 * values (yaml.c), and nodes that know their lines (node.c). */
#pragma once

#include <yaml.h>

#include "value/stack.h"

#define YAML_CORE "tag:yaml.org,2002:"

struct yaml_node;
struct yaml_reader;

/* What becomes of a scalar or a collection. */
union yaml_made {
	struct value value;
	struct yaml_node *node;
};

/* Both begin with the current event. The members of a collection are read by
 * yaml_next() and yaml_read(), up to its end. */
struct yaml_maker {
	enum err (*scalar)(struct yaml_reader *r, union yaml_made *ret);
	enum err (*collection)(struct yaml_reader *r, bool mapping,
	    union yaml_made *ret);
};

struct yaml_reader {
	/* Whoever reads says these. */
	const struct yaml_maker *maker;
	struct arena *arena;
	struct arena *nodes; /* for the maker of those */
	struct diag *diag;
	const char *file; /* NULL where nobody asks for places */
	bool go; /* as Go's library reads, and in its words */
	bool whole; /* what follows the first document must be YAML, too */
	/* The reader's own. */
	yaml_parser_t parser;
	yaml_event_t event; /* the current one */
	bool has_event;
	struct map anchors; /* name -> what it stands for, in the arena */
	size_t n_nodes, n_aliased;
	unsigned depth, deepest; /* deepest: of what was read last */
	struct value_stack stack; /* of the maker of values */
};

/* Reads the text's document; `*ret` stays as it is where there is none. */
MUST_CHECK enum err yaml_read_text(struct yaml_reader *r, struct str text,
    union yaml_made *ret);
MUST_CHECK enum err yaml_next(struct yaml_reader *r);
/* What begins with the current event. */
MUST_CHECK enum err yaml_read(struct yaml_reader *r, union yaml_made *ret);
/* Is the current event the key `<<`, whose mappings are merged into this one? */
bool yaml_is_merge(const struct yaml_reader *r);
/* Tells what is wrong at the current event; returns `e`. */
MUST_CHECK enum err yaml_fail(struct yaml_reader *r, enum err e,
    const char *what);

/* -- scalar.c: what a scalar stands for ------------------------------------- */

struct yaml_scalar {
	struct str text; /* as written but for its quotes; ends with the event */
	const char *tag; /* "!!str", "!!int", ...; in Go's way only */
	bool tagged; /* the text says so itself */
	bool is_text; /* it stands for its text; else for this: */
	struct value value; /* undefined: infinity or NaN */
};
/* The current event's, as the reader reads. */
MUST_CHECK enum err yaml_scalar(struct yaml_reader *r, struct yaml_scalar *ret);
/* A number as a key of Go's maps. */
void yaml_key_text(const struct yaml_scalar *scalar, struct buf *out);
