/* How all of it stands, and what a person should look at: from what the leader's ticks
 * came to, its view of the members, and what operators hold.
 *
 * Many may look at once, and all of them ask for the same. So an answer is made once,
 * and given again to whoever may see as much for as long as it is fresh; while nobody
 * asks, nothing is made. */
#include "controller/dashboard/overview.h"

#include <stdio.h>

#include "controller/agents/server.h"
#include "controller/replica/history_writer.h"
#include "controller/evaluator/status_cache.h"

#define BOARD_ASKED(FIELD) \
	FIELD(group, STR, OPTIONAL, "REGION/NAMESPACE: only its objects") \
	FIELD(filter, STR, OPTIONAL, "words that are in key, kind or need") \
	FIELD(begin, I64, OPTIONAL, "in seconds since 1970") \
	FIELD(end, I64, OPTIONAL, "the same") \
	FIELD(points, U64, UNSAID, "of each signal")
WIRE_STRUCT(board_asked, BOARD_ASKED)

struct kept { /* an answer */
	char *what; /* the question, and who may see what is in it */
	int64_t made_ns;
	struct arena *arena;
	struct value value;
};

struct board {
	struct kept kept[BOARD_KEPT_MAX];
	int64_t held_ns; /* when these were read: */
	struct arena *arena;
	struct value held;
};

struct older;

/* One answer that is being made. */
struct making {
	struct request *request;
	struct controller *c;
	struct board_sight sight;
	struct arena *arena; /* the answer's */
	int64_t now_s;
	const struct older *older; /* steps of long ago; NULL = nobody asks */
};

/* -- who sees what ------------------------------------------------------------- */

struct str
board_region(struct str key)
{
	ptrdiff_t slash = str_find(key, STR("/"), 0);

	return slash < 0 ? key : str_from(key.p, (size_t)slash);
}

bool
board_sees(void *data, struct str region)
{
	struct board_sight *sight = data;
	int role = STATE_NOTHING;

	return sight->who.len == 0 || (state_may(sight->view, sight->who,
	    region, &role, NULL) == OK && role != STATE_NOTHING);
}

/* -- answers that are given again ---------------------------------------------- */

typedef enum err make_fn(struct making *making, struct value *ret,
    struct diag *diag);

/* The place of the answer: what was there is of the same question, or the oldest. */
static struct kept *
kept_of(struct board *board, struct str what)
{
	struct kept *oldest = &board->kept[0];

	for (size_t i = 0; i < BOARD_KEPT_MAX; i++) {
		struct kept *kept = &board->kept[i];

		if (kept->what != NULL && str_eq_c(what, kept->what))
			return kept;
		if (kept->made_ns < oldest->made_ns)
			oldest = kept;
	}
	arena_free(oldest->arena);
	mem_free(oldest->what);
	*oldest = (struct kept){ .what = mem_memdup0(what.p, what.len) };
	return oldest;
}

void
board_free(struct board *board)
{
	if (board == NULL)
		return;
	for (size_t i = 0; i < BOARD_KEPT_MAX; i++) {
		arena_free(board->kept[i].arena);
		mem_free(board->kept[i].what);
	}
	arena_free(board->arena);
	mem_free(board);
}

static bool
is_fresh(int64_t made_ns)
{
	return made_ns != 0 &&
	    clock_mono_ns() - made_ns < BOARD_FRESH_MS * NS_PER_MS;
}

/* What operators hold is known to no tick until the next one. */
static enum err
held_renew(struct controller *c, struct state_view *view, struct diag *diag)
{
	const struct state_list_query query = { .limit = BOARD_HELD_MAX };
	struct board *board = c->board;
	enum err e;

	if (is_fresh(board->held_ns))
		return OK;
	arena_free(board->arena);
	board->arena = arena_new();
	board->held = VALUE_UNDEF;
	e = state_list(view, STATE_TABLE_HELD, &query, board->arena,
	    &board->held, diag);
	seen_hold(c->seen, board->held);
	board->held_ns = e == OK ? clock_mono_ns() : 0;
	return e;
}

static enum err
make(struct kept *kept, struct making *making, make_fn *fn, struct diag *diag)
{
	enum err e;

	arena_free(kept->arena);
	kept->arena = making->arena = arena_new();
	kept->made_ns = 0;
	e = held_renew(making->c, making->sight.view, diag);
	if (!cluster_is_leader(making->c->cluster))
		seen_clear(making->c->seen); /* it is of when this one led */
	seen_show(making->c->seen, board_sees, &making->sight);
	if (e == OK)
		e = fn(making, &kept->value, diag);
	if (e == OK)
		kept->made_ns = clock_mono_ns();
	return e;
}

/* What is asked, and which regions are seen: whoever has roles in the same ones gets
 * the same answer. */
static enum err
question_of(struct making *making, struct buf *ret, struct diag *diag)
{
	struct request *request = making->request;
	struct value names = value_array(NULL, 0);
	enum err e = OK;

	buf_printf(ret, "%s ", request->command->name);
	value_to_json(request->args, JSON_COMPACT, ret);
	if (making->sight.who.len == 0)
		return OK;
	e = state_regions(making->sight.view, request->arena, &names, diag);
	buf_add_c(ret, board_sees(&making->sight, STR("*")) ? " of *" : " of");
	for (uint32_t i = 0; e == OK && i < names.len; i++)
		if (board_sees(&making->sight, value_str(names.items[i])))
			buf_printf(ret, " " STR_FMT,
			    STR_ARG(value_str(names.items[i])));
	return e;
}

static void
answer_with(struct request *request, make_fn *fn, const struct older *older)
{
	struct controller *c = request->c;
	struct making making = { .request = request, .c = c, .older = older,
		.sight = { request_view(request),
		    request->ruled ? request->principal : STR("") },
		.now_s = clock_wall_ns() / NS_PER_S };
	struct buf question = { 0 };
	struct diag diag = { 0 };
	struct kept *kept = NULL;
	enum err e;

	if (making.sight.view == NULL)
		return;
	if (c->board == NULL)
		c->board = mem_zalloc(sizeof(*c->board));
	e = question_of(&making, &question, &diag);
	if (e == OK)
		kept = kept_of(c->board, buf_str(&question));
	if (e == OK && !is_fresh(kept->made_ns))
		e = make(kept, &making, fn, &diag);
	buf_fini(&question);
	state_view_close(making.sight.view);
	if (e == OK)
		request_done(request, kept->value, 0);
	else
		request_fail_diag(request, &diag);
}

static void
answer(struct request *request, make_fn *fn)
{
	answer_with(request, fn, NULL);
}

/* -- what needs a look --------------------------------------------------------- */

struct need {
	unsigned level; /* 0 = a person now, 1 = it can wait, 2 = on purpose */
	const char *word;
	struct str key; /* "" = of no object */
	struct str region; /* whose policies it is about, or "" */
	int64_t since_s, until_s; /* 0 = not known */
	const char *title, *text, *command;
};

struct needs {
	struct making *making;
	struct value items[BOARD_NEEDS_MAX];
	size_t n, more;
};

static struct value
time_value(int64_t s)
{
	return s == 0 ? VALUE_UNDEF : value_int(s);
}

static void
need_add(struct needs *needs, const struct need *need)
{
	struct arena *arena = needs->making->arena;

	if (needs->n == BOARD_NEEDS_MAX) {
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

/* The object's row, where it is still there. */
static void
row_of(struct making *making, const struct seen_object *object,
    struct row_target *ret_target, struct row_circuit *ret_circuit)
{
	struct value row = VALUE_UNDEF;
	bool circuit = object->kind == ROW_CIRCUIT;

	if (state_get(making->sight.view, circuit ? STATE_TABLE_CIRCUIT :
	    STATE_TABLE_TARGET, str_from_c(object->key), making->arena, &row,
	    NULL) != OK)
		row = VALUE_UNDEF;
	row_circuit_read(circuit ? row : VALUE_UNDEF, ret_circuit);
	row_target_read(circuit ? VALUE_UNDEF : row, ret_target);
}

#define HOOK_SAID(FIELD) \
	FIELD(agent, STR, OPTIONAL, "whose hook it is") \
	FIELD(result, STR, OPTIONAL, "ok, exit, killed, timeout or failed") \
	FIELD(status, U64, OPTIONAL, "with which it ended")
WIRE_STRUCT(hook_said, HOOK_SAID)

static const char *
stuck_text(struct making *making, const struct seen_object *object)
{
	struct arena *arena = making->arena;
	struct hook_said hook;

	hook_said_read(hooks_of_target(making->c, arena,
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
target_need(struct making *making, const struct seen_object *object,
    const struct row_target *row, struct need *need)
{
	const struct seen_step *step = &vec_last(&object->steps);
	const char *name = name_of(str_from_c(object->key));
	struct arena *arena = making->arena;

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
		need->text = stuck_text(making, object);
	}
}

static void
object_need(struct needs *needs, const struct seen_object *object)
{
	struct making *making = needs->making;
	struct need need = { .level = seen_need_level(object->need),
		.word = seen_need_word(object->need),
		.key = str_from_c(object->key), .since_s = object->since_s };
	struct row_circuit circuit;
	struct row_target target;

	if (needs->n == BOARD_NEEDS_MAX) {
		needs->more++; /* its row is not worth to be read */
		return;
	}
	row_of(making, object, &target, &circuit);
	if (object->kind == ROW_TARGET) {
		target_need(making, object, &target, &need);
	} else {
		if (need.since_s == 0)
			need.since_s = circuit.since / NS_PER_S;
		need.title = arena_printf(making->arena, "Calls to %s are %s "
		    "in " STR_FMT, name_of(need.key),
		    vec_last(&object->steps).state == ROW_OPEN ? "cut off" :
			"let through in part",
		    STR_ARG(object->group->region));
		need.text = circuit.reason.len == 0 ? "" : arena_strndup(
		    making->arena, circuit.reason.p, circuit.reason.len);
		need.command = arena_printf(making->arena,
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
		    arena_printf(needs->making->arena, "Controller %llu leads, "
			"and does not answer here", (unsigned long long)leader),
		.text = leader == 0 ?
		    "Nothing is decided, and nothing can be changed." :
		    "How targets and circuits stand is known there.",
		.command = "regent cluster status" });
}

/* Not there now. One that comes back soon is no trouble: member_needs() waits. */
static size_t
members_away(const struct cluster_status *status)
{
	size_t away = 0;

	for (size_t i = 1; i < status->n_members; i++)
		away += !status->members[i].connected ||
		    status->members[i].contact_ms < 0 ||
		    status->members[i].contact_ms > BOARD_SILENT_MS;
	return away;
}

static void
member_needs(struct needs *needs)
{
	struct arena *arena = needs->making->arena;
	struct cluster_status status;
	size_t away;

	cluster_status(needs->making->c->cluster, &status);
	away = members_away(&status);
	if (!cluster_is_leader(needs->making->c->cluster))
		leader_need(needs, status.leader_id);
	for (size_t i = 1; i < status.n_members; i++) {
		const struct cluster_member *m = &status.members[i];

		if (m->contact_ms >= 0 && m->contact_ms <= BOARD_SILENT_MS)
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
	struct arena *arena = needs->making->arena;
	struct row_circuit circuit;
	struct row_target target;
	const struct row_override *hold;
	struct need need = { .level = 2, .word = "held" };
	const char *name;

	row_circuit_read(row, &circuit);
	row_target_read(row, &target);
	need.key = target.key;
	if (!board_sees(&needs->making->sight, board_region(need.key)))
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
	struct arena *arena = needs->making->arena;
	const struct row_rollout *rollout = &active->rollout;
	bool shadow = rollout->step == ROW_STEP_SHADOW;

	if (!state_rollout_is_on(rollout) || rollout->step == ROW_STEP_REPLAY ||
	    !board_sees(&needs->making->sight, active->region))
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
	struct arena *arena = needs->making->arena;
	const struct row_rollout *rollout = &active->rollout;

	if (!rollout->known || rollout->course != ROW_STOPPED ||
	    rollout->taken_back ||
	    !board_sees(&needs->making->sight, active->region))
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

	IGNORE_RESULT(state_list(needs->making->sight.view, STATE_TABLE_ACTIVE, &all,
		    arena, &rows, NULL));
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
	struct controller *c = needs->making->c;
	const struct seen_object **list;
	size_t n = seen_needs(c->seen, needs->making->arena, &list), i = 0;
	struct value held = c->board->held;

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

/* -- now ----------------------------------------------------------------------- */

/* Those that report, and with them those that fell silent without a goodbye, until they
 * are forgotten. */
static void
agents_count(const struct controller *c, size_t *ret_there,
    size_t *ret_reporting)
{
	int64_t now = clock_mono_ns();
	struct map_entry *entry;

	*ret_there = *ret_reporting = 0;
	for (size_t i = 0; c->feed != NULL &&
	     (entry = map_next(&c->feed->heard, &i)) != NULL;) {
		const struct heard *heard = entry->data;

		if (heard->left)
			continue;
		++*ret_there;
		*ret_reporting += now - heard->last_ns <
		    BOARD_REPORT_MS * NS_PER_MS;
	}
}

static enum err
now_make(struct making *making, struct value *ret, struct diag *diag)
{
	struct controller *c = making->c;
	struct arena *arena = making->arena;
	struct needs needs = { .making = making };
	size_t there, reporting;
	struct cluster_status status;
	uint64_t next;
	struct value marks;
	enum err e = marks_read(&making->sight, arena, 0, &marks, &next,
	    diag);

	if (e != OK)
		return e;
	needs_make(&needs);
	agents_count(c, &there, &reporting);
	cluster_status(c->cluster, &status);
	*ret = wire_object(arena,
	    (struct wire_field[]){ { "time", value_int(making->now_s) },
		{ "members", value_int((int64_t)status.n_members) },
		{ "away", value_int((int64_t)members_away(&status)) },
		{ "leader", wire_u64(arena, cluster_leader(c->cluster)) },
		{ "revision", wire_u64(arena, c->applied_revision) },
		{ "agents", value_int((int64_t)there) },
		{ "reporting", value_int((int64_t)reporting) },
		{ "well_since", time_value(seen_well_since(c->seen)) },
		{ "needs",
		    value_array(arena_memdup(arena, needs.items,
				    needs.n * sizeof(*needs.items)),
			needs.n) },
		{ "more",
		    needs.more == 0 ? VALUE_UNDEF :
				      value_int((int64_t)needs.more) },
		{ "marks", marks }, { "groups", seen_groups(c->seen, arena) },
		{ NULL, VALUE_UNDEF } });
	return OK;
}

void
board_now(struct request *request)
{
	answer(request, now_make);
}

/* -- before this member led ------------------------------------------------------ */

/* The guard that held the number: of the lines "raw 7 (why)", "rates 5 (why)",
 * "final 5" the last that is neither the first nor the end. */
static const char *
guard_of(struct arena *arena, struct value trace)
{
	for (uint32_t i = trace.tag == VALUE_ARRAY ? trace.len : 0; i-- > 1;) {
		struct str line = value_str(trace.items[i]);
		ptrdiff_t end = str_find(line, STR(" "), 0);

		if (end > 0 && !str_starts_with(line, STR("final ")))
			return arena_strndup(arena, line.p, (size_t)end);
	}
	return "";
}

static struct seen_step
step_of(struct arena *arena, enum row_object kind, struct value decision)
{
	struct row_decision row;
	struct row_breaker_state machine;
	struct row_status status;
	int64_t proposed;
	int word;

	row_decision_read(decision, &row);
	row_breaker_state_read(row.circuit, &machine);
	row_status_read(row.status, &status);
	if (kind == ROW_CIRCUIT)
		return (struct seen_step){ .tick_s = row.tick / NS_PER_S,
			.guard = "", .state = row_word_read(ROW_WORDS_state,
			status.state, &word) ? (enum row_state)word :
			machine.state };
	if (!value_to_int64(row.proposed, &proposed))
		proposed = (int64_t)row.desired;
	return (struct seen_step){ .tick_s = row.tick / NS_PER_S,
		.guard = guard_of(arena, row.trace),
		.proposed = (uint32_t)proposed,
		.desired = (uint32_t)row.desired,
		/* It does not say whether 0 were there, or nobody said. */
		.observed = status.observed == 0 ? UINT32_MAX :
		    (uint32_t)status.observed };
}

/* What history tells of an object, read by a worker; the request's own. */
struct older {
	struct request *request;
	int64_t from_ns, to_ns;
	VEC(struct seen_step) steps;
};

static bool
same_step(const struct seen_step *a, const struct seen_step *b)
{
	return a->proposed == b->proposed && a->desired == b->desired &&
	    a->observed == b->observed && a->state == b->state &&
	    strcmp(a->guard, b->guard) == 0;
}

static void
older_read(void *data)
{
	struct older *older = data;
	struct request *request = older->request;
	const struct history_query query = { .key = request->asked.key,
		.from_ns = older->from_ns, .to_ns = older->to_ns };
	struct history_reader *reader = history_read(request->c->past->history,
	    &query);
	struct arena *arena = arena_new(); /* their inputs are long */
	struct history_record record;

	while (older->steps.n < BOARD_PAST_MAX && history_next(reader, &record)) {
		struct row_decision decision;
		struct seen_step step;
		struct row_history_entry past;
		struct value body;

		arena_reset(arena);
		if (record.kind != HISTORY_DECISION || value_from_msgpack(arena,
		    record.body, &msgpack_limits_default, &body, NULL) != OK)
			continue;
		row_history_entry_read(body, &past);
		row_decision_read(past.decision, &decision);
		step = step_of(request->arena, str_eq_c(decision.kind, "circuit") ?
		    ROW_CIRCUIT : ROW_TARGET, past.decision);
		if (older->steps.n == 0 || !same_step(&step,
		    &vec_last(&older->steps)))
			avec_push(request->arena, &older->steps, step);
	}
	arena_free(arena);
	history_reader_free(reader);
}

/* The object with steps that decisions still tell, `limit` at most, where it was seen
 * first within the span: they are all that is known of the time before. */
static struct seen_object
with_older(struct making *making, const struct seen_object *object,
    const struct seen_span *span, size_t limit)
{
	const struct state_decision_query query = {
		.key = str_from_c(object->key), .limit = limit };
	const struct older *older = making->older;
	struct seen_object all = *object;
	struct arena *arena;
	struct value rows;

	if (object->steps.items[0].tick_s <= span->from_s)
		return all;
	if (older != NULL) {
		memset(&all.steps, 0, sizeof(all.steps));
		for (size_t i = 0; i < older->steps.n; i++)
			if (older->steps.items[i].tick_s <
			    object->steps.items[0].tick_s)
				avec_push(making->arena, &all.steps,
				    older->steps.items[i]);
		for (size_t i = 0; i < object->steps.n; i++)
			avec_push(making->arena, &all.steps, object->steps.items[i]);
		return all;
	}
	arena = arena_new(); /* their inputs are long */
	if (state_decisions(making->sight.view, &query, arena, &rows, NULL) !=
	    OK)
		rows = value_array(NULL, 0);
	memset(&all.steps, 0, sizeof(all.steps));
	for (uint32_t i = rows.len; i-- > 0;) {
		struct seen_step step = step_of(making->arena, object->kind,
		    rows.items[i]);

		if (step.tick_s < object->steps.items[0].tick_s)
			avec_push(making->arena, &all.steps, step);
	}
	for (size_t i = 0; i < object->steps.n; i++)
		avec_push(making->arena, &all.steps, object->steps.items[i]);
	arena_free(arena);
	return all;
}

/* -- objects ------------------------------------------------------------------- */

/* When its number changed last, from what to what. */
static struct value
decided_value(struct arena *arena, const struct seen_object *object,
    const struct row_target *row)
{
	struct value *items = arena_array(arena, 3, sizeof(*items));
	const struct seen_step *steps = object->steps.items;
	size_t i = object->steps.n;

	while (i > 1 && steps[i - 1].desired == steps[i - 2].desired)
		i--;
	if (i > 1) {
		items[0] = value_int(steps[i - 1].tick_s);
		items[1] = value_int(steps[i - 2].desired);
		items[2] = value_int(steps[i - 1].desired);
		return value_array(items, 3);
	}
	if (row->decided.time == 0)
		return VALUE_UNDEF;
	items[0] = value_int(row->decided.time / NS_PER_S);
	return value_array(items, 1);
}

/* What an operator holds: {by, note, until}. */
static struct value
hold_value(struct arena *arena, const struct row_override *hold)
{
	return !hold->known ? VALUE_UNDEF : wire_object(arena,
	    (struct wire_field[]){
	    { "by", row_text(hold->by) },
	    { "note", row_text(hold->note) },
	    { "until", time_value(hold->until == INT64_MAX ? 0 :
		hold->until / NS_PER_S) },
	    { NULL, VALUE_UNDEF } });
}

static struct value
object_value(struct making *making, const struct seen_object *object,
    const struct seen_span *span)
{
	const struct seen_object all = with_older(making, object, span,
	    BOARD_PAGE_OLDER);
	const struct seen_step *step = &vec_last(&object->steps);
	struct arena *arena = making->arena;
	bool is_circuit = object->kind == ROW_CIRCUIT;
	struct row_circuit circuit;
	struct row_target target;

	row_of(making, object, &target, &circuit);
	return wire_object(arena, (struct wire_field[]){
	    { "key", value_string_c(arena_strdup(arena, object->key)) },
	    { "circuit", value_bool(is_circuit) },
	    { "needs", value_string_c(seen_need_word(seen_need_of(object))) },
	    { "desired", is_circuit ? VALUE_UNDEF : value_int(step->desired) },
	    { "observed", is_circuit || step->observed == UINT32_MAX ?
		VALUE_UNDEF : value_int(step->observed) },
	    { "max", !target.known || target.spec.max == UINT32_MAX ?
		VALUE_UNDEF : wire_u64(arena, target.spec.max) },
	    { "held", hold_value(arena, is_circuit ? &circuit.hold :
		&target.hold) },
	    { "guard", row_text(str_from_c(step->guard)) },
	    { "state", is_circuit ? row_word_value(ROW_WORDS_state,
		(int)step->state) : VALUE_UNDEF },
	    { "reason", row_text(is_circuit ? circuit.reason : target.reason) },
	    { "decided", is_circuit ? VALUE_UNDEF :
		decided_value(arena, &all, &target) },
	    { "steps", seen_steps(&all, span, arena) },
	    { "signals", is_circuit ? seen_signals(object, span, "error_rate",
		arena) : VALUE_UNDEF },
	    { NULL, VALUE_UNDEF } });
}

static enum err
objects_make(struct making *making, struct value *ret, struct diag *diag)
{
	const struct asked *asked = &making->request->asked;
	const struct seen_span span = { making->now_s - SEEN_SPAN_S,
		making->now_s, BOARD_PAGE_POINTS };
	struct seen_query query = { .after = asked->after,
		.limit = MIN(MAX(asked->limit, (uint64_t)1),
		    (uint64_t)BOARD_PAGE_MAX) };
	struct arena *arena = making->arena;
	const struct seen_object **list;
	struct board_asked more;
	struct value *rows;
	struct str next;
	size_t n;

	UNUSED(diag);
	board_asked_read(making->request->args, &more);
	query.group = more.group;
	query.filter = more.filter;
	n = seen_page(making->c->seen, &query, arena, &list, &next);
	rows = arena_array(arena, n, sizeof(*rows));
	for (size_t i = 0; i < n; i++)
		rows[i] = object_value(making, list[i], &span);
	*ret = wire_object(arena, (struct wire_field[]){
	    { "from", value_int(span.from_s) },
	    { "to", value_int(span.to_s) },
	    { "objects", value_array(rows, n) },
	    { "next", row_text(next) },
	    { NULL, VALUE_UNDEF } });
	return OK;
}

void
board_objects(struct request *request)
{
	answer(request, objects_make);
}

/* -- the history of one -------------------------------------------------------- */

/* Nothing was seen of it: does it wait for its first tick, or is there none? */
static enum err
fail_unseen(struct making *making, struct str key, struct diag *diag)
{
	const enum state_table tables[] = { STATE_TABLE_TARGET,
		STATE_TABLE_CIRCUIT };
	struct value row;

	for (size_t i = 0; i < ARRAY_LEN(tables); i++)
		if (state_get(making->sight.view, tables[i], key, making->arena,
			&row, NULL) == OK)
			return err_set(diag, ERR_NOTFOUND, "nothing was decided "
			    "of " STR_FMT " yet", STR_ARG(key));
	return err_set(diag, ERR_NOTFOUND, "there is no target or circuit "
	    STR_FMT, STR_ARG(key));
}

static enum err
history_make(struct making *making, struct value *ret, struct diag *diag)
{
	struct str key = making->request->asked.key;
	const struct seen_object *object = seen_find(making->c->seen, key);
	struct arena *arena = making->arena;
	struct seen_object all;
	struct board_asked asked;
	struct seen_span span;
	struct row_circuit circuit;
	struct row_target target;

	if (object == NULL)
		return fail_unseen(making, key, diag);
	board_asked_read(making->request->args, &asked);
	span.to_s = asked.end <= 0 ? making->now_s :
	    MIN(asked.end, making->now_s);
	span.from_s = MAX(asked.begin, span.to_s - (making->older != NULL ?
	    (int64_t)BOARD_PAST_S : (int64_t)SEEN_SPAN_S));
	span.points = (unsigned)MIN(asked.points == UINT64_MAX ? SEEN_POINTS :
	    MAX(asked.points, (uint64_t)1), (uint64_t)BOARD_POINTS_MAX);
	if (span.from_s >= span.to_s)
		return err_set(diag, ERR_INVAL, "it ends before it begins");
	all = with_older(making, object, &span, BOARD_OLDER);
	row_of(making, object, &target, &circuit);
	*ret = wire_object(arena, (struct wire_field[]){
	    { "from", value_int(span.from_s) },
	    { "to", value_int(span.to_s) },
	    { "known", value_int(object->steps.items[0].tick_s) },
	    { "steps", seen_steps(&all, &span, arena) },
	    { "signals", seen_signals(object, &span, NULL, arena) },
	    { "limits", !target.known ? VALUE_UNDEF : wire_object(arena,
		(struct wire_field[]){
		{ "min", wire_u64(arena, target.spec.min) },
		{ "max", target.spec.max == UINT32_MAX ? VALUE_UNDEF :
		    wire_u64(arena, target.spec.max) },
		{ NULL, VALUE_UNDEF } }) },
	    { NULL, VALUE_UNDEF } });
	return OK;
}

static void
older_done(void *data)
{
	struct older *older = data;

	answer_with(older->request, history_make, older);
}

void
board_history(struct request *request)
{
	struct older *older;
	struct board_asked asked;
	struct diag diag = { 0 };
	int64_t now_s = clock_wall_ns() / NS_PER_S;

	board_asked_read(request->args, &asked);
	if (request_need(request->asked.key, "key", &diag) != OK) {
		request_fail_diag(request, &diag);
		return;
	}
	/* What a leader may have seen itself is in its memory. */
	if (asked.begin == 0 || asked.begin >= now_s - SEEN_SPAN_S - SEEN_POINT_S ||
	    request->c->past == NULL) {
		answer(request, history_make);
		return;
	}
	older = arena_zalloc(request->arena, sizeof(*older));
	older->request = request;
	older->from_ns = MAX(asked.begin, now_s - BOARD_PAST_S) * NS_PER_S;
	older->to_ns = now_s * NS_PER_S;
	if (net_pool_submit(request->c->vetters, older_read, older_done, older) != OK)
		request_fail(request, ERR_BUSY, "%s", err_text(ERR_BUSY));
}
