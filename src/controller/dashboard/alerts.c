/* Builds the dashboard alerts from tick results, cluster membership, rollouts
 * and operator overrides. Each alert has a severity, a description and a CLI
 * command to run next. */
#include "controller/dashboard/internal.h"

enum { MEMBER_TIMEOUT_MS = 5000 }; /* silence until a member counts as down */

struct need {
	unsigned level; /* 0 = a person now, 1 = it can wait, 2 = on purpose */
	const char *word;
	struct str key; /* "" = of no object */
	struct str region; /* whose policies it is about, or "" */
	int64_t since_s, until_s; /* 0 = not known */
	const char *title, *text, *command;
};

struct needs {
	struct response_ctx *ctx;
	struct value items[DASHBOARD_ALERTS_MAX];
	size_t n, more;
};

static void
need_add(struct needs *needs, const struct need *need)
{
	struct arena *arena = needs->ctx->arena;

	if (needs->n == DASHBOARD_ALERTS_MAX) {
		needs->more++;
		return;
	}
	needs->items[needs->n++] = wire_object(arena, (struct wire_field[]){
	    { "level", value_int(need->level) },
	    { "word", value_string_c(need->word) },
	    { "key", need->key.len == 0 ? VALUE_UNDEF : value_string(
		str_from(arena_strndup(arena, need->key.p, need->key.len),
		need->key.len)) },
	    { "region", value_copy(arena, wire_text(need->region)) },
	    { "since", time_value(need->since_s) },
	    { "until", time_value(need->until_s) },
	    { "title", value_string_c(need->title) },
	    { "text", value_string_c(need->text) },
	    { "cmd", value_string_c(need->command) },
	    { NULL, VALUE_UNDEF } });
}

static const char *
name_of(struct str key)
{
	const char *name = key.p;

	for (size_t i = 0; i < key.len; i++)
		if (key.p[i] == '/')
			name = key.p + i + 1;
	return name;
}

#define HOOK_SAID(FIELD) \
	FIELD(agent, STR, OPTIONAL, "whose hook it is") \
	FIELD(result, STR, OPTIONAL, "ok, exit, killed, timeout or failed") \
	FIELD(status, U64, OPTIONAL, "with which it ended")
WIRE_STRUCT(hook_said, HOOK_SAID)

static const char *
stuck_text(struct response_ctx *ctx, const struct seen_object *object)
{
	struct arena *arena = ctx->arena;
	struct hook_said hook;

	hook_said_read(actuation_status_get(ctx->dashboard->registry, arena,
	    str_from_c(object->key)), &hook);
	if (hook.agent.len == 0)
		return "No agent told lately that it ran a hook for it.";
	if (str_eq_c(hook.result, "ok"))
		return "Its hook did not fail: what that starts does not come "
		       "up.";
	if (str_eq_c(hook.result, "exit"))
		return arena_printf(arena, STR_FMT ": its hook fails, exit "
		    "status %llu.", STR_ARG(hook.agent),
		    (unsigned long long)hook.status);
	return arena_printf(arena, STR_FMT ": its hook fails (" STR_FMT ").",
	    STR_ARG(hook.agent), STR_ARG(hook.result));
}

static void
target_need(struct response_ctx *ctx, const struct seen_object *object,
    const struct row_target *row, struct need *need)
{
	const struct seen_step *step = &vec_last(&object->steps);
	const char *name = name_of(str_from_c(object->key));
	struct arena *arena = ctx->arena;

	if (object->since_s == 0)
		need->since_s = row->decided.time / NS_PER_S;
	need->command = arena_printf(arena, "regent explain target %s",
	    object->key);
	if (object->need == SEEN_BLIND) {
		need->title = arena_printf(arena, "Too little is known of %s "
		    "to take replicas away", name);
		need->text = arena_strdup(arena, object->why);
	} else if (object->need == SEEN_NO_ANSWER) {
		need->title = arena_printf(arena, "%s has no number for %s",
		    object->why[0] == '\0' ? "Monitoring" : "The policy",
		    name);
		need->text = object->why[0] == '\0' ?
		    "One of its queries has no answer." :
		    arena_strdup(arena, object->why);
	} else if (object->need == SEEN_UNUSUAL) {
		need->title = arena_printf(arena,
		    "%s is to have %u replicas, which is unusual",
		    name, step->desired);
		need->text = arena_printf(arena, "It had %s.", object->why);
	} else {
		need->title = step->observed == UINT32_MAX ?
		    arena_printf(arena, "%s should have %u replicas", name,
			step->desired) :
		    arena_printf(arena, "%s has %u of %u replicas", name,
			step->observed, step->desired);
		need->text = stuck_text(ctx, object);
	}
}

static void
object_need(struct needs *needs, const struct seen_object *object)
{
	struct response_ctx *ctx = needs->ctx;
	struct need need = { .level = seen_need_level(object->need),
		.word = seen_need_word(object->need),
		.key = str_from_c(object->key), .since_s = object->since_s };
	struct row_circuit circuit;
	struct row_target target;

	if (needs->n == DASHBOARD_ALERTS_MAX) {
		needs->more++; /* its row is not worth to be read */
		return;
	}
	read_object_row(ctx, object, &target, &circuit);
	if (object->kind == ROW_TARGET) {
		target_need(ctx, object, &target, &need);
	} else {
		if (need.since_s == 0)
			need.since_s = circuit.since / NS_PER_S;
		need.title = arena_printf(ctx->arena, "Calls to %s are %s "
		    "in " STR_FMT, name_of(need.key),
		    vec_last(&object->steps).state == ROW_OPEN ? "cut off" :
			"let through in part",
		    STR_ARG(object->group->region));
		need.text = circuit.reason.len == 0 ? "" : arena_strndup(
		    ctx->arena, circuit.reason.p, circuit.reason.len);
		need.command = arena_printf(ctx->arena,
		    "regent explain circuit %s", object->key);
	}
	need_add(needs, &need);
}

/* A member that does not lead is asked only where the leader cannot be. */
static void
leader_need(struct needs *needs, uint64_t leader)
{
	need_add(needs, &(struct need){ .word = "missing",
		.title = leader == 0 ? "No controller leads" :
		    arena_printf(needs->ctx->arena, "Controller %llu leads, "
			"and does not answer here", (unsigned long long)leader),
		.text = leader == 0 ?
		    "Nothing is decided, and nothing can be changed." :
		    "How targets and circuits stand is known there.",
		.command = "regent cluster status" });
}

/* Not there now. One that comes back soon is no trouble: member_needs() waits. */
size_t
count_unreachable_members(const struct cluster_status *status)
{
	size_t away = 0;

	for (size_t i = 1; i < status->n_members; i++)
		away += !status->members[i].connected ||
		    status->members[i].contact_ms < 0 ||
		    status->members[i].contact_ms > MEMBER_TIMEOUT_MS;
	return away;
}

static void
member_needs(struct needs *needs)
{
	struct arena *arena = needs->ctx->arena;
	struct cluster_status status;
	size_t away;

	cluster_status(replica_cluster(needs->ctx->dashboard->replica),
	    &status);
	away = count_unreachable_members(&status);
	if (!cluster_is_leader(replica_cluster(needs->ctx->dashboard->replica)))
		leader_need(needs, status.leader_id);
	for (size_t i = 1; i < status.n_members; i++) {
		const struct cluster_member *m = &status.members[i];

		if (m->contact_ms >= 0 && m->contact_ms <= MEMBER_TIMEOUT_MS)
			continue;
		need_add(needs, &(struct need){ .word = "missing",
			.since_s = m->contact_ms < 0 ? 0 :
			    (clock_wall_ns() / NS_PER_MS - m->contact_ms) / 1000,
			.title = arena_printf(arena, "Controller %llu is "
			    "silent", (unsigned long long)m->id),
			.text = arena_printf(arena, "%zu of %zu go on.",
			    status.n_members - away, status.n_members),
			.command = "regent cluster status" });
	}
}

static void
held_need(struct needs *needs, struct value row)
{
	struct arena *arena = needs->ctx->arena;
	struct row_circuit circuit;
	struct row_target target;
	const struct row_override *hold;
	struct need need = { .level = 2, .word = "override" };
	const char *name;

	row_circuit_read(row, &circuit);
	row_target_read(row, &target);
	need.key = target.key;
	if (!region_filter_allows(&needs->ctx->sight,
		region_from_key(need.key)))
		return;
	name = arena_strndup(arena, need.key.p, need.key.len);
	name = name_of(str_from_c(name));
	hold = circuit.mode == ROW_AUTO ? &target.hold : &circuit.hold;
	if (circuit.mode != ROW_AUTO)
		need.title = arena_printf(arena, "%s is forced %s", name,
		    circuit.mode == ROW_HELD_OPEN ? "open" : "closed");
	else
		need.title = arena_printf(arena, "%s is %s %llu", name,
		    hold->kind == ROW_AS_IS ? "paused at" : "set to",
		    (unsigned long long)target.desired);
	need.text = arena_printf(arena, "By " STR_FMT "%s" STR_FMT,
	    STR_ARG(hold->by), hold->note.len == 0 ? "" : ": ",
	    STR_ARG(hold->note));
	need.since_s = hold->time / NS_PER_S;
	need.until_s = hold->until == INT64_MAX ? 0 : hold->until / NS_PER_S;
	need.command = arena_printf(arena, "regent %s " STR_FMT,
	    circuit.mode == ROW_AUTO ? "target resume" : "circuit release",
	    STR_ARG(need.key));
	need_add(needs, &need);
}

/* A version that is asked beside the one that decides. */
static void
beside_need(struct needs *needs, const struct row_active *active)
{
	struct arena *arena = needs->ctx->arena;
	const struct row_rollout *rollout = &active->rollout;
	bool shadow = rollout->step == ROW_STEP_SHADOW;

	if (!state_rollout_is_on(rollout) || rollout->step == ROW_STEP_REPLAY ||
	    !region_filter_allows(&needs->ctx->sight, active->region))
		return;
	need_add(needs,
	    &(struct need){ .level = 2,
		.word = shadow ? "shadow" : "canary",
		.region = active->region,
		.since_s = rollout->since / NS_PER_S,
		.title = arena_printf(arena, "Version %llu of " STR_FMT " %s",
		    (unsigned long long)rollout->version,
		    STR_ARG(active->region),
		    shadow ? "runs in shadow" : "decides for a few"),
		.text = arena_printf(arena,
		    "What it %s is compared with version %llu.",
		    shadow ? "would do" : "does",
		    (unsigned long long)active->version),
		.command = arena_printf(arena,
		    "regent rollout status --region " STR_FMT,
		    STR_ARG(active->region)) });
}

/* A version that was on its way, and stopped by itself: is it to go on, or to go? */
static void
rollout_need(struct needs *needs, const struct row_active *active)
{
	struct arena *arena = needs->ctx->arena;
	const struct row_rollout *rollout = &active->rollout;

	if (!rollout->known || rollout->course != ROW_STOPPED ||
	    rollout->taken_back ||
	    !region_filter_allows(&needs->ctx->sight, active->region))
		return;
	need_add(needs,
	    &(struct need){ .level = 1,
		.word = "stuck",
		.region = active->region,
		.since_s = rollout->turned / NS_PER_S,
		.title = arena_printf(arena,
		    "Version %llu of " STR_FMT " stopped on its way",
		    (unsigned long long)rollout->version,
		    STR_ARG(active->region)),
		.text = arena_printf(arena, "At %s: " STR_FMT,
		    row_word(ROW_WORDS_step, (int)rollout->step),
		    STR_ARG(rollout->reason)),
		.command = arena_printf(arena,
		    "regent rollout status --region " STR_FMT,
		    STR_ARG(active->region)) });
}

static void
rollout_needs(struct needs *needs,
    void (*add)(struct needs *, const struct row_active *))
{
	const struct state_list_query all = { .limit = 0 };
	struct arena *arena = arena_new();
	struct value rows = value_array(NULL, 0);

	IGNORE_RESULT(state_list(needs->ctx->sight.view, STATE_TABLE_ACTIVE,
	    &all, arena, &rows, NULL));
	for (uint32_t i = 0; i < rows.len; i++) {
		struct row_active active;

		row_active_read(rows.items[i], &active);
		add(needs, &active);
	}
	arena_free(arena);
}

/* All of them, the worst first. */
static void
needs_make(struct needs *needs)
{
	const struct seen_object **list;
	size_t n = seen_needs(needs->ctx->dashboard->seen, needs->ctx->arena,
		   &list),
	       i = 0;
	struct value held = needs->ctx->overrides;

	for (; i < n && seen_need_level(list[i]->need) == 0; i++)
		object_need(needs, list[i]);
	member_needs(needs);
	rollout_needs(needs, rollout_need);
	for (; i < n; i++)
		object_need(needs, list[i]);
	for (uint32_t k = 0; held.tag == VALUE_ARRAY && k < held.len; k++)
		held_need(needs, held.items[k]);
	rollout_needs(needs, beside_need);
}

struct value
alerts_build(struct response_ctx *ctx, size_t *ret_omitted)
{
	struct needs needs = { .ctx = ctx };

	needs_make(&needs);
	*ret_omitted = needs.more;
	return value_array(arena_memdup(ctx->arena, needs.items,
			       needs.n * sizeof(*needs.items)),
	    needs.n);
}
