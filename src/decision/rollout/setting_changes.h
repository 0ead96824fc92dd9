/* Lists the settings in which two versions of an object differ, from settings.def and
 * call_settings.def. Threading is as in decision/pipeline/pipeline.h. */
#pragma once

#include "api/row/call_settings.h"
#include "decision/pipeline/pipeline.h"

/* What configures a target or circuit on one side of a change. */
struct object_version {
	const struct policy *policy; /* NULL for the built-in one. */
	struct value spec;
	struct value call_settings; /* A circuit's, normalized; may be undefined. */
};

/* Reads the settings of a target. Returns the layer from which the lists of `ret` borrow, which the
 * caller frees. */
struct setting_layer *object_version_scale_settings(struct str key,
    const struct object_version *version, struct scale_settings *ret);

/* Returns the value of `field` in normalized call settings, or undefined. */
struct value call_field_value(struct value settings, const struct call_field *field);

/* Appends such a value as a person writes it, or "none" if it is undefined. */
void setting_changes_add_call_value(const struct call_field *field, struct value v,
    struct buf *out);

/* Appends "NAME BEFORE -> AFTER" to a comma-separated list, if the field differs between two
 * normalized call settings. */
void setting_changes_add_call_field(const struct call_field *field, struct value before,
    struct value after, struct buf *list);

/* Returns all changes, such as "timeout 2s -> 500ms, probes 10 -> 20", in `arena`, or "". */
const char *setting_changes(enum row_object kind, struct str key,
    const struct object_version *before, const struct object_version *after, struct arena *arena);

/* Appends the value `n` of a scalar setting, or of a circuit's `strategy` or `error_percent`, as a
 * user writes it. */
void setting_changes_add_value(enum row_object kind, const char *name, int64_t n, struct buf *out);
