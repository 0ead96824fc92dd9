/* A tick's worker: reads one view of the state, and decides each object of it by the
 * windows of now. */
#include "base/resource_limits.h"
#include "controller/bundles/validate.h"
#include "controller/evaluator/cpu_budget.h"
#include "controller/evaluator/internal.h"
#include "controller/evaluator/status_cache.h"
#include "controller/replica/eval_inputs.h"
#include "controller/replica/history_writer.h"
#include "controller/rollout/analysis.h"

/* The compiled policy of a region; the worker's own. */
struct region {
	char *name;
	struct pipeline_active active; /* without a policy where it is broken */
	struct pipeline_policy *policy; /* the same, and ours */
	char external[SHA256_HEX_SIZE]; /* digest of the documents it sees */
	struct rollout rollout; /* the version that is on its way there */
	struct history_writer *past; /* keeps what its decisions name; or NULL */
	uint64_t job; /* number of the one that looked at it last */
	int64_t spent_ns; /* by the job in hand, on its objects */
	bool quiet; /* it does not decide: the log need not know */
	struct share shares[TICK_KINDS];
	bool told_slow;
	bool taped; /* the job in hand made a decision that the history keeps */
};

/* -- on the worker: policies -------------------------------------------------------- */

static void
region_load(struct region *region, struct state_view *view,
    const struct row_active *active, struct value external)
{
	struct arena *arena = arena_new();
	struct rego_errors errors = { .arena = arena };
	struct buf why = { 0 };
	struct diag diag = { 0 };

	if (compile_active_bundle(view, active, external, &region->policy,
		&errors, &diag) != OK) {
		if (errors.list.n != 0)
			rego_errors_format(&errors, &why);
		else
			buf_add_c(&why, diag.text);
		log_error("region %s: version %llu cannot decide: %s",
		    region->name, (unsigned long long)active->version,
		    buf_cstr(&why));
	} else if (!region->quiet) {
		log_info("region %s: version %llu decides", region->name,
		    (unsigned long long)active->version);
	}
	buf_fini(&why);
	arena_free(arena);
}

/* Reads anew what decides in the region, where that changed. */
static void
region_renew(struct region *region, struct state_view *view)
{
	struct str name = str_from_c(region->name);
	struct arena *arena = arena_new();
	char digest[SHA256_HEX_SIZE] = "";
	struct value row = VALUE_UNDEF, external = VALUE_UNDEF;
	struct row_active active;
	struct diag diag = { 0 };
	enum err e;

	IGNORE_RESULT(state_active(view, name, arena, &row, &diag));
	row_active_read(row, &active);
	e = state_external(view, name, arena, NULL, digest, &diag);
	rollout_renew(&region->rollout, view, region->name, &active.rollout, digest);
	if (e == OK && active.activation == region->active.activation &&
	    strcmp(digest, region->external) == 0)
		goto out;
	pipeline_policy_free(region->policy);
	region->policy = NULL;
	region->told_slow = false;
	memcpy(region->external, digest, sizeof(digest));
	if (e == OK && active.activation != 0)
		e = state_external(view, name, arena, &external, digest, &diag);
	if (e != OK) {
		log_error("region %s: its documents cannot be read: %s",
		    region->name, diag.text);
		region->external[0] = '?'; /* again at the next tick */
	} else if (active.activation != 0) {
		region_load(region, view, &active, external);
		if (region->past != NULL && digest[0] != '\0')
			history_writer_cache_documents(region->past, digest,
			    external);
	}
	region->active = (struct pipeline_active){ .policy = region->policy,
		.version = active.version, .activation = active.activation,
		.external = region->external };
out:
	arena_free(arena);
}

/* The region as the job's view has it. */
static struct region *
region_of(const struct job *job, struct state_view *view, struct str name)
{
	struct evaluator *evaluator = job->evaluator;
	struct region *region = map_get(&evaluator->regions, name);

	if (region == NULL) {
		region = mem_zalloc(sizeof(*region));
		region->name = mem_memdup0(name.p, name.len);
		region->past = replica_history(evaluator->replica);
		IGNORE_RESULT(map_put(&evaluator->regions,
		    str_from(region->name, name.len), region));
	}
	if (region->job != job->number)
		region_renew(region, view);
	region->job = job->number;
	return region;
}

/* The job looked at all objects: regions where it met none are forgotten. */
static void
regions_sweep(const struct job *job)
{
	struct map *regions = &job->evaluator->regions;
	struct map_entry *entry;

	for (size_t i = 0; (entry = map_next(regions, &i)) != NULL;) {
		struct region *region = entry->data;

		if (region->job == job->number)
			continue;
		IGNORE_RESULT(map_delete(regions, entry->key));
		rollout_fini(&region->rollout);
		pipeline_policy_free(region->policy);
		for (size_t k = 0; k < TICK_KINDS; k++)
			share_fini(&region->shares[k]);
		mem_free(region->name);
		mem_free(region);
	}
}

/* -- on the worker: objects --------------------------------------------------------- */

/* All objects of a kind, one after the other. */
struct walk {
	struct job *job;
	struct state_view *view;
	enum row_object kind;
	struct pipeline_tick tick;
};

/* As the path of a document; in the job's arena, since policies change. */
static struct str
package_of(const struct job *job, const struct pipeline_policy *policy)
{
	const char *name = policy == NULL ? "" : job->kind == TICK_CIRCUITS ?
	    pipeline_policy_circuit(policy) : pipeline_policy_scaling(policy);
	char *path;

	if (strncmp(name, "data.", 5) != 0 ||
	    job->evaluator->logger.log == NULL)
		return STR("");
	path = arena_strdup(job->arena, name + 5);
	for (char *dot = path; (dot = strchr(dot, '.')) != NULL;)
		*dot = '/';
	return str_from_c(path);
}

/* What comes of it stays, in the job's arena; the row and all that was made on the way
 * does not. */
static void
decide_one(struct walk *walk, struct rollout *rollout, struct value row,
    struct str key, struct arena *arena)
{
	struct job *job = walk->job;
	struct pipeline_tick *tick = &walk->tick;
	enum row_object kind = job->kind == TICK_CIRCUITS ? ROW_CIRCUIT :
							    ROW_TARGET;
	struct outcome outcome = { .key = key, .tape = VALUE_UNDEF };

	rollout_begin(rollout, kind, row, key, tick);
	outcome.package = package_of(job, tick->active.policy);
	/* The windows are locked for one object at a time; the loop does not
	 * wait for them (feed.c). */
	windows_lock(job->evaluator->windows);
	if (job->kind == TICK_CIRCUITS) {
		pipeline_circuit(tick, row, arena, &outcome.result);
		outcome.summed = tick->tick_ns / NS_PER_S % SEEN_POINT_S == 0 &&
		    fleet_sums(windows_store(job->evaluator->windows), key,
			SEEN_POINT_S, tick->tick_ns / NS_PER_S, &outcome.sums);
	} else {
		outcome.observed = windows_get_observed(job->evaluator->windows,
		    key);
		pipeline_target(tick, row, &outcome.observed, arena,
		    &outcome.result);
	}
	rollout_take(rollout, kind, row, &outcome.result, tick, arena);
	if (job->tapes && value_defined(outcome.result.row) &&
	    !outcome.result.quiet)
		outcome.tape = pipeline_tape(tick,
		    windows_store(job->evaluator->windows), kind, row,
		    &outcome.observed, arena);
	windows_unlock(job->evaluator->windows);
	outcome.tape = value_copy(job->arena, outcome.tape);
	pipeline_keep(&outcome.result, job_logs(job, &outcome), job->arena);
	avec_push(job->arena, &job->outcomes, outcome);
}

/* Decides the object, if it is the region's turn; where there is no other region
 * it always is. */
static void
decide_in_turn(struct walk *walk, struct region *region, struct value row,
    struct str key, struct arena *arena)
{
	struct job *job = walk->job;
	struct share *share = &region->shares[job->kind];
	bool alone = job->evaluator->regions.n == 1;
	int64_t begin_ns, spent_ns;

	if (!alone && !share_allows(share, job->number, key, clock_mono_ns())) {
		avec_push(job->arena, &job->kept, key);
		return;
	}
	begin_ns = clock_thread_ns(); /* a busy machine makes no policy slow */
	decide_one(walk, &region->rollout, row, key, arena);
	spent_ns = clock_thread_ns() - begin_ns;
	region->spent_ns += spent_ns;
	region->taped |= value_defined(vec_last(&job->outcomes).tape);
	if (alone || !share_spend(share, key, spent_ns, clock_mono_ns()) ||
	    region->told_slow)
		return;
	region->told_slow = true;
	log_warn("region %s: its policy computes for longer than %d ms in a "
	    "tick: its objects are decided in turns, so that other regions do "
	    "not wait", region->name, LIMIT_REGION_CPU_MS);
}

static void
note_spent(struct job *job)
{
	struct map *regions = &job->evaluator->regions;
	struct map_entry *entry;

	for (size_t i = 0; (entry = map_next(regions, &i)) != NULL;) {
		struct region *region = entry->data;
		struct spent spent = { arena_strdup(job->arena, region->name),
			arena_strdup(job->arena, region->external),
			region->active.version, region->spent_ns };

		region->spent_ns = 0;
		if (region->job == job->number)
			avec_push(job->arena, &job->spent, spent);
	}
}

static void
keep_documents(const struct job *job)
{
	struct map_entry *entry;

	for (size_t i = 0;
	     (entry = map_next(&job->evaluator->regions, &i)) != NULL;) {
		struct region *region = entry->data;

		if (region->taped && region->past != NULL)
			history_writer_store_documents(region->past,
			    region->external);
		region->taped = false;
	}
}

/* What follows for versions that are on their way. */
static void
judge_rollouts(struct job *job, struct state_view *view,
    const struct pipeline_tick *tick)
{
	struct map *regions = &job->evaluator->regions;
	struct map_entry *entry;

	for (size_t i = 0; (entry = map_next(regions, &i)) != NULL;) {
		struct region *region = entry->data;
		struct state_command said[ROLLOUT_SAYS_MAX];

		if (region->job != job->number)
			region_renew(region, view); /* it has circuits alone */
		for (size_t n = rollout_judge(&region->rollout, region->policy, tick,
			 job->arena, said), k = 0; k < n; k++)
			avec_push(job->arena, &job->rollouts, said[k]);
	}
}

static void
decide_row(void *data, struct value row, struct arena *arena)
{
	struct walk *walk = data;
	struct job *job = walk->job;
	struct region *region;
	struct row_object_ref named;
	struct state_key parts;
	struct str key;

	row_object_ref_read(row, &named);
	job->newest_ns = MAX(job->newest_ns, named.tick);
	if (job->tick_ns == 0 || state_key_parse(named.key, &parts, NULL) != OK)
		return;
	region = region_of(job, walk->view, parts.region);
	walk->tick.active = region->active;
	key = str_from(arena_strndup(job->arena, named.key.p, named.key.len),
	    named.key.len);
	decide_in_turn(walk, region, row, key, arena);
}

static enum err
decide_all(struct job *job, struct state_view *view, struct diag *diag)
{
	bool targets = job->kind == TICK_TARGETS;
	struct walk walk = { .job = job, .view = view };
	struct pipeline_tick *tick = &walk.tick;
	struct value circuits;
	enum err e = OK;

	*tick = pipeline_tick_of(windows_store(job->evaluator->windows),
	    job->tick_ns, job->evaluator->plan.period_ns[job->kind], NULL);
	tick->queried = job->queried;
	tick->keeps_usual = job->usual;
	if (targets && job->tick_ns != 0) {
		e = table_read_all(view, STATE_TABLE_CIRCUIT, STR(""),
		    job->arena, &circuits, diag);
		if (e != OK)
			return e;
		pipeline_tick_circuits(tick, job->arena, circuits);
	}
	tick->scratch = arena_new();
	windows_lock(job->evaluator->windows);
	fleet_listen(windows_store(job->evaluator->windows),
	    clock_wall_ns() / NS_PER_S);
	windows_unlock(job->evaluator->windows);
	e = table_scan(view, targets ? STATE_TABLE_TARGET : STATE_TABLE_CIRCUIT,
	    decide_row, &walk, diag);
	if (e == OK && job->tick_ns != 0) {
		note_spent(job);
		keep_documents(job);
		if (targets)
			judge_rollouts(job, view, tick);
	}
	arena_free(tick->scratch);
	return e;
}

/* -- on another worker: what people ask --------------------------------------------- */

/* The windows of now and the policy that decides now: as the next tick of the
 * leader would, on any member, and nothing comes of it. */
struct value
evaluator_explain_circuit(struct windows *windows, struct state_view *view,
    struct value row, struct arena *arena)
{
	struct region region = { .quiet = true };
	struct pipeline_result result;
	struct pipeline_tick tick;
	struct row_object_ref named;
	struct state_key parts;
	struct diag diag = { 0 };

	row_object_ref_read(row, &named);
	if (state_key_parse(named.key, &parts, &diag) != OK)
		return VALUE_UNDEF;
	region.name = mem_memdup0(parts.region.p, parts.region.len);
	region_renew(&region, view);
	tick = pipeline_tick_of(windows_store(windows),
	    latest_tick_ns(named.tick), NS_PER_S, &region.active);
	rollout_begin(&region.rollout, ROW_CIRCUIT, row, named.key, &tick);
	tick.look = true;
	windows_lock(windows);
	pipeline_circuit(&tick, row, arena, &result);
	windows_unlock(windows);
	pipeline_policy_free(region.policy);
	rollout_fini(&region.rollout);
	mem_free(region.name);
	return result.look;
}

/* -- on the worker: all of it ------------------------------------------------------- */

static void
watch_for(const struct walk *walk, const struct pipeline_policy *policy,
    struct value row, struct arena *arena)
{
	struct signal_watch watch;

	if (!pipeline_watch(policy, walk->kind, row, arena, &watch))
		return;
	windows_lock(walk->job->evaluator->windows);
	fleet_watch(windows_store(walk->job->evaluator->windows), &watch);
	windows_unlock(walk->job->evaluator->windows);
}

/* Every member keeps the windows that the leader reads: it may lead next. Those of a version
 * that is on its way are full when it comes to decide. */
static void
watch_row(void *data, struct value row, struct arena *arena)
{
	struct walk *walk = data;
	const struct region *region;
	struct row_object_ref named;
	struct state_key parts;

	row_object_ref_read(row, &named);
	if (state_key_parse(named.key, &parts, NULL) != OK)
		return;
	region = region_of(walk->job, walk->view, parts.region);
	watch_for(walk, region->policy, row, arena);
	if (region->rollout.policy != NULL)
		watch_for(walk, region->rollout.policy, row, arena);
}

static enum err
watch_all(struct job *job, struct state_view *view, struct diag *diag)
{
	struct walk walk = { .job = job, .view = view, .kind = ROW_TARGET };
	enum err e;

	windows_lock(job->evaluator->windows);
	fleet_watch_begin(windows_store(job->evaluator->windows));
	windows_unlock(job->evaluator->windows);
	e = table_scan(view, STATE_TABLE_TARGET, watch_row, &walk, diag);
	walk.kind = ROW_CIRCUIT;
	if (e == OK)
		e = table_scan(view, STATE_TABLE_CIRCUIT, watch_row, &walk,
		    diag);
	if (e != OK)
		return e; /* what was watched still is */
	regions_sweep(job);
	windows_lock(job->evaluator->windows);
	fleet_watch_end(windows_store(job->evaluator->windows));
	windows_unlock(job->evaluator->windows);
	return OK;
}

void
job_run(void *data)
{
	struct job *job = data;
	struct state_view *view;
	enum err e;

	e = replica_open_view(job->evaluator->replica, &view, &job->diag);
	if (e == OK) {
		e = job->watch ? watch_all(job, view, &job->diag) :
				 decide_all(job, view, &job->diag);
		state_view_close(view);
	}
	job->failed = e != OK;
}
