/* What controllers say of decisions, for people. */
#pragma once

#include "cli/client/client.h"

/* "target KEY 5: paused by 0@1 since ... until ...: incident 42" */
void held_line(struct value row, struct buf *out);
/* One line: time, what, before -> after, why. */
void decision_line(struct value row, struct buf *out);
/* What came of it: how many replicas there are to be, or what callers meet; undefined
 * where it says something else. */
struct value decision_after(struct value row);
/* The answer to `explain`. */
void explain_write(struct value result, struct buf *out);
