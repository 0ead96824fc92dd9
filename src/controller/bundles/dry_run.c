/* A dry run: what would a bundle answer for each target and circuit of its region, by
 * what agents say of them at this moment, and what does the bundle answer that decides
 * now? What no test thought of shows here: a metric that is not there, a text where a
 * number is due, twice as many replicas.
 *
 * It costs a process of its own (apart.h), which has a copy of the windows as they are
 * when it begins. They are locked for that moment alone: neither ticks nor the loop
 * wait for it, however many objects there are. */
#include "controller/bundles/dry_run.h"

#include <math.h>
#include <unistd.h>

#include "base/resource_limits.h"
#include "controller/replica/eval_inputs.h"
#include "daemon/sandbox.h"
#include "decision/pipeline/pipeline.h"

enum {
	TRIAL_TOLD_MAX = 20, /* objects that are named */
	TRIAL_CPU_S = 3, /* for all objects; what is left then is not tried */
	TRIAL_NICE = 10, /* who decides comes first */
};

/* The bundle decides in these; each has documents of its own. */
struct part {
	struct str region;
	struct value external;
};

struct trying {
	const struct trial *trial;
	struct arena *arena;
	struct value targets, circuits; /* rows of all regions */
	bool was; /* there is an active one: */
	struct row_active active;
	struct bundle before;
	struct part *parts;
	size_t n_parts;
};

/* -- what is worth a line ---------------------------------------------------------- */

struct said { /* of one object, by one policy */
	enum pipeline_failure failure;
	const char *text; /* for people: the answer, or the failure's */
	double number; /* of replicas, or the share of the calls that pass */
};

enum weight { AS_BEFORE, MOVED, SILENT, WRONG };

static enum weight
weigh(const struct said *was, const struct said *is, unsigned percent)
{
	if (is->failure == PIPELINE_UNDEFINED)
		return was->failure == PIPELINE_GOOD ? SILENT : AS_BEFORE;
	if (is->failure != PIPELINE_GOOD)
		return was->failure == is->failure ? AS_BEFORE : WRONG;
	return was->failure == PIPELINE_GOOD &&
	    fabs(is->number - was->number) * 100 > was->number * percent ?
	    MOVED : AS_BEFORE;
}

struct found {
	struct { /* the worst first */
		enum weight weight;
		const char *key, *was, *is;
	} told[TRIAL_TOLD_MAX];
	size_t n; /* told */
	uint64_t tried, more, left;
};

static void
found_add(struct found *found, struct arena *arena, enum weight weight,
    struct str key, const struct said *was, const struct said *is)
{
	size_t at = found->n;

	while (at > 0 && found->told[at - 1].weight < weight)
		at--;
	found->more += found->n == TRIAL_TOLD_MAX;
	if (at == TRIAL_TOLD_MAX)
		return;
	found->n = MIN(found->n + 1, (size_t)TRIAL_TOLD_MAX);
	memmove(&found->told[at + 1], &found->told[at],
	    (found->n - at - 1) * sizeof(found->told[0]));
	found->told[at].weight = weight;
	found->told[at].key = arena_strndup(arena, key.p, key.len);
	found->told[at].was = arena_strdup(arena, was->text);
	found->told[at].is = arena_strdup(arena, is->text);
}

static struct value
found_value(const struct found *found, struct arena *arena)
{
	struct value *rows = arena_array(arena, found->n, sizeof(*rows));

	for (size_t i = 0; i < found->n; i++)
		rows[i] = wire_object(arena, (struct wire_field[]){
		    { "key", value_string_c(found->told[i].key) },
		    { "now", value_string_c(found->told[i].was) },
		    { "then", value_string_c(found->told[i].is) },
		    { NULL, VALUE_UNDEF } });
	return wire_object(arena, (struct wire_field[]){
	    { "differs", value_array(rows, found->n) },
	    { "more", wire_u64(arena, found->more) },
	    { "tried", wire_u64(arena, found->tried) },
	    { "left", wire_u64(arena, found->left) },
	    { NULL, VALUE_UNDEF } });
}

/* -- asking, in that process ------------------------------------------------------- */

static struct said
ask_target(const struct trying *t, struct pipeline_tick *tick, struct value row,
    struct str key, struct arena *arena)
{
	struct pipeline_observed observed =
	    windows_get_observed(t->trial->windows, key);
	struct pipeline_result result;

	pipeline_target(tick, row, &observed, arena, &result);
	return (struct said){ result.failure,
		result.failure == PIPELINE_GOOD ?
		arena_printf(arena, "%u", result.proposed) : result.text,
		result.proposed };
}

/* Of a circuit that is closed, whatever it is now: else no policy would be asked. */
static struct said
ask_circuit(const struct trying *t, struct pipeline_tick *tick,
    struct value row, struct str key, struct arena *arena)
{
	struct breaker_settings settings;
	struct pipeline_own own = { .key = key };
	struct row_circuit circuit;

	UNUSED(t);
	row_circuit_read(row, &circuit);
	own.spec = circuit.spec.raw;
	pipeline_breaker_settings(tick->active.policy, key, own.spec, &settings);
	pipeline_own_read(tick, &own, &settings, arena);
	pipeline_own_ask(tick, &own, arena);
	return (struct said){ own.failure,
		own.failure != PIPELINE_GOOD ? own.text :
		own.passes >= 1 ? "closed" : own.passes <= 0 ? "open" :
		arena_printf(arena, "%.3g %% pass", 100 * own.passes),
		own.passes };
}

typedef struct said ask_fn(const struct trying *t, struct pipeline_tick *tick,
    struct value row, struct str key, struct arena *arena);

/* One region's turn. */
struct turn {
	const struct trying *t;
	struct pipeline_tick *tick;
	struct str region;
	const struct pipeline_policy *policies[2]; /* now, and then */
	int64_t end_ns;
	struct found *found;
};

static bool
has_time(const struct turn *turn)
{
	return clock_process_ns() < TRIAL_CPU_S * NS_PER_S &&
	    clock_mono_ns() < turn->end_ns;
}

static void
try_row(const struct turn *turn, struct value row, const struct row_object_ref *named,
    ask_fn *ask)
{
	const struct trying *t = turn->t;
	struct arena *arena = arena_new();
	struct said said[2];
	enum weight weight;

	turn->tick->tick_ns = latest_tick_ns(named->tick);
	for (size_t i = 0; i < ARRAY_LEN(said); i++) {
		turn->tick->active.policy = turn->policies[i];
		said[i] = ask(t, turn->tick, row, named->key, arena);
	}
	weight = weigh(&said[0], &said[1], t->trial->percent);
	if (weight != AS_BEFORE)
		found_add(turn->found, t->arena, weight, named->key, &said[0],
		    &said[1]);
	arena_free(arena);
}

static void
try_rows(const struct turn *turn, struct value rows, ask_fn *ask)
{
	for (uint32_t i = 0; i < rows.len; i++) {
		struct row_object_ref named;
		struct state_key parts;

		row_object_ref_read(rows.items[i], &named);
		if (state_key_parse(named.key, &parts, NULL) != OK ||
		    !str_eq(parts.region, turn->region))
			continue;
		if (turn->policies[1] == NULL || !has_time(turn)) {
			turn->found->left++;
			continue;
		}
		try_row(turn, rows.items[i], &named, ask);
		turn->found->tried++;
	}
}

/* NULL where it does not compile with these documents. */
static struct pipeline_policy *
compile(const struct trying *t, const struct bundle *bundle,
    struct value external)
{
	struct rego_errors errors = { .arena = t->arena };
	struct bundle with = bundle_with_external(t->arena, bundle, external);
	struct pipeline_policy *policy = NULL;

	return pipeline_policy_new(&with, &policy, &errors, NULL) == OK ?
	    policy : NULL;
}

static void
try_all(void *data, struct buf *out)
{
	const struct trying *t = data;
	int64_t end_ns = clock_mono_ns() + t->trial->ms / 2 * NS_PER_MS;
	struct found found = { .n = 0 };
	struct pipeline_tick tick =
	    pipeline_tick_of(windows_store(t->trial->windows),
		latest_tick_ns(0),
		(int64_t)t->trial->rt->config->scale_ms * NS_PER_MS, NULL);

	IGNORE_RESULT(nice(TRIAL_NICE));
	tick.queried = t->trial->queried;
	pipeline_tick_circuits(&tick, t->arena, t->circuits);
	tick.scratch = arena_new();
	tick.active.version = t->active.version;
	tick.active.activation = t->active.activation;
	for (size_t i = 0; i < t->n_parts; i++) {
		const struct part *part = &t->parts[i];
		const struct turn turn = { t, &tick, part->region, {
			t->was ? compile(t, &t->before, part->external) : NULL,
			compile(t, t->trial->bundle, part->external) },
			end_ns, &found };

		try_rows(&turn, t->targets, ask_target);
		try_rows(&turn, t->circuits, ask_circuit);
	}
	if (found.n != 0 || found.left != 0)
		value_to_json(found_value(&found, t->arena), JSON_COMPACT, out);
}

/* -- before ------------------------------------------------------------------------ */

static void
add_part(struct trying *t, struct state_view *view, struct str region)
{
	struct part *part = &t->parts[t->n_parts++];
	char digest[SHA256_HEX_SIZE];

	*part = (struct part){ region, VALUE_UNDEF };
	IGNORE_RESULT(state_external(view, region, t->arena, &part->external, digest,
	    NULL));
}

/* Where does it decide? That of "*" does so where a region has none of its own. */
static enum err
find_parts(struct trying *t, struct state_view *view, struct diag *diag)
{
	struct value regions, row;
	enum err e;

	if (!str_eq_c(t->trial->region, "*")) {
		t->parts = arena_alloc(t->arena, sizeof(*t->parts));
		add_part(t, view, t->trial->region);
		return OK;
	}
	e = state_regions(view, t->arena, &regions, diag);
	if (e != OK)
		return e;
	t->parts = arena_array(t->arena, regions.len, sizeof(*t->parts));
	for (uint32_t i = 0; i < regions.len; i++) {
		struct str region = value_str(regions.items[i]);
		struct row_active active;

		if (state_active(view, region, t->arena, &row, NULL) == OK) {
			row_active_read(row, &active);
			if (!str_eq_c(active.region, "*"))
				continue;
		}
		add_part(t, view, region);
	}
	return OK;
}

/* What decides there now, if anything does. */
static enum err
find_before(struct trying *t, struct state_view *view, struct diag *diag)
{
	struct buf archive = { 0 };
	struct value row = VALUE_UNDEF;
	uint64_t size;
	enum err e = state_active(view, t->trial->region, t->arena, &row, diag);

	row_active_read(row, &t->active);
	if (e == ERR_NOTFOUND)
		return OK;
	if (e == OK)
		e = state_bundle_read(view, t->active.sha256, 0,
		    STATE_BUNDLE_MAX, &archive, &size, diag);
	if (e == OK)
		e = bundle_read_archive(t->arena, buf_str(&archive), &t->before,
		    diag);
	t->was = e == OK;
	buf_fini(&archive);
	return e;
}

static enum err
trial_read(struct trying *t, struct diag *diag)
{
	struct state_view *view;
	enum err e = replica_open_view(t->trial->replica, &view, diag);

	if (e != OK)
		return e;
	e = find_before(t, view, diag);
	if (e == OK)
		e = find_parts(t, view, diag);
	if (e == OK)
		e = table_read_all(view, STATE_TABLE_TARGET, STR(""), t->arena,
		    &t->targets, diag);
	if (e == OK)
		e = table_read_all(view, STATE_TABLE_CIRCUIT, STR(""), t->arena,
		    &t->circuits, diag);
	state_view_close(view);
	return e;
}

/* -- all of it --------------------------------------------------------------------- */

static enum apart_end
trial_once(struct trying *t, struct buf *said, struct diag *diag)
{
	struct apart apart;
	enum err e;

	windows_lock(t->trial->windows);
	e = apart_begin(&apart, try_all, t, t->trial->ms,
	    TRIAL_CPU_S + LIMIT_COMPILE_CPU_S, diag);
	windows_unlock(t->trial->windows);
	return e == OK ? apart_end(&apart, said) : APART_BROKEN;
}

static struct value
not_tried(struct arena *arena, const char *why)
{
	return wire_object(arena, (struct wire_field[]){
	    { "why_not", value_string_c(arena_strdup(arena, why)) },
	    { NULL, VALUE_UNDEF } });
}

struct value
trial_run(const struct trial *trial, struct arena *arena)
{
	struct trying t = { .trial = trial, .arena = arena_new() };
	enum apart_end end = APART_HANGS;
	struct value found = VALUE_UNDEF;
	struct buf said = { 0 };
	struct diag diag = { 0 };

	if (trial_read(&t, &diag) != OK) {
		found = not_tried(arena, diag.text);
	} else if (t.targets.len + t.circuits.len != 0 &&
	    !(t.was && str_eq_c(t.active.sha256, trial->sha256))) {
		for (int i = 0; i < APART_TRIES && end == APART_HANGS; i++) {
			buf_clear(&said);
			end = trial_once(&t, &said, &diag);
		}
		if (end != APART_DONE)
			found = not_tried(arena, diag.text[0] != '\0' ?
			    diag.text : "it took too long, or too much memory");
		else if (said.len != 0 && value_from_json(arena, buf_str(&said),
		    NULL, &found, &diag) != OK)
			found = not_tried(arena, diag.text);
	}
	buf_fini(&said);
	arena_free(t.arena);
	return found;
}
