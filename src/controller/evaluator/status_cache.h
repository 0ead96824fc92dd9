/* What the ticks of this member came to while it leads: how each object stands, and
 * how that changed in the last hours.
 *
 * Decisions are written only where something changes, and only so many are kept; for
 * people who look, what a policy asked for in between, and what was there, is kept
 * here, in memory. All of it is used on the loop's thread. */
#pragma once

#include "decision/pipeline/pipeline.h"

enum {
	SEEN_POINT_S = 60, /* of a signal the highest of so many seconds, */
	SEEN_POINTS = 180, /* and so many of these */
	SEEN_SPAN_S = SEEN_POINT_S * SEEN_POINTS,
	SEEN_STEPS_MAX = 100, /* of one object */
	SEEN_LINES_MAX = 8, /* signals of one object */
	SEEN_NAMES_MAX = 256, /* of signals of all objects */
	SEEN_WORDS_MAX = 8, /* of a filter, */
	SEEN_FILTER_MAX = 200, /* and its bytes */
};

/* Why somebody should look at an object; the worst last. */
enum seen_need {
	SEEN_WELL,
	SEEN_HELD, /* by an operator */
	SEEN_UNUSUAL, /* far from what it had in the last days */
	SEEN_NO_ANSWER, /* the policy, or monitoring, has none */
	SEEN_BLIND, /* too few agents report */
	SEEN_STUCK, /* what was decided is not there */
	SEEN_OPEN, /* calls are denied */
};
/* "", "held", "unusual", "no answer", "blind", "stuck", "open" */
const char *seen_need_word(enum seen_need need);
/* 0 = a person is needed now, 1 = it can wait, 2 = it is on purpose */
unsigned seen_need_level(enum seen_need need);

struct seen_group { /* REGION/NAMESPACE */
	char *name;
	struct str region;
	bool shown; /* to who looks: seen_show */
	uint32_t targets, circuits, needs;
	uint32_t bad; /* of them are open or stuck */
	int64_t well_s; /* since there was one of these no more; 0 = always */
};

struct seen_step { /* how an object stood from a tick on */
	int64_t tick_s;
	const char *guard; /* that held a target; "" = none */
	uint32_t proposed, desired; /* of a target */
	uint32_t observed; /* the same; UINT32_MAX = not known */
	enum row_state state; /* of a circuit, as callers meet it */
};

struct seen_line { /* a signal */
	const char *name;
	uint16_t *points; /* a ring by the minute: the upper half of floats */
};

struct seen_object {
	char *key;
	enum row_object kind;
	struct seen_group *group;
	int64_t tick_s; /* of its last tick */
	enum seen_need need; /* by that tick */
	int64_t since_s; /* of the need; 0 = it was there from the beginning */
	char why[160]; /* it is blind or unusual, or there is no answer */
	bool held;
	VEC(struct seen_step) steps; /* the newest last */
	struct seen_line lines[SEEN_LINES_MAX];
};
enum seen_need seen_need_of(const struct seen_object *object);

struct seen;
struct seen *seen_new(void);
void seen_free(struct seen *seen); /* NULL is fine */

/* -- what ticks say --------------------------------------------------------- */

void seen_target(struct seen *seen, struct str key, int64_t tick_s,
    const struct pipeline_result *result,
    const struct pipeline_observed *observed);
/* `sums` are the calls of the minute before the tick; NULL = not known. */
void seen_circuit(struct seen *seen, struct str key, int64_t tick_s,
    const struct pipeline_result *result, const struct signal_sums *sums);
/* It was not its turn. */
void seen_stay(struct seen *seen, struct str key, int64_t tick_s);
/* Forgets objects of the kind that the tick did not meet. */
void seen_sweep(struct seen *seen, enum row_object kind, int64_t tick_s);
/* Forgets all: another member leads. */
void seen_clear(struct seen *seen);

/* -- what people ask --------------------------------------------------------- */

/* Which objects operators hold: an array of rows. */
void seen_hold(struct seen *seen, struct value rows);
/* Who looks may see these regions; before what follows. */
void seen_show(struct seen *seen, bool (*may)(void *ctx, struct str region),
    void *ctx);

/* Since when no object is open or stuck, as far as is known; 0 = one is. */
int64_t seen_well_since(const struct seen *seen);
struct seen_object *seen_find(const struct seen *seen, struct str key);
/* Those that somebody should look at now or later, the worst and the oldest first, in
 * `arena`; those that are only held are not among them. How many. */
size_t seen_needs(const struct seen *seen, struct arena *arena,
    const struct seen_object ***ret);
/* [{name, targets, circuits, needs}] */
struct value seen_groups(struct seen *seen, struct arena *arena);

struct seen_query {
	struct str group; /* "" = all */
	struct str filter; /* words, each of which is in key, kind or need */
	struct str after; /* as the page before said; "" = from the start */
	size_t limit;
};
/* Those that match, those with needs first, then by key. How many, and the `after` of
 * the next page, "" where there is none; all in `arena`. */
size_t seen_page(struct seen *seen, const struct seen_query *query,
    struct arena *arena, const struct seen_object ***ret, struct str *ret_next);

struct seen_span { /* `points` of the same length, from `from_s` to `to_s` */
	int64_t from_s, to_s;
	unsigned points;
};
/* The steps from its beginning on, [[seconds after from_s, ...]]: of a target
 * proposed, desired, observed and the guard's name, of a circuit its state. */
struct value seen_steps(const struct seen_object *object,
    const struct seen_span *span, struct arena *arena);
/* {NAME: [the highest number of each point, or null]}; of all signals, or of one. */
struct value seen_signals(const struct seen_object *object,
    const struct seen_span *span, const char *only, struct arena *arena);
