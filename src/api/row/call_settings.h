/* Call settings: the timeout, retries, retry budget and concurrency limit that clients
 * and proxies enforce for a circuit (call_settings.def).
 *
 * A circuit's row stores two layers as they were written: top-level fields of the spec,
 * and the result of the policy's `settings` rule, which wins per field. Agents merge
 * them and deliver the normalized form, which has all defaults, and in which a duration
 * is a number of milliseconds: `timeout: 2s` becomes `timeout_ms: 2000`.
 * All functions are thread-safe. */
#pragma once

#include "api/row/row.h"

enum {
	/* Bytes of JSON. Every snapshot of a watch and every check repeats them. */
	CALL_CUSTOM_BYTES_MAX = 600,
	CALL_REQUIRED = -1, /* in place of a default */
};

/* Bit i is named retry_condition_names[i]. */
enum retry_condition {
	RETRY_ON_CONNECT_FAILURE = 1 << 0,
	RETRY_ON_ERROR = 1 << 1,
	RETRY_ON_TIMEOUT = 1 << 2,
	RETRY_ON_GATEWAY_ERROR = 1 << 3,
	RETRY_ON_5XX = 1 << 4,
	RETRY_ON_OVERLOAD = 1 << 5,
	RETRY_ON_DEFAULT = RETRY_ON_CONNECT_FAILURE | RETRY_ON_ERROR | RETRY_ON_TIMEOUT |
	    RETRY_ON_GATEWAY_ERROR,
};
extern const char *const retry_condition_names[]; /* Ends with NULL. */

/* Parsed settings. In a zeroed struct, everything is off. */
struct call_settings {
	uint32_t timeout_ms; /* 0 if there is none. */
	struct {
		bool is_set; /* The first member of each group. */
		uint32_t max, backoff_ms, max_backoff_ms, per_try_timeout_ms;
		uint32_t on; /* Bits of enum retry_condition. */
		bool non_idempotent;
	} retries;
	struct {
		bool is_set; /* True whenever `retries` is set. */
		double ratio, min_per_second;
	} retry_budget;
	uint32_t max_concurrency; /* 0 if there is no limit. */
	struct value custom; /* Borrowed; undefined if absent. */
};

enum call_field_type {
	CALL_FIELD_INTEGER, /* Fractions are rounded. */
	CALL_FIELD_DURATION, /* Rounded to milliseconds. */
	CALL_FIELD_NUMBER,
	CALL_FIELD_FLAG,
	CALL_FIELD_CONDITIONS,
	CALL_FIELD_MAP,
	CALL_FIELD_GROUP,
};

/* One line of call_settings.def. */
struct call_field {
	const char *group; /* "" at the top level. */
	const char *name, *path, *description;
	const char *key; /* The name in the normalized form. */
	enum call_field_type type;
	double min, max, fallback;
	size_t offset; /* In struct call_settings. */
};
/* Each group is followed by its options. The last entry has a NULL name. */
extern const struct call_field call_fields[];

enum call_form { CALL_WRITTEN, CALL_NORMALIZED };

/* Parses written settings; undefined turns everything off.
 * Returns ERR_INVAL with the name of the field and a hint. `diag` may be NULL. */
[[nodiscard]] enum err call_settings_parse(struct value v, struct call_settings *ret,
    struct diag *diag);

/* Applies normalized settings on top of `settings`, which then borrows from them. Skips
 * those that only another version of Regent knows. */
void call_settings_read(struct value normalized, struct call_settings *settings);

/* Returns the field with this path, such as "retries.max", or NULL. */
const struct call_field *call_field_find(const char *path);

/* Validates one written field of `group`, or of the top level if that is "". If `v` is
 * undefined, validates only the name. Sets *ret_field unless `ret_field` is NULL. */
[[nodiscard]] enum err call_settings_check_field(const char *group, struct value name,
    struct value v, const struct call_field **ret_field, struct diag *diag);

/* Returns the settings with all defaults in `arena`, or undefined if everything is off. */
struct value call_settings_value(struct arena *arena, const struct call_settings *settings,
    enum call_form form);

/* Merges a circuit's spec and its policy's settings into the normalized form, which
 * borrows from both. An invalid setting, which only another version of Regent can have
 * stored, is skipped and described in `diag`, which may be NULL. */
struct value call_settings_merge(struct arena *arena, struct value spec, struct value from_policy,
    struct diag *diag);
