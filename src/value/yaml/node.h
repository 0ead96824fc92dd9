/* YAML as nodes with lines, and what Go's yaml.v3 makes of them: annotations
 * are typed, and their errors name lines. */
#pragma once

#include "value/value.h"

enum yaml_kind { YAML_KIND_SCALAR, YAML_KIND_SEQUENCE, YAML_KIND_MAPPING };

struct yaml_node {
	enum yaml_kind kind;
	unsigned line; /* 1-based */
	const char *tag; /* "!!str", "!!int"..., as resolved */
	struct str text; /* of a scalar, as written but for its quotes */
	struct value value; /* of a scalar */
	struct yaml_node **items; /* of a mapping: key, value, key, ... */
	size_t n;
};

/* Reads the first document of the text; `*ret` is NULL where there is none.
 * The nodes are in `scratch`, their texts and values in `arena`, which may be the same.
 * ERR_SYNTAX with yaml.v3's message, "yaml: line 2: ...", in `arena`. */
MUST_CHECK enum err yaml_node_read(struct arena *arena, struct arena *scratch,
    struct str text, struct yaml_node **ret, const char **ret_error);

/* Adds "line 3: mapping key ... already defined at line 2" for each key that
 * stands there twice; true where there were some. */
bool yaml_node_twice(const struct yaml_node *mapping, struct buf *errors);

/* A value for what may be anything. With `typed` it is a mapping whose keys
 * are texts, whatever they look like. A key of the next mapping that is no
 * text is an error, "invalid map key type(s): a/b"; further in it becomes
 * one. Keys that stand twice are added to `errors`. ERR_SYNTAX with the
 * message in `arena`. */
MUST_CHECK enum err yaml_node_value(struct arena *arena,
    const struct yaml_node *node, bool typed, struct value *ret,
    struct buf *errors, const char **ret_error);
