/* The actuator: targets that name this agent are set by the operator's hook, and
 * observed by another program; or Kubernetes does both, and all that is said here
 * of the hook holds for its API server (kube.h). One run of each per target at a
 * time.
 *
 * Invariants:
 *  1. A decision never runs after a newer one, by (timeline, revision).
 *  2. One that was done is not done again, after a restart neither: on disk
 *     stands the newest that was done, and whether another was begun since.
 *  3. A decision that asks for what was done last needs no run, unless another
 *     was begun in between.
 *  4. A failing hook is tried again, later and later; a newer decision does not
 *     wait for that.
 *  5. Of a target whose actuator is chosen by labels nothing is begun without
 *     the lease: the copy's newest names this agent, and the leader confirmed
 *     that token to a question asked less than WIRE_LEASE_GIVE_UP_MS ago: the
 *     new process looks itself, right before it becomes the hook, since this
 *     one may have stood still in between. The machine's sleep counts. What
 *     was done by others meanwhile is in the row, and under another token
 *     nothing that stands on this disk proves that a run is not needed.
 *     A target that names the agent is as safe from a second process with the
 *     same id: the leader lets one of them (contact_is_sole).
 *  6. What was decided is never reported as observed, nor is an old
 *     observation reported as a new one.
 *  7. A new target whose size nobody said is not made smaller: what runs there
 *     is taken over by the first decision.
 *  8. What was done is done again while something else has moved the target
 *     (level.h), by who did it and under the same token. Who holds the lease
 *     now, and did not do it, asks for a new revision of it first. */
#include <inttypes.h>
#include <stdio.h>

#include "agent/actuator/kubernetes_client.h"
#include "agent/actuator/drift.h"
#include "agent/state/bundle_cache.h"

enum {
	DONE_FILE_MAX = 256,
	OBSERVED_INTERVALS = 2, /* that an observation is good for, and */
	OBSERVED_SLACK_MS = 2000, /* so much more */
	LOGGED_MAX = 3500, /* bytes of a program's standard error in the log */
	TELL_S = 30, /* what was told is told again, for new controllers */
	REASON_MAX = 1000, /* bytes of it that a hook is told */
	BLIND_TELL_S = 60, /* that an observer still fails is logged again */
};

struct decision {
	uint64_t timeline, revision, desired;
};

struct set { /* one target that names this agent */
	struct agent *agent;
	char *key;
	bool wanted; /* the copy names us */
	bool enforce; /* and we may act */
	bool unsaid; /* neither an operator nor a decision said its size yet */
	bool looked; /* the observer ended once, whatever a program said */
	bool leased; /* chosen by labels: */
	int64_t until_ns; /* clock_boot_ns; nothing is begun after it */
	uint64_t hold_ms; /* as the lease says */
	uint64_t token; /* of `done` and `begun`: the lease's, or the row's
			 * fence where the actuator is named */
	struct decision want, running, done; /* done.revision 0 = nothing */
	struct decision others; /* the newest done by any holder, as known */
	uint64_t running_token; /* under which `running` was begun */
	bool begun; /* a run began after `done`, and did not end well */
	bool ours; /* `done` was our own, under this token */
	uint64_t asked; /* revision of the newest that an operator asked for */
	struct level level; /* is it still as it was done? */
	bool has_observed;
	uint64_t observed, ready; /* ready: ACTUATOR_UNSAID, or of these */
	int64_t observed_ns, observed_mono_ns;
	bool crossed; /* the observer and a run of the hook overlap */
	bool setting, observing; /* a run is under way */
	bool tried; /* Kubernetes was asked whether it may be set */
	struct hook *observer; /* the program, to be killed */
	int64_t blind_ns; /* monotonic, when its failure was logged; or 0 */
	unsigned failures;
	/* How the last run ended, for controllers; `result` NULL = none did. */
	struct {
		const char *result;
		int status, signal;
		struct decision of;
		int64_t time_ns, told_ns; /* told: monotonic; 0 = not yet */
		char *errors;
	} run;
	bool waiting; /* until `running` is tried again */
	struct net_timer *retry;
	bool closing;
};

struct actuator {
	struct map sets; /* key -> struct set */
	struct kube *kube; /* NULL: programs do it */
	struct net_timer *observe;
	bool told_full;
};

/* The set is gone when neither program runs any more. */
static void
set_close(struct set *set)
{
	set->closing = true;
	net_timer_free(set->retry);
	set->retry = NULL;
	if (set->observer != NULL)
		hook_kill(set->observer);
	if (set->setting || set->observing)
		return;
	mem_free(set->run.errors);
	mem_free(set->key);
	mem_free(set);
}

static bool
is_newer(const struct decision *a, const struct decision *b)
{
	return a->timeline > b->timeline ||
	    (a->timeline == b->timeline && a->revision > b->revision);
}

/* -- what was done, on disk ----------------------------------------------- */

/* Appends the file's path; false where nothing is kept. */
static bool
done_path(const struct set *set, struct buf *path)
{
	const char *directory = set->agent->config->directory;
	char hex[SHA256_HEX_SIZE];

	if (directory[0] == '\0')
		return false;
	sha256_hex(set->key, strlen(set->key), hex);
	buf_printf(path, "%s/done-%.32s", directory, hex);
	return true;
}

/* A file that cannot be read is as good as none: the hook runs once more. */
static void
done_load(struct set *set)
{
	struct buf path = { 0 }, text = { 0 };
	struct decision done;
	uint64_t token = 0; /* older files have none, */
	int begun, settled = 0; /* nor this */

	if (done_path(set, &path) && file_read(buf_cstr(&path), DONE_FILE_MAX,
	    &text, NULL) == OK && sscanf(buf_cstr(&text), "1 %" SCNu64 " %"
	    SCNu64 " %" SCNu64 " %d %" SCNu64 " %d", &done.timeline,
	    &done.revision, &done.desired, &begun, &token, &settled) >= 4) {
		set->done = done;
		set->token = token;
		set->begun = begun != 0;
		set->ours = true;
	}
	level_begin(&set->level, settled != 0, clock_mono_ns());
	buf_fini(&path);
	buf_fini(&text);
}

static void
done_save(const struct set *set)
{
	struct buf path = { 0 }, text = { 0 };
	struct diag diag = { 0 };

	/* "1" is the format. */
	buf_printf(&text,
	    "1 %" PRIu64 " %" PRIu64 " %" PRIu64 " %d %" PRIu64 " %d\n",
	    set->done.timeline, set->done.revision, set->done.desired,
	    set->begun, set->token, set->level.settled);
	if (done_path(set, &path) && file_write_atomic(buf_cstr(&path),
	    text.data, text.len, &diag) != OK)
		log_warn("%s: what was done is not kept, and may be done again "
		    "after a restart: %s: %s", set->key, diag.file, diag.text);
	buf_fini(&path);
	buf_fini(&text);
}

/* -- the hook ------------------------------------------------------------- */

static void set_run(struct set *set);
static void set_observe(struct set *set);

static void
set_retry(void *data)
{
	struct set *set = data;

	set->waiting = false;
	set_run(set);
}

static void
set_failed(struct set *set)
{
	set->waiting = true;
	net_timer_start(set->retry, (uint64_t)level_retry_ms(set->failures++),
	    0);
}

static const char *
result_name(enum err e, int signal)
{
	switch (e) {
	case OK:
		return "ok";
	case ERR_TIMEOUT:
		return "timeout";
	case ERR_REFUSED:
		return "exit";
	case ERR_DENIED:
		return "failed";
	default:
		return signal != 0 ? "killed" : "not_started";
	}
}

static void
run_keep(struct set *set, const struct hook_result *result)
{
	mem_free(set->run.errors);
	set->run.result = result_name(result->e, result->signal);
	set->run.status = result->status;
	set->run.signal = result->signal;
	set->run.of = set->running;
	set->run.time_ns = clock_wall_ns();
	set->run.told_ns = 0;
	set->run.errors = mem_memdup0(result->errors.p, result->errors.len);
	utf8_mend(set->run.errors);
	metric_add(set->agent->metrics, METRIC_HOOK_RUNS, set->key,
	    set->run.result, 1);
}

static struct value
token_value(const struct set *set, struct arena *arena)
{
	return set->leased ? wire_u64(arena, set->token) : VALUE_UNDEF;
}

struct value
actuator_hooks(const struct agent *agent, struct arena *arena)
{
	const struct map *sets = &agent->actuator->sets;
	struct value *list = arena_array(arena, sets->n, sizeof(*list));
	int64_t now = clock_mono_ns();
	struct map_entry *e;
	size_t i = 0, n = 0;

	while ((e = map_next(sets, &i)) != NULL) {
		struct set *set = e->data;

		if (!set->wanted || set->run.result == NULL ||
		    (set->run.told_ns != 0 &&
		    now - set->run.told_ns < TELL_S * NS_PER_S))
			continue;
		set->run.told_ns = now;
		list[n++] = wire_object(arena, WIRE_FIELDS(hook,
		    .key = value_string_c(set->key),
		    .result = value_string_c(set->run.result),
		    .status = value_int(set->run.status),
		    .signal = set->run.signal == 0 ? VALUE_UNDEF :
			value_int(set->run.signal),
		    .failures = value_int(set->failures),
		    .desired = wire_u64(arena, set->run.of.desired),
		    .revision = wire_u64(arena, set->run.of.revision),
		    .time = value_int(set->run.time_ns),
		    .token = token_value(set, arena),
		    .errors = value_string_c(arena_strdup(arena,
			set->run.errors))));
	}
	return value_array(list, n);
}

/* The run in hand ended well. Under another token others may have set it
 * since. */
static void
set_done(struct set *set)
{
	bool same = set->token == set->running_token;

	set->done = set->running;
	set->begun = !same;
	set->ours = same;
	set->failures = 0;
	level_begin(&set->level, false, clock_mono_ns());
	done_save(set);
}

static void
hook_done(void *owner, const struct hook_result *result)
{
	char how[HOOK_TEXT_MAX];
	struct set *set = owner;

	set->setting = false;
	if (result->e == OK)
		set_done(set);
	if (!set->closing && !set->wanted) { /* it only waited for its end */
		IGNORE_RESULT(map_delete(&set->agent->actuator->sets,
		    str_from_c(set->key)));
		set->closing = true;
	}
	if (set->closing) {
		set_close(set);
		return;
	}
	if (result->e == ERR_CANCELLED) {
		log_warn("%s: the lease was over before the hook of revision "
		    "%" PRIu64 " began", set->key, set->running.revision);
		set_run(set); /* it may be confirmed by now */
		return;
	}
	run_keep(set, result);
	if (result->e == OK) {
		log_info("%s: set to %" PRIu64 " by revision %" PRIu64,
		    set->key, set->running.desired, set->running.revision);
	} else {
		log_warn("%s: hook failed (%s): " STR_FMT, set->key,
		    hook_result_text(result, how),
		    (int)MIN(result->errors.len, (size_t)LOGGED_MAX),
		    result->errors.p);
		set_failed(set);
	}
	set_run(set); /* a newer one may wait */
	set_observe(set); /* what came of it? */
}

static struct value
ready_value(const struct set *set, struct arena *arena)
{
	return set->has_observed && set->ready != ACTUATOR_UNSAID ?
	    wire_u64(arena, set->ready) : VALUE_UNDEF;
}

static void
hook_input(const struct set *set, struct buf *out)
{
	struct agent *agent = set->agent;
	struct arena *arena = arena_new();
	const struct row_target *row = copy_target(agent->copy,
	    str_from_c(set->key));
	struct str reason = str_from(row->reason.p,
	    MIN(row->reason.len, (size_t)REASON_MAX));
	char time[RFC3339_MAX];

	reason.len = utf8_invalid_at(reason); /* a rune may be cut */

	clock_format_rfc3339(clock_wall_ns(), time);
	value_to_json(wire_object(arena, WIRE_FIELDS(scale,
	    .target = value_string_c(set->key),
	    .desired = wire_u64(arena, set->want.desired),
	    .previous = set->done.revision != 0 ?
		wire_u64(arena, set->done.desired) : VALUE_UNDEF,
	    .observed = set->has_observed ?
		wire_u64(arena, set->observed) : VALUE_UNDEF,
	    .ready = ready_value(set, arena),
	    .revision = wire_u64(arena, set->want.revision),
	    .timeline = wire_u64(arena, set->want.timeline),
	    .token = wire_u64(arena, set->token),
	    .reason = row_text(reason),
	    .time = value_string_c(time))), JSON_COMPACT, out);
	buf_add_byte(out, '\n');
	arena_free(arena);
}

/* -- the file ------------------------------------------------------------- */

/* DIRECTORY/REGION/NAMESPACE/KIND/NAME.json; false for a key that would leave
 * the directory. */
static bool
file_path(const struct set *set, struct buf *path)
{
	const char *directory = set->agent->config->scale_directory;

	buf_printf(path, "%s/%s.json", directory, set->key);
	return strstr(buf_cstr(path) + strlen(directory), "/.") == NULL;
}

/* What the hook would be told, for whoever reads files. */
static enum err
set_write(struct set *set, struct diag *diag)
{
	struct buf path = { 0 }, text = { 0 };
	char *slash;
	enum err e = OK;

	hook_input(set, &text);
	if (file_path(set, &path)) {
		slash = strrchr(buf_cstr(&path), '/');
		*slash = '\0';
		e = file_make_dirs(path.data, diag);
		*slash = '/';
	} else {
		e = err_set(diag, ERR_INVAL, "its key is no name for a file");
	}
	if (e == OK)
		e = file_write_atomic(path.data, text.data, text.len, diag);
	buf_fini(&path);
	buf_fini(&text);
	return e;
}

static bool
has_directory(const struct set *set)
{
	const char *directory = set->agent->config->scale_directory;

	return directory != NULL && directory[0] != '\0';
}

/* -- both ----------------------------------------------------------------- */

/* How long the hook may take: as the target says, and while the lease holds, on
 * which the leader counts. */
static uint64_t
hook_limit_ms(const struct set *set)
{
	uint64_t ms = set->agent->config->hook_ms;
	uint64_t said_ms =
	    copy_target(set->agent->copy, str_from_c(set->key))->spec.hook_ms;

	if (said_ms != 0)
		ms = MIN(ms, said_ms);
	return set->leased ? MIN(ms, set->hold_ms - MIN(set->hold_ms,
	    (uint64_t)WIRE_LEASE_GIVE_UP_MS)) : ms;
}

/* Is anything there that sets a target, or one that observes it, besides a file? */
static bool
has_hook(const struct agent_config *config)
{
	return config->kubernetes || config->on_scale.n != 0;
}

static bool
has_observer(const struct agent_config *config)
{
	return config->kubernetes || config->observe.n != 0;
}

/* Sets the target or else observes it; 0 = at any time. */
static enum err
set_start(struct set *set, bool sets, int64_t until_ns, hook_fn *fn,
    struct hook **ret, struct diag *diag)
{
	const struct agent_config *said = set->agent->config;
	struct kube *kube = set->agent->actuator->kube;
	unsigned ms = (unsigned)(sets ? hook_limit_ms(set) : said->hook_ms);
	struct hook_config config = {
		.argv = (char *const *)(uintptr_t)(sets ? said->on_scale.items :
		    said->observe.items),
		.timeout_ms = ms,
		.until_ns = until_ns,
		.mute = sets,
		.fn = fn,
		.owner = set,
	};
	struct buf input = { 0 };
	enum err e;

	if (kube != NULL) {
		struct kube_run run = {
			.job = sets ? WORKLOAD_SET : WORKLOAD_OBSERVE,
			.key = set->key,
			.desired = set->want.desired,
			.until_ns = until_ns,
			.timeout_ms = ms,
			.fn = fn,
			.owner = set,
		};

		return kube_start(kube, &run, diag);
	}
	hook_input(set, &input);
	config.input = buf_str(&input);
	e = hook_run(&set->agent->loop, &config, ret, diag);
	buf_fini(&input);
	return e;
}

/* It cannot be set at all: why is told as a hook's errors are. */
static void
set_not_started(struct set *set, const struct diag *diag)
{
	char why[DIAG_TEXT_MAX + DIAG_FILE_MAX];
	struct hook_result result = { .e = ERR_IO, .status = -1 };

	diag_format(diag, why, sizeof(why));
	result.errors = str_from_c(why);
	run_keep(set, &result);
	log_error("%s: %s", set->key, why);
	set_failed(set);
}

/* Does more run there than a size that nobody said? */
static bool
is_taken_over(const struct set *set)
{
	return set->unsaid && set->done.revision == 0 &&
	    has_observer(set->agent->config) && (!set->looked ||
	    (set->has_observed && set->observed > set->want.desired));
}

/* May it begin anything now? */
static bool
set_may(const struct set *set)
{
	return set->wanted && set->enforce && !set->setting &&
	    !is_taken_over(set) && actuator_can(set->agent) &&
	    (set->leased ? clock_boot_ns() < set->until_ns :
	    contact_is_sole(set->agent));
}

/* Is the observation still one? */
static bool
is_fresh(const struct set *set)
{
	int64_t ms = OBSERVED_SLACK_MS +
	    OBSERVED_INTERVALS * (int64_t)set->agent->config->observe_ms;

	return set->has_observed &&
	    clock_mono_ns() - set->observed_mono_ns < ms * NS_PER_MS;
}

/* As the bundle and the operator say. */
static int64_t
progress_s(const struct set *set)
{
	const struct compiled *policy = policy_now(set->agent);
	const struct row_target *row = copy_target(set->agent->copy,
	    str_from_c(set->key));
	struct scale_settings settings;

	pipeline_scale_settings(policy == NULL ? NULL : policy->policy,
	    str_from_c(set->key), row->spec.raw, &settings);
	return settings.progress_s;
}

/* What another holder did needs no run of ours. */
static void
take_others(struct set *set)
{
	if (set->setting || set->others.revision == 0 ||
	    !is_newer(&set->others, &set->done))
		return;
	set->done = set->others;
	set->begun = true;
	set->ours = false;
	level_begin(&set->level, true, clock_mono_ns());
}

/* Was it done, and something else moved it since? */
static bool
is_lost(const struct set *set)
{
	return set->done.revision != 0 && set->enforce &&
	    set->level.nearest != 0 && is_fresh(set) &&
	    !is_newer(&set->want, &set->done) &&
	    level_is_lost(&set->level, progress_s(set), clock_mono_ns());
}

/* Must the hook run for what is wanted? */
static bool
is_due(struct set *set)
{
	/* An operator who asks for what stands sees that it does not. */
	bool asked = set->asked > set->done.revision;

	if (is_newer(&set->want, &set->done) && set->done.revision != 0 &&
	    !set->begun && !asked && set->want.desired == set->done.desired)
		set->done = set->want;
	if (is_newer(&set->want, &set->done))
		return !set->waiting || is_newer(&set->want, &set->running);
	if (set->waiting || !set->ours || !is_lost(set))
		return false;
	log_info("%s: %" PRIu64 " are there, and %" PRIu64 " are wanted: it "
	    "is set again", set->key, set->observed, set->want.desired);
	set->level.again++;
	return true;
}

static void
set_run(struct set *set)
{
	const struct hook_result written = { .e = OK, .errors = STR("") };
	bool hooked = has_hook(set->agent->config);
	struct hook *hook; /* is never killed */
	struct diag diag = { 0 };
	enum err e = OK;

	take_others(set);
	if (!set_may(set) || !is_due(set))
		return;
	if (is_newer(&set->want, &set->running))
		set->failures = 0;
	set->running = set->want;
	set->running_token = set->token;
	set->waiting = false;
	net_timer_stop(set->retry);
	if (!set->begun) {
		set->begun = true;
		done_save(set);
	}
	/* A disk may have taken its time. */
	if (!set_may(set))
		return;
	if (has_directory(set))
		e = set_write(set, &diag);
	if (e == OK && hooked)
		e = set_start(set, true, set->leased ? set->until_ns :
		    contact_sole_until(set->agent), hook_done, &hook, &diag);
	set->setting = e == OK && hooked;
	if (e != OK) {
		set_not_started(set, &diag);
	} else if (!hooked) {
		set_done(set);
		run_keep(set, &written);
	}
	set->crossed = true;
}

/* -- the observer --------------------------------------------------------- */

/* What was looked at while the hook ran tells nothing of what it did. */
static void
set_observed(struct set *set, uint64_t replicas, uint64_t ready, bool crossed)
{
	if (set->blind_ns != 0)
		log_info("%s: it is observed again", set->key);
	set->blind_ns = 0;
	set->has_observed = true;
	set->observed = replicas;
	set->ready = ready == ACTUATOR_UNSAID ? ready : MIN(ready, replicas);
	set->observed_ns = clock_wall_ns();
	set->observed_mono_ns = clock_mono_ns();
	if (!crossed && !set->setting && set->done.revision != 0 &&
	    level_see(&set->level, replicas, set->done.desired,
	    progress_s(set), set->observed_mono_ns))
		done_save(set);
}

/* It is tried every few seconds for each target, and what is in its way may stay there
 * for hours: that is told when it begins, and then each minute. */
static enum log_level
set_blind(struct set *set)
{
	int64_t now_ns = clock_mono_ns();

	if (set->blind_ns != 0 &&
	    now_ns - set->blind_ns < BLIND_TELL_S * NS_PER_S)
		return LOG_DEBUG;
	set->blind_ns = now_ns;
	return LOG_WARN;
}

static void
observer_done(void *owner, const struct hook_result *result)
{
	struct set *set = owner;
	struct arena *arena = arena_new();
	struct wire_counted printed;
	char how[HOOK_TEXT_MAX];
	struct diag diag = { 0 };
	bool closing = set->closing;

	set->observer = NULL;
	set->observing = false;
	/* Kubernetes knows what runs there, as soon as it answers. */
	set->looked |= result->e == OK || !set->agent->config->kubernetes;
	if (set->closing)
		set_close(set);
	else if (result->e != OK)
		log_line(set_blind(set), "%s: observer failed (%s): " STR_FMT,
		    set->key, hook_result_text(result, how),
		    (int)MIN(result->errors.len, (size_t)LOGGED_MAX),
		    result->errors.p);
	else if (hook_counted(arena, result->output, &printed, &diag) != OK)
		log_line(set_blind(set), "%s: the observer must print "
		    "{\"replicas\":N}, or {\"replicas\":N,\"ready\":M}: %s",
		    set->key, diag.text);
	else
		set_observed(set, printed.replicas, printed.ready,
		    set->crossed);
	arena_free(arena);
	if (!closing)
		set_run(set);
}

static void
set_observe(struct set *set)
{
	struct diag diag = { 0 };

	if (!has_observer(set->agent->config) || !set->wanted ||
	    set->observing)
		return;
	set->crossed = set->setting;
	set->observing = set_start(set, false, 0, observer_done,
	    &set->observer, &diag) == OK;
	if (!set->observing)
		log_line(set_blind(set), "%s: %s", set->key, diag.text);
}

static void
actuator_observe(void *data)
{
	struct agent *agent = data;
	struct map_entry *e;
	size_t i = 0;

	while ((e = map_next(&agent->actuator->sets, &i)) != NULL)
		set_observe(e->data);
}

bool
actuator_seen(struct agent *agent, struct str key, uint64_t replicas,
    uint64_t ready)
{
	struct set *set = map_get(&agent->actuator->sets, key);

	if (set == NULL || !set->wanted)
		return false;
	set_observed(set, replicas, ready, false);
	set_run(set);
	return true;
}

struct value
actuator_observed(const struct agent *agent, struct arena *arena)
{
	const struct map *sets = &agent->actuator->sets;
	struct value *list = arena_array(arena, sets->n, sizeof(*list));
	struct map_entry *e;
	size_t i = 0, n = 0;

	while ((e = map_next(sets, &i)) != NULL) {
		const struct set *set = e->data;

		if (!set->wanted || !is_fresh(set))
			continue;
		list[n++] = wire_object(arena, WIRE_FIELDS(observed,
		    .key = value_string_c(set->key),
		    .replicas = wire_u64(arena, set->observed),
		    .ready = ready_value(set, arena),
		    .revision = wire_u64(arena, set->done.revision),
		    .time = value_int(set->observed_ns),
		    .token = token_value(set, arena)));
	}
	return value_array(list, n);
}

/* -- which targets -------------------------------------------------------- */

static struct set *
set_of(struct agent *agent, struct str key)
{
	struct actuator *actuator = agent->actuator;
	struct set *set = map_get(&actuator->sets, key);

	if (set != NULL)
		return set;
	if (actuator->sets.n >= AGENT_HOOKS_MAX) {
		if (!actuator->told_full)
			log_error("more than %d targets name this agent: "
			    STR_FMT " is not set", AGENT_HOOKS_MAX,
			    STR_ARG(key));
		actuator->told_full = true;
		return NULL;
	}
	set = mem_zalloc(sizeof(*set));
	set->agent = agent;
	set->key = mem_memdup0(key.p, key.len);
	set->retry = net_timer_new(&agent->loop, set_retry, set);
	done_load(set);
	IGNORE_RESULT(map_put(&actuator->sets, str_from(set->key, key.len), set));
	return set;
}

/* Does the row name this agent as its actuator, or as the holder? */
static bool
is_ours(const struct agent *agent, const struct row_target *row)
{
	return str_eq_c(value_defined(row->spec.actuator.labels) ?
	    row->lease.agent : row->spec.actuator.agent, agent->config->id);
}

/* Drops the targets that name us no more; a run ends first, so that none begins
 * beside it when the target comes back. */
static void
drop_unwanted(struct actuator *actuator)
{
	struct map_entry *e;
	size_t i = 0;

	while ((e = map_next(&actuator->sets, &i)) != NULL) {
		struct set *set = e->data;

		if (set->wanted || set->setting)
			continue;
		IGNORE_RESULT(map_delete(&actuator->sets, e->key));
		set_close(set);
	}
}

/* Takes over what the row says of leases. Others may have set the target under
 * other tokens. */
static void
set_lease(struct set *set, const struct row_target *row)
{
	struct decision done = {
		.timeline = copy_timeline(set->agent->copy),
		.revision = row->done.revision,
		.desired = row->done.desired,
	};
	uint64_t token;

	set->leased = value_defined(row->spec.actuator.labels);
	token = set->leased ? row->lease.token : row->fence;
	set->hold_ms = row->lease.hold_ms;
	if (token != set->token) {
		set->token = token;
		set->until_ns = 0;
		set->begun = true;
		set->ours = false;
	}
	set->others = done;
}

bool
actuator_can(const struct agent *agent)
{
	const char *directory = agent->config->scale_directory;

	return has_hook(agent->config) ||
	    (directory != NULL && directory[0] != '\0');
}

struct value
actuator_leases(struct agent *agent, struct arena *arena)
{
	const struct map *sets = &agent->actuator->sets;
	struct value *list = arena_array(arena, sets->n, sizeof(*list));
	uint64_t timeline = copy_timeline(agent->copy);
	struct map_entry *e;
	size_t i = 0, n = 0, held = 0;

	while ((e = map_next(sets, &i)) != NULL) {
		const struct set *set = e->data;
		bool now = set->done.timeline == timeline;

		if (!set->wanted || !set->leased)
			continue;
		held += clock_boot_ns() < set->until_ns;
		list[n++] = wire_object(arena, WIRE_FIELDS(claim,
		    .key = value_string_c(set->key),
		    .token = wire_u64(arena, set->token),
		    .revision = wire_u64(arena, now ? set->done.revision :
			0),
		    .desired = wire_u64(arena, set->done.desired),
		    .lost = now && !set->ours && is_lost(set) ?
			value_bool(true) : VALUE_UNDEF));
	}
	metric_set(agent->metrics, METRIC_LEASES, NULL, NULL, (double)held);
	return value_array(list, n);
}

void
actuator_leased(struct agent *agent, struct value leases, int64_t asked_ns)
{
	for (uint32_t i = 0; leases.tag == VALUE_ARRAY && i < leases.len; i++) {
		struct wire_held held;
		struct set *set;

		wire_held_read(leases.items[i], &held);
		set = map_get(&agent->actuator->sets, held.key);
		if (set == NULL || !set->leased || set->token != held.token)
			continue;
		set->until_ns = MAX(set->until_ns,
		    asked_ns + WIRE_LEASE_GIVE_UP_MS * NS_PER_MS);
		set_run(set);
	}
}

/* Of `target set`, which may ask for the number that stands. */
static uint64_t
asked_revision(const struct row_target *row)
{
	return row->hold.kind == ROW_AT_SIZE ? row->changed.revision : 0;
}

static bool
is_unsaid(const struct row_target *row)
{
	/* 0 may be said, too. */
	return !row->decided.known && !row->hold.known &&
	    row->spec.replicas == UINT64_MAX;
}

void
actuator_renew(struct agent *agent)
{
	struct actuator *actuator = agent->actuator;
	struct map_entry *e;
	const struct row_target *row;
	struct str key;
	size_t i;

	for (i = 0; (e = map_next(&actuator->sets, &i)) != NULL;)
		((struct set *)e->data)->wanted = false;
	for (i = 0; copy_next_target(agent->copy, &i, &key, &row);) {
		struct set *set = is_ours(agent, row) ?
		    set_of(agent, key) : NULL;

		if (set == NULL)
			continue;
		set->wanted = true;
		set->enforce = row->spec.mode != ROW_OBSERVE;
		set->unsaid = is_unsaid(row);
		set->asked = asked_revision(row);
		if (actuator->kube != NULL && set->enforce && !set->tried) {
			set->tried = true;
			kube_try(actuator->kube, set->key);
		}
		if (set->unsaid && !set->looked)
			net_timer_start(actuator->observe, 0,
			    agent->config->observe_ms);
		set->want = (struct decision){
			.timeline = copy_timeline(agent->copy),
			.revision = row->revision,
			.desired = row->desired,
		};
		set_lease(set, row);
		set_run(set);
	}
	drop_unwanted(actuator);
}

enum err
actuator_open(struct agent *agent, struct diag *diag)
{
	const struct kube_config server = {
		.url = agent->config->kubernetes_url,
		.token_file = agent->config->kubernetes_token,
		.ca_file = agent->config->kubernetes_ca,
	};
	struct actuator *actuator = mem_zalloc(sizeof(*actuator));
	enum err e = OK;

	agent->actuator = actuator;
	if (agent->config->kubernetes)
		e = kube_open(&agent->loop, &server, &actuator->kube, diag);
	if (e != OK)
		return e;
	actuator->observe = net_timer_new(&agent->loop, actuator_observe,
	    agent);
	net_timer_start(actuator->observe, 0, agent->config->observe_ms);
	actuator_renew(agent); /* offline start: what is on disk counts */
	return OK;
}

/* A hook that was begun is better finished than cut in two: it runs on, and if
 * the process does not wait for it, the next start runs it again. */
void
actuator_close(struct agent *agent)
{
	struct actuator *actuator = agent->actuator;
	struct map_entry *e;
	size_t i = 0;

	if (actuator == NULL)
		return;
	net_timer_free(actuator->observe);
	while ((e = map_next(&actuator->sets, &i)) != NULL)
		set_close(e->data);
	map_fini(&actuator->sets);
	kube_close(actuator->kube); /* the last of them end with it */
	mem_free(actuator);
	agent->actuator = NULL;
}
