/* A request's way: see course.h. */
#include "controller/rpc/forwarding.h"

enum course_step
course_next(const struct course *course, const struct course_now *now)
{
	if (now->stopping)
		return COURSE_STOPPING;
	if (course->gone)
		return COURSE_GONE;
	if (!course->for_leader || now->leads)
		return COURSE_RUN;
	if (now->leader == 0)
		return COURSE_NO_LEADER;
	return course->forwarded ? COURSE_MOVED : COURSE_FORWARD;
}

static bool
was_not_proposed(enum err e)
{
	return e == ERR_NOLEADER || e == ERR_NOTLEADER;
}

bool
course_again(struct course *course, enum err code, const struct course_now *now)
{
	if (!was_not_proposed(code) &&
	    (code != ERR_TIMEOUT || !course->numbered))
		return false;
	course->unsure |= code == ERR_TIMEOUT;
	/* Requests of other members are tried again by them. */
	return !course->forwarded && !course->gone && !now->stopping &&
	    now->mono_ns + COURSE_RETRY_MS * NS_PER_MS <= course->deadline_ns;
}

enum err
course_code(const struct course *course, enum err code)
{
	return course->unsure && (was_not_proposed(code) || code == ERR_BUSY) ?
	    ERR_TIMEOUT : code;
}
