/* Evaluation traces (`opa eval --explain`): collects, filters and prints trace
 * events. */
#pragma once

#include "rego/rego.h"
#include "rego/tool/result_format.h"

enum {
	TRACE_EVENTS_MAX = 2000000, /* later events are dropped */
	TRACE_EARLY_MAX = 4096, /* events per rule that are replayed after an early exit */
	TRACE_VALUE_MAX = 32, /* bytes printed per variable value */
};

enum trace_mode { TRACE_OFF, TRACE_NOTES, TRACE_FAILS, TRACE_FULL, TRACE_DEBUG, TRACE_NOTES_FAILS };

struct trace_item {
	struct trace_event event;
	bool always_keep; /* kept even if the caller exits early */
	struct trace_var *vars; /* a copy of event.vars */
	/* The variables that the node mentions, and the rules that it refers to
	 * with their values at that time. Filled only if variables are traced. */
	VEC(struct trace_var) shown;
};

struct trace_items {
	VEC(struct trace_item) list;
	uint64_t caller; /* the query that triggered these deferred events */
};

/* Collects trace events in display order. */
struct trace_log {
	struct rego_trace sink; /* for struct rego_eval */
	struct arena *arena;
	size_t n; /* events received, including dropped ones */
	struct map values; /* the latest value of each rule, by path */
	VEC(struct trace_items *) open; /* stack of lists; new events go to the last */
	/* deferred lists; NULL marks the start of an expression */
	VEC(struct trace_items *) deferred;
};

/* Initializes the log; `vars` also records variable values. The struct must not
 * move afterwards, because its sink points to it. */
void trace_log_init(struct trace_log *log, struct arena *arena, bool vars);
void trace_log_fini(struct trace_log *log); /* Accepts a zeroed log. */
/* Returns the events that `mode` displays, with the enclosing Enter and Redo
 * events. The list is allocated in the log's arena. */
struct trace_items trace_log_select(const struct trace_log *log, enum trace_mode mode);
/* Appends one line per event, indented by `indent` spaces. `vars` adds the
 * variable values. */
void trace_print(const struct trace_items *items, bool vars, size_t indent, struct buf *out);
/* Appends the events as a JSON array. */
void trace_json(const struct trace_items *items, struct buf *out);
/* Appends the events in the format of OPA's REST API, with AST nodes and
 * complete variable values. Stops when the output reaches about `max` bytes. */
void trace_rest_json(const struct trace_items *items, size_t max, struct buf *out);
/* Adds the "explanation" part to the report, unless `mode` selects no events. */
void trace_report(const struct trace_log *log, enum trace_mode mode, bool vars,
    struct report *report);
/* Appends the location and source of a failed expression, with the values of
 * its variables below it. Does nothing if `item` is NULL. */
void trace_print_fail(const struct trace_item *item, size_t indent, struct buf *out);
/* Adds stack traces to the errors of an evaluation by repeating it with the
 * traced policy. `builtin_errors` holds the collected builtin errors and may be
 * NULL. Output of print() is suppressed. */
void trace_add_stacks(struct rego_policy *traced, struct str query,
    const struct rego_options *options, const struct rego_eval *eval, struct rego_errors *errors,
    struct rego_errors *builtin_errors);
/* Returns the last failed expression in the policy, or NULL. If `key` is
 * defined, considers only the test case in which a variable has that value. */
const struct trace_item *trace_last_fail(const struct trace_log *log, struct value key);
