/* Life cycle of the agent's local state: loading at start, periodic maintenance, and
 * saving with rate-limited error logging. */
#include "agent/state/agent_state.h"

#include "daemon/host_status.h"
#include "net/io/background_task.h"

enum {
	SAVE_ERROR_LOG_INTERVAL_S = 60,
	/* A large region changes all the time, and each save syncs a page. It is saved less
	 * often. */
	SAVE_ROWS_PER_S = 500,
	SAVE_INTERVAL_MAX_S = 10,
};

struct agent_state {
	const struct agent_runtime *runtime;
	struct state_cache *cache;
	struct bundle_cache *bundles;
	struct connectivity *connectivity;
	struct buckets *buckets;
	struct input_status *inputs;
	bool synced;
	size_t unsaved_s;
	int64_t save_error_logged_ns; /* Monotonic; 0 while saving succeeds. */
	struct file_writer *writer; /* NULL without a data directory, like `probe`. */
	struct net_task *probe; /* Owns `probed` while it runs. */
	int64_t probe_started_ns; /* Monotonic. */
	struct host_disk probed, disk;
};

static void
probe_disk(void *data)
{
	struct agent_state *state = data;

	state->probed = host_disk_measure(state->runtime->config->data_dir);
}

static void
on_disk_probed(void *data)
{
	struct agent_state *state = data;

	state->disk = state->probed;
}

enum err
agent_state_open(const struct agent_runtime *runtime, struct agent_state **ret, struct diag *diag)
{
	const struct agent_config *config = runtime->config;
	struct diag load = { 0 };
	struct state_cache *cache;
	struct agent_state *state;
	enum err e = state_cache_open(config->data_dir, config->region, &cache, &load);

	if (e != OK) {
		*diag = load;
		return e;
	}
	state_cache_set_agent(cache, config->id, config->kubernetes);
	state_cache_set_zone(cache, agent_zone(config));
	state_cache_set_namespace(cache, config->default_namespace);
	if (load.code != OK)
		log_warn("starting without saved state: path=%s error=%s", load.file, load.text);
	else if (state_cache_revision(cache) != 0)
		log_info("starting from saved state: revision=%llu",
		    (unsigned long long)state_cache_revision(cache));
	state = mem_zalloc(sizeof(*state));
	state->runtime = runtime;
	state->cache = cache;
	if (state_cache_path(cache) != NULL) {
		state->writer = file_writer_new(runtime->loop);
		state->probe = net_task_new(runtime->loop, probe_disk, on_disk_probed, state);
		state->disk = host_disk_measure(config->data_dir);
	}
	state->bundles = bundle_cache_new(runtime, cache, state->writer);
	state->connectivity = connectivity_new(runtime);
	state->buckets = buckets_new();
	state->inputs = input_status_new(cache);
	buckets_observe_share(state->buckets, input_status_share_observer(state->inputs));
	state_cache_observe_share(cache, input_status_share_observer(state->inputs));
	*ret = state;
	return OK;
}

void
agent_state_close(struct agent_state *state)
{
	if (state == NULL)
		return;
	input_status_free(state->inputs);
	buckets_free(state->buckets);
	connectivity_free(state->connectivity);
	bundle_cache_free(state->bundles);
	file_writer_close(state->writer); /* The cache holds the directory's lock. */
	net_task_free(state->probe);
	state_cache_close(state->cache);
	mem_free(state);
}

struct state_cache *
agent_state_cache(const struct agent_state *state)
{
	return state->cache;
}

struct bundle_cache *
agent_state_bundles(const struct agent_state *state)
{
	return state->bundles;
}

struct connectivity *
agent_state_connectivity(const struct agent_state *state)
{
	return state->connectivity;
}

struct buckets *
agent_state_buckets(const struct agent_state *state)
{
	return state->buckets;
}

struct input_status *
agent_state_inputs(const struct agent_state *state)
{
	return state->inputs;
}

struct file_writer *
agent_state_writer(const struct agent_state *state)
{
	return state->writer;
}

struct value
agent_state_host_status(const struct agent_state *state, struct arena *arena)
{
	struct host_disk disk = state->disk;

	if (state->writer != NULL)
		disk.wait_ns = file_writer_wait_ns(state->writer);
	if (state->probe != NULL && net_task_is_running(state->probe))
		disk.wait_ns = MAX(disk.wait_ns, clock_mono_ns() - state->probe_started_ns);
	return host_status_describe(disk, state->runtime->pki, arena);
}

void
agent_state_mark_synced(struct agent_state *state)
{
	state->synced = true;
}

bool
agent_state_is_synced(const struct agent_state *state)
{
	return state->synced;
}

bool
agent_state_is_ready(const struct agent_state *state)
{
	return state->synced || state_cache_revision(state->cache) != 0;
}

static bool
has_recent_calls(void *buckets, struct str key)
{
	return buckets_has_key(buckets, key);
}

void
agent_state_poll(struct agent_state *state)
{
	bundle_cache_poll(state->bundles);
	input_status_set_unusable(state->inputs, "the latest policy",
	    bundle_cache_error(state->bundles));
	input_status_poll(state->inputs);
	state_cache_expire_instances(state->cache, has_recent_calls, state->buckets);
	if (state->probe != NULL && !net_task_is_running(state->probe)) {
		state->probe_started_ns = clock_mono_ns();
		net_task_start(state->probe);
	}
}

void
agent_state_checkpoint(struct agent_state *state)
{
	if (++state->unsaved_s < MIN(state_cache_size(state->cache) / SAVE_ROWS_PER_S,
				     (size_t)SAVE_INTERVAL_MAX_S) ||
	    state->writer == NULL || !state_cache_is_dirty(state->cache) ||
	    file_writer_is_pending(state->writer, state_cache_path(state->cache)))
		return;
	state->unsaved_s = 0;
	agent_state_save(state);
}

static void
on_saved(void *owner, const struct diag *error)
{
	struct agent_state *state = owner;
	int64_t now_ns = clock_mono_ns(), logged_ns = state->save_error_logged_ns;

	if (error != NULL)
		state_cache_require_rewrite(state->cache);
	if (error == NULL) {
		if (logged_ns != 0)
			log_info("saving the state succeeds again");
		state->save_error_logged_ns = 0;
	} else if (logged_ns == 0 || now_ns - logged_ns > SAVE_ERROR_LOG_INTERVAL_S * NS_PER_S) {
		log_error(
		    "cannot save the state, so a restart would use an older one: path=%s error=%s",
		    error->file, error->text);
		state->save_error_logged_ns = now_ns;
	}
}

void
agent_state_save(struct agent_state *state)
{
	struct file_write request = {
		.path = state_cache_path(state->cache), .done = on_saved, .owner = state
	};
	enum state_cache_write how;

	if (state->writer == NULL)
		return;
	/* A new request may replace the pending one, which may also fail. */
	if (file_writer_is_pending(state->writer, request.path)) {
		if (!state_cache_is_dirty(state->cache))
			return;
		state_cache_require_rewrite(state->cache);
	}
	how = state_cache_encode(state->cache, &request.content);
	if (how == STATE_CACHE_UNCHANGED)
		return;
	request.mode = how == STATE_CACHE_APPEND ? FILE_WRITE_APPEND : FILE_WRITE_ATOMIC;
	file_writer_submit(state->writer, request);
}
