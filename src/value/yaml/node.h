/* YAML node trees with line numbers, like Go's yaml.Node. Rego annotations need
 * them for typed decoding and error locations. */
#pragma once

#include "value/value.h"

enum yaml_kind { YAML_KIND_SCALAR, YAML_KIND_SEQUENCE, YAML_KIND_MAPPING };

struct yaml_node {
	enum yaml_kind kind;
	unsigned line; /* 1-based */
	const char *tag; /* resolved tag: "!!str", "!!int", ... */
	struct str text; /* unquoted text of a scalar */
	struct value value; /* value of a scalar */
	struct yaml_node **items; /* children; a mapping alternates keys and values */
	size_t n;
};

/* Parses the first document; `*ret` is NULL if there is none. Nodes are
 * allocated in `scratch` and their texts and values in `arena`, which may be
 * one arena. On error, `*ret_error` is yaml.v3's message ("yaml: line 2: ..."). */
[[nodiscard]] enum err yaml_node_read(struct arena *arena, struct arena *scratch, struct str text,
    struct yaml_node **ret, const char **ret_error);

/* Appends "line 3: mapping key ... already defined at line 2" for each
 * duplicate key. Returns true if there was one. */
bool yaml_node_report_duplicates(const struct yaml_node *mapping, struct buf *errors);

/* Converts a node to a value. With `typed`, the outermost mapping's keys are
 * always strings. In the first untyped mapping, a non-string key is the error
 * "invalid map key type(s): a/b"; in deeper ones it becomes a string. Duplicate
 * keys are appended to `errors`. Returns ERR_SYNTAX with `*ret_error` in
 * `arena`. */
[[nodiscard]] enum err yaml_node_value(struct arena *arena, const struct yaml_node *node,
    bool typed, struct value *ret, struct buf *errors, const char **ret_error);
