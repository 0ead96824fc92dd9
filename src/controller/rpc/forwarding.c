/* Leader forwarding and retry rules, with at-most-once semantics for commands
 * that the state machine cannot deduplicate. */
#include "controller/rpc/forwarding.h"

enum forwarding_step
forwarding_next_step(const struct forwarding *forwarding, const struct forwarding_env *env)
{
	if (env->stopping)
		return FORWARDING_STOPPING;
	if (forwarding->canceled)
		return FORWARDING_CANCELED;
	if (!forwarding->for_leader || env->is_leader)
		return FORWARDING_RUN;
	if (env->leader == 0)
		return FORWARDING_NO_LEADER;
	return forwarding->forwarded ? FORWARDING_LEADER_MOVED : FORWARDING_FORWARD;
}

static bool
was_not_proposed(enum err e)
{
	return e == ERR_NOLEADER || e == ERR_NOTLEADER;
}

bool
forwarding_should_retry(struct forwarding *forwarding, enum err code,
    const struct forwarding_env *env)
{
	if (!was_not_proposed(code) && (code != ERR_TIMEOUT || !forwarding->idempotent))
		return false;
	forwarding->maybe_applied |= code == ERR_TIMEOUT;
	/* The peer that forwarded a request also retries it. */
	return !forwarding->forwarded && !forwarding->canceled && !env->stopping &&
	    env->mono_ns + FORWARDING_RETRY_MS * NS_PER_MS <= forwarding->deadline_ns;
}

enum err
forwarding_final_code(const struct forwarding *forwarding, enum err code)
{
	return forwarding->maybe_applied && (was_not_proposed(code) || code == ERR_BUSY) ?
	    ERR_TIMEOUT :
	    code;
}
