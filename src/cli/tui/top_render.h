/* What `regent top` shows, as lines of text: of what a leader answers to the dashboard's
 * questions (controller/dashboard/routes.h has these). */
#pragma once

#include "api/wire/wire.h"

enum screen_tone { /* how a line is told from others; its first sign says it, too */
	SCREEN_PLAIN,
	SCREEN_HELD, /* on purpose */
	SCREEN_LATER, /* somebody should look, and it can wait */
	SCREEN_NOW,
};

#define SCREEN_OBJECT(FIELD) \
	FIELD(key, STR, REQUIRED, "the object's labels") \
	FIELD(circuit, BOOL, REQUIRED, "or a target") \
	FIELD(needs, STR, REQUIRED, "open, stuck ..., or nothing") \
	FIELD(desired, ANY, OPTIONAL, "replicas of a target") \
	FIELD(observed, ANY, OPTIONAL, "circuit specs by key") \
	FIELD(max, ANY, OPTIONAL, "circuit specs by key") \
	FIELD(decided, ANY, OPTIONAL, "[seconds since 1970, before, after]") \
	FIELD(state, STR, OPTIONAL, "of a circuit, as callers meet it") \
	FIELD(signals, ANY, OPTIONAL, "error_rate of a circuit") \
	FIELD(held, MAP, OPTIONAL, "by an operator") \
	FIELD(reason, STR, OPTIONAL, "of the last decision")
WIRE_STRUCT(screen_object, SCREEN_OBJECT)

/* 14:05, in UTC as times are everywhere. */
void screen_write_clock(int64_t time_s, struct buf *out);
/* and how much is to look at. */
void screen_write_status(struct value now, struct buf *out);
/* What the columns of an object's line are called. */
void screen_write_head(size_t width, struct buf *out);
/* The text, or as many characters of its beginning. */
struct str screen_cut(struct str text, size_t width);
/* Why it is so: who holds it, or the reason of the last decision. */
void screen_write_why(const struct screen_object *object, struct buf *out);
/* Cut to so many columns. */
enum screen_tone screen_write_object(const struct screen_object *object,
    size_t width, struct buf *out);
