/* A request's way: answered here, sent on to the leader, or tried again until
 * the client gives up. request.c carries it out.
 *
 * What was perhaps done once is never told as if it had not been proposed, and is
 * tried again only where the state would know it: its client numbers commands,
 * and of those the state does what it did not do before, and gives the first
 * answer again. */
#pragma once

#include "base/base.h"

enum { COURSE_RETRY_MS = 150 /* between tries to find a leader */ };

struct course {
	int64_t deadline_ns; /* monotonic: the client waits no longer */
	bool for_leader; /* nobody else can answer */
	bool numbered; /* the state would know it again */
	bool forwarded; /* came from another member: not sent on again */
	bool gone; /* nobody waits for the answer */
	bool unsure; /* it may have been done by an earlier try */
};

struct course_now {
	int64_t mono_ns;
	bool stopping; /* this member ends */
	bool leads;
	uint64_t leader; /* 0 = not known */
};

enum course_step {
	COURSE_RUN, /* here */
	COURSE_FORWARD, /* to the leader */
	COURSE_STOPPING, /* the others: it ends, unless it is tried again */
	COURSE_GONE,
	COURSE_NO_LEADER,
	COURSE_MOVED, /* the leader, since it was sent here */
};
enum course_step course_next(const struct course *course,
    const struct course_now *now);
/* A try ended with this error. Is there another one, in COURSE_RETRY_MS? */
bool course_again(struct course *course, enum err code,
    const struct course_now *now);
/* What the client is told at the end, where a try ended with `code`. */
enum err course_code(const struct course *course, enum err code);
