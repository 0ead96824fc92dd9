/* Text formatting of decisions, overrides and `regent explain` responses. */
#pragma once

#include "cli/client/client.h"

/* Appends a line that describes the override of a target or circuit row, such
 * as "KEY 5: set by ann since ... until ...: incident 42". */
void override_line(struct value row, struct buf *out);

/* Appends a line that describes an emergency stop, and one with `indent` and the command
 * that ends it. */
void stop_lines(struct value stop, const char *indent, struct buf *out);
/* Appends a decision as one line: time, key, "before -> after" and reason. */
void decision_line(struct value row, struct buf *out);
/* Returns a decision's new replica count or effective circuit state, or
 * VALUE_UNDEF if it has neither. */
struct value decision_after(struct value row);
/* Returns `rows` with only the last of each circuit's consecutive decisions about
 * probes. Its reason counts the failed rounds. */
struct value decisions_fold_probes(struct arena *arena, struct value rows, bool newest_first);
/* Appends the response to an `explain` request with one line per topic, and a few for rules. */
void explain_summary(struct value result, struct buf *out);
/* Appends that summary, followed by the rules, the guards and the input. */
void explain_write(struct value result, struct buf *out);
