/* What this controller heard of agents: soft, and not replicated. All report to
 * every controller, so each knows when an agent spoke last.
 *
 * Two processes with one id, of a machine that was copied, are known by their
 * reports: each names its start, and those of two starts come by turns. A restart
 * goes from one to the next and never back. */
#include "base/resource_limits.h"
#include "controller/agents/registry_internal.h"

enum {
	HEARD_TURNS = 4, /* between two starts: no late report explains them */
	HEARD_TURN_S = 10, /* two turns of one pair lie no further apart */
	HEARD_WAITED = 300, /* reports that may come at once */
	HEARD_TWIN_S = 30, /* without a turn there is one agent again */
};

struct agent_liveness *
liveness_touch(struct agent_registry *registry, struct str agent,
    int64_t now_ns)
{
	struct agent_liveness *heard = map_get(&registry->liveness, agent);

	if (heard == NULL) {
		if (registry->liveness.n >= LIVENESS_AGENTS_MAX)
			liveness_expire(registry, now_ns);
		heard = mem_zalloc(sizeof(*heard));
		heard->agent = mem_memdup0(agent.p, agent.len);
		IGNORE_RESULT(map_put(&registry->liveness,
		    str_from(heard->agent, agent.len), heard));
	}
	heard->last_ns = now_ns;
	heard->left = false;
	return heard;
}

static void
heard_single(struct agent_registry *registry, struct agent_liveness *heard)
{
	if (heard->twin_ns == 0)
		return;
	log_info("agent %s: one process has this id again", heard->agent);
	metric_remove(registry->rt->metrics, METRIC_AGENT_DUPLICATE_ID, heard->agent, NULL);
	heard->twin_ns = 0;
}

/* Soft state must not grow for ever: it goes when it is old, or at random when
 * there is too much of it. */
void
liveness_expire(struct agent_registry *registry, int64_t now_ns)
{
	int64_t old = now_ns - (int64_t)LIVENESS_TTL_MS * NS_PER_MS;
	struct map_entry *e;
	size_t i = 0;

	while ((e = map_next(&registry->liveness, &i)) != NULL) {
		struct agent_liveness *heard = e->data;

		if (now_ns - heard->twin_ns > HEARD_TWIN_S * NS_PER_S)
			heard_single(registry, heard);
		if (heard->last_ns >= old &&
		    registry->liveness.n < LIVENESS_AGENTS_MAX)
			continue;
		heard_single(registry, heard);
		IGNORE_RESULT(map_delete(&registry->liveness, e->key));
		mem_free(heard->agent);
		mem_free(heard);
	}
}

/* Those that waited for this controller come at once. */
static bool
take_place(struct agent_liveness *heard, int64_t now_ns)
{
	const int64_t each_ns = NS_PER_S / LIMIT_REPORTS;

	heard->due_ns = MAX(heard->due_ns, now_ns);
	if (heard->due_ns - now_ns > HEARD_WAITED * each_ns)
		return false;
	heard->due_ns += each_ns;
	return true;
}

static void
take_epoch(struct agent_registry *registry, struct agent_liveness *heard,
    uint64_t epoch)
{
	if (epoch == heard->epoch)
		return;
	heard->turns = epoch == heard->other && heard->last_ns -
	    heard->turned_ns < HEARD_TURN_S * NS_PER_S ? heard->turns + 1 : 0;
	heard->other = heard->epoch;
	heard->epoch = epoch;
	heard->turned_ns = heard->last_ns;
	if (heard->turns >= HEARD_TURNS)
		liveness_mark_duplicate_id(registry, heard);
}

bool
liveness_admit_report(struct agent_registry *registry, struct str agent,
    uint64_t epoch, int64_t now_ns)
{
	struct agent_liveness *heard = liveness_touch(registry, agent, now_ns);

	if (!take_place(heard, now_ns))
		return false;
	take_epoch(registry, heard, epoch);
	return true;
}

void
liveness_mark_duplicate_id(struct agent_registry *registry,
    struct agent_liveness *heard)
{
	if (heard->twin_ns == 0) {
		log_warn("agent %s: two processes have this id: give each its "
		    "own", heard->agent);
		metric_set(registry->rt->metrics, METRIC_AGENT_DUPLICATE_ID, heard->agent,
		    NULL, 1);
	}
	heard->twin_ns = heard->last_ns;
}

struct value
agent_registry_describe(const struct agent_registry *registry,
    struct arena *arena, struct str agent)
{
	const struct agent_liveness *heard = map_get(&registry->liveness,
	    agent);
	int64_t skew_s = clock_skew_get(registry, agent);
	uint64_t failed = actuation_status_count_failed(registry, agent);

	if (heard == NULL && skew_s == 0 && failed == 0)
		return VALUE_UNDEF;
	return wire_object(arena, (struct wire_field[]){
	    { "silent_ms", heard == NULL ? VALUE_UNDEF :
		value_int((clock_mono_ns() - heard->last_ns) / NS_PER_MS) },
	    { "revision", heard == NULL || heard->revision == 0 ?
		VALUE_UNDEF : wire_u64(arena, heard->revision) },
	    { "refused", heard == NULL || heard->refused == 0 ? VALUE_UNDEF :
		wire_u64(arena, heard->refused) },
	    { "why", heard == NULL || heard->why[0] == '\0' ? VALUE_UNDEF :
		value_string_c(arena_strdup(arena, heard->why)) },
	    { "twin", heard == NULL || heard->twin_ns == 0 ? VALUE_UNDEF :
		value_bool(true) },
	    { "hooks_failed", failed == 0 ? VALUE_UNDEF :
		wire_u64(arena, failed) },
	    { "skew_s", skew_s == 0 ? VALUE_UNDEF : value_int(skew_s) },
	    { NULL, VALUE_UNDEF } });
}

void
liveness_count(const struct agent_registry *registry, unsigned within_ms,
    size_t *ret_known, size_t *ret_reporting)
{
	int64_t now = clock_mono_ns();
	struct map_entry *entry;

	*ret_known = *ret_reporting = 0;
	for (size_t i = 0;
	     (entry = map_next(&registry->liveness, &i)) != NULL;) {
		const struct agent_liveness *heard = entry->data;

		if (heard->left)
			continue;
		++*ret_known;
		*ret_reporting += now - heard->last_ns <
		    within_ms * NS_PER_MS;
	}
}

const struct agent_liveness *
liveness_find(const struct agent_registry *registry, struct str agent)
{
	return map_get(&registry->liveness, agent);
}
