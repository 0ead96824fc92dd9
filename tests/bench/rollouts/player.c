/* Plays bundle versions on a simulated fleet, for bench_rollouts.py.
 *
 * Standard input has one JSON object per line. The first describes the fleet and the active
 * `bundle`, which runs for a `period` to record history. Each later line is a job that starts
 * from that state, in a forked process, and prints one line:
 *
 *   {bundle, period, only}     applies the bundle at once, to the objects with those keys
 *   {bundle, period, rollout}  plays a rollout that starts from that row
 *
 * A period is {seconds, load: [[second, factor], ...], faults: [{keys, from_s, to_s, ...}]}.
 * Every verdict comes from production code. Only the order of the steps is repeated here,
 * because the state machine's database cannot be forked. */
#include <stdio.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

#include "api/wire/wire.h"
#include "decision/backtest/backtest.h"
#include "decision/rollout/analysis.h"
#include "fleet.h"
#include "storage/state/state.h"

enum { LINE_MAX_BYTES = 1 << 20, SLOT_S = 10 };

struct player {
	struct arena *arena, *tick_scratch;
	struct fleet fleet;
	struct policy_active active, candidate;
	struct buf blocks; /* The recorded metrics. */
	VEC(struct value) history;
	struct row_rollout rollout; /* Its verdict is pending while it goes on. */
	struct rollout_analysis *analysis; /* NULL without a rollout. */
	struct buf totals[FLEET_OBJECTS_MAX]; /* JSON arrays, one for each slot. */
	int64_t start_s;
};

#define ROLLOUT_UPDATE(p, ...) \
	row_rollout_read(value_copy((p)->arena, \
			     ROW_REWRITE((p)->fleet.scratch, (p)->rollout.raw, rollout, \
				 __VA_ARGS__)), \
	    &(p)->rollout)

static const char *
copy_text(struct arena *arena, struct value text)
{
	return arena_strndup(arena, text.text, text.len);
}

/* Compiles {modules, data, scaling, circuit}, or returns NULL. */
static const struct policy *
compile(struct arena *arena, struct value v)
{
	struct value modules = wire_get(v, "modules");
	struct rego_source *sources = arena_array(arena, modules.len, sizeof(*sources));
	const struct bundle bundle = { .sources = sources,
		.n_sources = modules.len,
		.n_policies = modules.len,
		.data = wire_get(v, "data"),
		.scaling = copy_text(arena, wire_get(v, "scaling")),
		.circuit = copy_text(arena, wire_get(v, "circuit")) };
	struct rego_errors errors = { .arena = arena };
	struct policy *policy;
	struct diag diag = { 0 };

	for (uint32_t i = 0; i < modules.len; i++)
		sources[i] = (struct rego_source){ .file = copy_text(arena, modules.pairs[i].key),
			.text = value_str(modules.pairs[i].val),
			.version = rego_default_policy.version };
	return policy_new(&bundle, &policy, &errors, &diag) == OK ? policy : NULL;
}

/* The environment */

static bool
is_listed(struct value keys, const struct fleet_object *object)
{
	for (uint32_t i = 0; i < keys.len; i++)
		if (str_eq_c(value_str(keys.items[i]), object->key))
			return true;
	return false;
}

static double
interpolate(struct value points, double at_s)
{
	double from_s = 0, from = 1;

	for (uint32_t i = 0; i < points.len; i++) {
		double to_s = value_to_double(points.items[i].items[0]);
		double to = value_to_double(points.items[i].items[1]);

		if (at_s < to_s)
			return from + (to - from) * (at_s - from_s) / (to_s - from_s);
		from_s = to_s;
		from = to;
	}
	return from;
}

static void
set_conditions(struct fleet *f, struct value period, double at_s)
{
	struct value faults = wire_get(period, "faults");
	double load = interpolate(wire_get(period, "load"), at_s);

	for (size_t i = 0; i < f->n; i++)
		f->objects[i].conditions = (struct fleet_conditions){ .load = load };
	for (uint32_t k = 0; k < faults.len; k++) {
		struct value fault = faults.items[k];

		if (at_s < fleet_number(fault, "from_s") || at_s >= fleet_number(fault, "to_s"))
			continue;
		for (size_t i = 0; i < f->n; i++)
			if (is_listed(wire_get(fault, "keys"), &f->objects[i]))
				f->objects[i].conditions = (struct fleet_conditions){ load,
					fleet_number(fault, "errors"),
					fleet_number(fault, "delay_ms"),
					fleet_number(fault, "capacity") };
	}
}

/* The leader */

static void
end_step(struct player *p, enum row_verdict verdict, const char *reason)
{
	if (verdict != ROW_VERDICT_PASSED || p->rollout.step == ROW_STEP_ALL) {
		ROLLOUT_UPDATE(p, .verdict = row_enum_value(ROW_ENUM_verdict, (int)verdict),
		    .reason = wire_text_c(reason));
		return;
	}
	ROLLOUT_UPDATE(p, .step = row_enum_value(ROW_ENUM_step, (int)p->rollout.step + 1),
	    .since = value_int(p->fleet.now_s * NS_PER_S),
	    .comparison = value_object_from(NULL, 0));
	if (p->rollout.step != ROW_STEP_ALL)
		return;
	ROLLOUT_UPDATE(p, .phase = row_enum_value(ROW_ENUM_phase, ROW_DONE),
	    .watch_until = value_int(p->rollout.since +
		(int64_t)p->rollout.rules.watch_s * NS_PER_S));
	fleet_distribute(&p->fleet, p->candidate.policy);
}

static void
run_tick(struct player *p, enum row_object kind, int64_t period_s)
{
	struct fleet *f = &p->fleet;
	struct tick tick = tick_init(f->windows, (f->now_s - TICK_LATE_S) * NS_PER_S,
	    period_s * NS_PER_S, &p->active);
	struct rollout_judgment judgment;

	if (tick.tick_ns % tick.period_ns != 0)
		return;
	tick.learn = true;
	tick.scratch = p->tick_scratch;
	if (p->analysis != NULL)
		rollout_analysis_sync(p->analysis, &p->rollout, LEVEL_REGION, 1);
	for (struct fleet_object *o = f->objects; o < f->objects + f->n; o++) {
		struct rollout_subject subject = { .kind = kind,
			.row = o->driver.row,
			.key = str_from_c(o->key),
			.baseline = p->active,
			.candidate = p->candidate };
		struct tick_result result;

		if (o->skipped || o->driver.kind != kind)
			continue;
		subject.treated = state_rollout_is_watching(&p->rollout) ||
		    state_rollout_controls(&p->rollout, subject.key, subject.row);
		if (p->analysis != NULL)
			rollout_analysis_begin(p->analysis, &subject, &tick);
		fleet_decide(o, &tick, f->scratch, &result);
		if (p->analysis != NULL)
			rollout_analysis_compare(p->analysis, &result, &tick, f->scratch);
	}
	if (p->analysis == NULL || kind != ROW_TARGET)
		return;
	rollout_analysis_judge(p->analysis, p->active.policy, &tick, f->scratch, &judgment);
	ROLLOUT_UPDATE(p, .comparison = judgment.comparison, .canary = judgment.canary);
	if (judgment.verdict != ROW_VERDICT_PENDING)
		end_step(p, judgment.verdict, judgment.reason);
}

/* Records what a controller keeps: metric blocks, decisions, and sizes once a minute. */
static void
record_history(struct player *p)
{
	struct fleet *f = &p->fleet;
	struct value tick = value_int(f->now_s * NS_PER_S), sizes = VALUE_UNDEF;

	window_store_write_block(f->windows,
	    &(struct block_span){
		f->now_s - WINDOW_INTERVAL_S, WINDOW_INTERVAL_S, WINDOW_INTERVAL_S },
	    false, &p->blocks);
	for (const struct fleet_object *o = f->objects; o < f->objects + f->n; o++) {
		const struct value size[] = { value_int(o->service.replicas.size),
			value_int(o->service.replicas.ready) };
		struct value key = value_string_c(o->key);

		if (o->driver.kind != ROW_TARGET)
			continue;
		avec_push(p->arena, &p->history,
		    ROW_WRITE(p->arena, decision, .key = key, .tick = tick, .before = size[0],
			.desired = value_int(o->observed.requested)));
		sizes = value_object_with(p->arena, sizes, key,
		    value_copy(p->arena, value_array(size, ARRAY_LEN(size))));
	}
	if (f->now_s % BLOCK_MINUTE_S == 0)
		avec_push(p->arena, &p->history,
		    ROW_WRITE(p->arena, history_entry,
			.checkpoint = ROW_WRITE(p->arena, checkpoint, .tick = tick,
			    .observed = sizes)));
}

static struct value
list_rows(struct player *p, enum row_object kind)
{
	VEC(struct value) rows = { 0 };

	for (size_t i = 0; i < p->fleet.n; i++)
		if (p->fleet.objects[i].driver.kind == kind)
			avec_push(p->arena, &rows, p->fleet.objects[i].driver.row);
	return value_array(rows.items, rows.n);
}

static void
replay(struct player *p)
{
	const struct backtest_options options = { .to_s = p->fleet.now_s,
		.from_s = p->fleet.now_s - (int64_t)p->rollout.rules.replay_s,
		.period_s = WINDOW_INTERVAL_S,
		.rules = p->rollout.rules };
	struct backtest_verdict result;
	struct backtest *backtest;

	MUST(backtest_new(&options, list_rows(p, ROW_TARGET), &backtest, NULL) == OK);
	MUST(backtest_add_circuits(backtest, list_rows(p, ROW_CIRCUIT), NULL) == OK);
	for (size_t i = 0; i < p->history.n; i++)
		MUST(backtest_add_history(backtest, p->history.items[i], NULL) == OK);
	backtest_begin(backtest, p->active.policy, p->candidate.policy);
	MUST(backtest_add_metrics(backtest, buf_str(&p->blocks), NULL) == OK);
	backtest_end(backtest);
	backtest_judge(backtest, &p->rollout, p->arena, &result);
	MUST(result.verdict != ROW_VERDICT_INCONCLUSIVE);
	end_step(p, result.verdict, result.reason);
	backtest_free(backtest);
}

/* Jobs */

static void
record_totals(struct player *p)
{
	for (size_t i = 0; i < p->fleet.n; i++) {
		struct fleet_totals *t = &p->fleet.objects[i].totals;

		if (!p->fleet.objects[i].skipped)
			buf_printf(&p->totals[i], "%s[%.0f,%.2f,%.0f,%.0f,%.0f]",
			    p->totals[i].len == 0 ? "" : ",", t->calls, t->bad, t->replica_s,
			    t->dead_calls, t->dead_sent);
		*t = (struct fleet_totals){ .calls = 0 };
	}
}

static void
run_period(struct player *p, struct value period, void (*end_slot)(struct player *))
{
	int64_t seconds = (int64_t)fleet_number(period, "seconds");

	p->start_s = p->fleet.now_s;
	for (int64_t at_s = 0; at_s < seconds && p->rollout.verdict == ROW_VERDICT_PENDING;
	    at_s++) {
		set_conditions(&p->fleet, period, (double)at_s);
		fleet_serve(&p->fleet);
		run_tick(p, ROW_CIRCUIT, TICK_CIRCUIT_S);
		run_tick(p, ROW_TARGET, TICK_SCALE_S);
		if (p->fleet.now_s % SLOT_S == 0)
			end_slot(p);
	}
}

static void
print_result(struct player *p)
{
	struct buf rollout = { 0 };

	value_to_json(p->rollout.known ? p->rollout.raw : VALUE_NIL, JSON_COMPACT, &rollout);
	printf("{\"seconds\":%lld,\"rollout\":%s,\"totals\":{",
	    (long long)(p->fleet.now_s - p->start_s), buf_cstr(&rollout));
	for (size_t i = 0; i < p->fleet.n; i++)
		printf("%s\"%s\":[%s]", i == 0 ? "" : ",", p->fleet.objects[i].key,
		    buf_cstr(&p->totals[i]));
	puts("}}");
	buf_fini(&rollout);
}

static void
run_job(struct player *p, struct value job)
{
	p->candidate = (struct policy_active){ compile(p->arena, wire_get(job, "bundle")), 2, 2 };
	if (p->candidate.policy == NULL) {
		puts("null");
		return;
	}
	fleet_subscribe(&p->fleet, p->active.policy, p->candidate.policy);
	row_rollout_read(wire_get(job, "rollout"), &p->rollout);
	for (struct fleet_object *o = p->fleet.objects; o < p->fleet.objects + p->fleet.n; o++) {
		o->totals = (struct fleet_totals){ .calls = 0 };
		o->skipped = !p->rollout.known && !is_listed(wire_get(job, "only"), o);
	}
	if (p->rollout.known) {
		p->analysis = rollout_analysis_new();
		replay(p);
	} else {
		p->active = p->candidate;
		fleet_distribute(&p->fleet, p->active.policy);
	}
	run_period(p, wire_get(job, "period"), record_totals);
	print_result(p);
}

static struct value
parse_line(struct arena *arena, const char *line)
{
	struct value v;

	MUST(value_from_json(arena, str_from_c(arena_strdup(arena, line)), NULL, &v, NULL) == OK);
	return v;
}

int
main(void)
{
	static char line[LINE_MAX_BYTES];
	static struct player p;
	struct value config;

	if (fgets(line, sizeof(line), stdin) == NULL)
		return EXIT_FAILURE;
	p.arena = arena_new();
	p.tick_scratch = arena_new();
	config = parse_line(p.arena, line);
	p.active = (struct policy_active){ compile(p.arena, wire_get(config, "bundle")), 1, 1 };
	MUST(p.active.policy != NULL);
	fleet_init(&p.fleet, config, p.arena);
	fleet_subscribe(&p.fleet, p.active.policy, p.active.policy);
	fleet_distribute(&p.fleet, p.active.policy);
	run_period(&p, wire_get(config, "period"), record_history);
	while (fgets(line, sizeof(line), stdin) != NULL) {
		pid_t pid = fork();
		int status;

		if (pid == 0) {
			run_job(&p, parse_line(p.arena, line));
			_exit(fflush(stdout) != 0);
		}
		if (pid < 0 || waitpid(pid, &status, 0) != pid || status != 0)
			return EXIT_FAILURE;
	}
	return EXIT_SUCCESS;
}
