/* The plugin supervisor: starts each program on demand, matches responses to calls, and
 * enforces their timeouts.
 *
 * Many targets share a plugin, so a timeout fails only its own call. The call stays open until
 * the plugin answers it. The program is killed only if:
 *  1. it answers nothing for hook-timeout, not even a liveness probe;
 *  2. an overdue write could outlast its lease; or
 *  3. it has left a call open for several timeouts, since only that frees the call's resource.
 *
 * A call that fails is completed by its own timer, so no callback runs while a plugin's calls
 * are being iterated. */
#include "agent/plugin/plugin.h"

#include <inttypes.h>
#include <signal.h>

#include "agent/config/plugins.h"
#include "agent/plugin/process.h"
#include "api/wire/wire.h"
#include "base/backoff.h"
#include "base/scoped_name.h"

enum {
	RESTART_MIN_MS = 1000,
	RESTART_MAX_MS = 16000, /* About one scaling tick. */
	CHECK_MS = 250,
	WRITES_MAX = 8, /* Of one namespace, not counting the slow ones. */
	/* These are relative to hook-timeout. */
	SLOW_DIVISOR = 6,
	OPEN_TIMEOUTS_MAX = 4,
	SUSPENSION_TIMEOUTS_MAX = 4,
};

struct plugin_call {
	struct plugin *plugin;
	uint64_t id;
	struct arena *arena; /* Holds the call, its members and its failure. */
	struct plugin_request request; /* `done` is NULL once it is canceled, or has run. */
	int64_t sent_ns; /* Monotonic, or 0. */
	bool is_overdue;
	struct plugin_response failure; /* Unless `e` is OK, the timer delivers it. */
	struct net_timer *timer;
};

/* Keeps back a target's requests of one method, after one has blocked other targets. */
struct suspension {
	int64_t until_ns; /* Monotonic. */
	unsigned repeats;
	char key[]; /* See suspension_key(). */
};

struct plugin {
	const struct agent_runtime *runtime;
	char *name;
	const struct plugin_config *config; /* NULL if a reload has removed it. */
	struct map calls; /* By the bytes of their ID, oldest first. */
	uint64_t last_id;
	struct net_timer *dispatcher;

	struct plugin_process *process; /* NULL while it is not running. */
	struct plugin_call *hello; /* NULL unless it is starting. */
	struct arena *methods_arena;
	struct plugin_hello offered; /* Its last answer to hello. */
	bool is_concurrent; /* It has answered out of order. */
	int64_t answered_ns; /* Monotonic. */
	uint64_t probe_id; /* Of the last liveness probe. */
	struct map suspensions; /* By their keys. */

	unsigned failures; /* Since the last response other than to hello. */
	int64_t restart_ns; /* Monotonic. Until then, calls fail with `error`. */
	char *error;
};

struct plugins {
	const struct agent_runtime *runtime;
	struct arena *arena; /* Holds the configurations. */
	struct map by_name;
};

/* -- Calls ---------------------------------------------------------------- */

static struct str
id_key(const uint64_t *id)
{
	return str_from((const char *)id, sizeof(*id));
}

static int64_t
timeout_ns(const struct plugin *plugin)
{
	return (int64_t)plugin->runtime->config->hook_ms * NS_PER_MS;
}

bool
plugin_is_slow(const struct plugin *plugin, int64_t sent_ns)
{
	return clock_mono_ns() - sent_ns >= timeout_ns(plugin) / SLOW_DIVISOR;
}

bool
plugin_is_concurrent(const struct plugin *plugin)
{
	return plugin->is_concurrent;
}

/* Returns true if the program owes an answer to the call. */
static bool
is_open(const struct plugin_call *call)
{
	return call->sent_ns != 0 && call->failure.e == OK;
}

/* Returns the open call that was sent first, or NULL. */
static struct plugin_call *
oldest_call(const struct plugin *plugin)
{
	struct plugin_call *oldest = NULL;
	struct map_entry *entry;

	for (size_t i = 0; (entry = map_next(&plugin->calls, &i)) != NULL;) {
		struct plugin_call *call = entry->data;

		if (is_open(call) && (oldest == NULL || call->sent_ns < oldest->sent_ns))
			oldest = call;
	}
	return oldest;
}

static const char *
suspension_key(const struct plugin_call *call)
{
	return arena_printf(call->arena, "%s %s", call->request.method,
	    call->request.target != NULL ? call->request.target : "");
}

static void
finish_call(struct plugin_call *call, const struct plugin_response *response)
{
	(void)map_delete(&call->plugin->calls, id_key(&call->id));
	net_timer_free(call->timer);
	if (call->request.done != NULL)
		call->request.done(call->request.owner, response);
	arena_free(call->arena);
}

static void
fail_call(struct plugin_call *call, enum err e, const char *text)
{
	if (call->failure.e != OK)
		return;
	call->failure = (struct plugin_response){ .e = e, .text = arena_strdup(call->arena, text) };
	net_timer_start(call->timer, 0, 0);
}

/* Kills the program, and fails all calls. `why` continues a sentence about the plugin. */
static void
stop(struct plugin *plugin, const char *why)
{
	struct buf error = { 0 };
	struct map_entry *entry;

	plugin_process_kill(plugin->process);
	plugin->process = NULL;
	plugin->is_concurrent = false;
	plugin_cancel(plugin->hello);
	plugin->hello = NULL;
	buf_printf(&error, "the plugin %.*s", PLUGIN_TEXT_MAX, why);
	mem_free(plugin->error);
	plugin->error = buf_take(&error);
	utf8_sanitize(plugin->error);
	for (size_t i = 0; (entry = map_next(&plugin->calls, &i)) != NULL;)
		fail_call(entry->data, ERR_IO, plugin->error);
}

static void
on_failure(void *owner, const char *why)
{
	struct plugin *plugin = owner;
	unsigned delay_ms = (unsigned)backoff_delay(RESTART_MIN_MS, RESTART_MAX_MS,
	    plugin->failures++);

	plugin->restart_ns = clock_mono_ns() + delay_ms * NS_PER_MS;
	stop(plugin, why);
	log_warn("plugin failed: plugin=%s backoff_ms=%u error=%s", plugin->name, delay_ms,
	    plugin->error);
}

static void
stop_write(struct plugin_call *call)
{
	if (is_open(call))
		on_failure(call->plugin, "did not answer scale in time, and may no longer write");
}

static void
on_call_timer(void *data)
{
	struct plugin_call *call = data;
	struct plugin_request *request = &call->request;
	struct plugin_response timeout = { .e = ERR_TIMEOUT };
	plugin_fn *done = request->done;

	if (call->failure.e != OK) {
		finish_call(call, &call->failure);
		return;
	}
	call->is_overdue = true;
	if (is_open(call) && request->overdue != NULL) {
		net_timer_start(call->timer, CHECK_MS, 0);
		if (done == NULL || !request->overdue(request->owner))
			stop_write(call);
		return;
	}
	timeout.text = arena_printf(call->arena,
	    "the plugin did not answer %s within %" PRIu64 " ms",
	    is_open(call) ? request->method : "hello", request->timeout_ms);
	if (!is_open(call)) {
		finish_call(call, &timeout);
	} else if (done != NULL) {
		request->done = NULL;
		done(request->owner, &timeout);
	}
}

struct plugin_call *
plugin_call(struct plugin *plugin, const struct plugin_request *request)
{
	struct arena *arena = arena_new();
	struct plugin_call *call = arena_alloc(arena, sizeof(*call));

	*call = (struct plugin_call){ .plugin = plugin,
		.id = ++plugin->last_id,
		.arena = arena,
		.request = *request,
		.timer = net_timer_new(plugin->runtime->loop, on_call_timer, call) };
	call->request.members = value_copy(arena, request->members);
	if (request->target != NULL)
		call->request.target = arena_strdup(arena, request->target);
	if (request->timeout_ms == 0)
		call->request.timeout_ms = plugin->runtime->config->hook_ms;
	(void)map_put(&plugin->calls, id_key(&call->id), call);
	net_timer_start(call->timer, call->request.timeout_ms, 0);
	net_timer_start(plugin->dispatcher, 0, 0);
	return call;
}

void
plugin_cancel(struct plugin_call *call)
{
	if (call == NULL)
		return;
	call->request.done = NULL;
	if (call->sent_ns == 0)
		fail_call(call, ERR_CANCELLED, "the request was canceled");
	else if (call->is_overdue && call->request.overdue != NULL)
		stop_write(call);
}

static void
send_call(struct plugin_call *call)
{
	const struct plugin_request *request = &call->request;
	/* In this order, a stall between the clocks makes the deadline earlier. */
	int64_t wall_ns = clock_wall_ns();
	int64_t left_ns = request->deadline_ns - clock_boot_ns();
	struct buf line = { 0 };

	value_to_json(value_merge(call->arena, request->members,
			  OBJECT(call->arena, { "id", wire_u64(call->arena, call->id) },
			      { "method", value_string_c(request->method) },
			      { "deadline",
				  request->deadline_ns == 0 ?
				      VALUE_UNDEF :
				      value_decimal((wall_ns + left_ns) / NS_PER_MS, 3) })),
	    JSON_COMPACT, &line);
	buf_add_byte(&line, '\n');
	if (request->until_ns != 0 && clock_boot_ns() >= request->until_ns)
		fail_call(call, ERR_CANCELLED, "the request expired before it was sent");
	else if (line.len > PLUGIN_LINE_MAX)
		fail_call(call, ERR_REFUSED, "the request is longer than 1 MiB");
	else if (plugin_process_write(call->plugin->process, buf_str(&line)))
		call->sent_ns = clock_mono_ns();
	else
		on_failure(call->plugin, "does not read its input");
	buf_fini(&line);
}

static void
on_answer(struct plugin_call *call, const struct plugin_response *response)
{
	struct plugin *plugin = call->plugin;

	plugin->answered_ns = clock_mono_ns();
	plugin->is_concurrent |= oldest_call(plugin)->sent_ns < call->sent_ns;
	if (call != plugin->hello && call->id != plugin->probe_id)
		plugin->failures = 0;
	mem_free(map_delete(&plugin->suspensions, str_from_c(suspension_key(call))));
	finish_call(call, response);
	net_timer_start(plugin->dispatcher, 0, 0);
}

static void
on_line(void *owner, struct str line)
{
	struct plugin *plugin = owner;
	struct arena *arena = arena_new();
	struct plugin_message message;
	struct plugin_call *call;
	struct diag diag = { 0 };

	if (plugin_parse_message(arena, line, &message, &diag) != OK) {
		on_failure(plugin, diag.text);
	} else if (!message.is_response) {
		if (message.refusal.len != 0 &&
		    !plugin_process_write(plugin->process, message.refusal))
			on_failure(plugin, "does not read its input");
	} else if ((call = map_get(&plugin->calls, id_key(&message.id))) == NULL ||
	    !is_open(call)) {
		on_failure(plugin, "answered a request twice, or one that was not sent");
	} else {
		on_answer(call, &message.response);
	}
	arena_free(arena);
}

/* -- Starting ------------------------------------------------------------- */

static void
on_hello(void *owner, const struct plugin_response *response)
{
	struct plugin *plugin = owner;
	struct plugin_hello hello = { 0 };
	struct diag diag = { 0 };

	plugin->hello = NULL;
	if ((response->e == OK ?
		    plugin_parse_hello(response->body, &hello, &diag) :
		    err_set(&diag, response->e, "did not start: %s", response->text)) != OK) {
		on_failure(plugin, diag.text);
		return;
	}
	arena_free(plugin->methods_arena);
	plugin->methods_arena = arena_new();
	hello.methods = value_copy(plugin->methods_arena, hello.methods);
	plugin->offered = hello;
	log_debug("started plugin: plugin=%s", plugin->name);
}

static struct plugin_call *
send_hello(struct plugin *plugin, plugin_fn *done)
{
	struct value_pair version = { value_string_c("version"), value_int(PLUGIN_PROTOCOL) };
	struct plugin_call *call = plugin_call(plugin,
	    &(struct plugin_request){ .method = "hello",
		.members = value_object_from(&version, 1),
		.done = done,
		.owner = plugin });

	send_call(call);
	return call;
}

static void
start(struct plugin *plugin)
{
	struct diag diag = { 0 };

	if (plugin_process_start(plugin->runtime->loop,
		&(struct plugin_process_config){ .name = plugin->name,
		    .argv = plugin->config->command.items,
		    .on_line = on_line,
		    .on_end = on_failure,
		    .owner = plugin },
		&plugin->process, &diag) != OK) {
		on_failure(plugin, diag.text);
		return;
	}
	plugin->hello = send_hello(plugin, on_hello);
}

/* -- Hangs ---------------------------------------------------------------- */

/* Returns true if a call for another target is open. */
static bool
blocks_others(const struct plugin_call *call)
{
	struct map_entry *entry;

	for (size_t i = 0; (entry = map_next(&call->plugin->calls, &i)) != NULL;) {
		const struct plugin_call *other = entry->data;

		if (is_open(other) && other->id != call->plugin->probe_id &&
		    (other->request.target == NULL ||
			strcmp(other->request.target, call->request.target) != 0))
			return true;
	}
	return false;
}

/* Without this, the retry would block the next run of the program too. */
static void
suspend(const struct plugin_call *call)
{
	struct plugin *plugin = call->plugin;
	struct str key = str_from_c(suspension_key(call));
	struct suspension *suspension = map_get(&plugin->suspensions, key);
	uint64_t first_ns = (uint64_t)timeout_ns(plugin);

	if (suspension == NULL) {
		suspension = mem_zalloc(sizeof(*suspension) + key.len + 1);
		memcpy(suspension->key, key.p, key.len);
		(void)map_put(&plugin->suspensions, str_from_c(suspension->key), suspension);
	}
	suspension->until_ns = clock_mono_ns() +
	    (int64_t)backoff_delay(first_ns, SUSPENSION_TIMEOUTS_MAX * first_ns,
		suspension->repeats++);
}

static bool
is_suspended(const struct plugin_call *call)
{
	const struct suspension *suspension = map_get(&call->plugin->suspensions,
	    str_from_c(suspension_key(call)));

	return suspension != NULL && clock_mono_ns() < suspension->until_ns;
}

/* Frees the suspensions that have ended before `end_ns`. */
static void
forget_suspensions(struct plugin *plugin, int64_t end_ns)
{
	struct map_entry *entry;

	for (size_t i = 0; (entry = map_next(&plugin->suspensions, &i)) != NULL;)
		if (((const struct suspension *)entry->data)->until_ns < end_ns)
			mem_free(map_delete(&plugin->suspensions, entry->key));
}

/* Returns true if a restart would fail a call that can still succeed as usual. */
static bool
has_timely_call(const struct plugin *plugin)
{
	struct map_entry *entry;

	for (size_t i = 0; (entry = map_next(&plugin->calls, &i)) != NULL;) {
		const struct plugin_call *call = entry->data;

		if (call->failure.e != OK || call->is_overdue || call->id == plugin->probe_id)
			continue;
		if (!is_open(call) || call->request.overdue != NULL ||
		    !plugin_is_slow(plugin, call->sent_ns))
			return true;
	}
	return false;
}

/* Probes a silent program, and applies the rules 1 and 3. The latter is only a cleanup, so it waits
 * for a while if it would interrupt another call, and the program restarts at once. */
static void
check_liveness(struct plugin *plugin)
{
	const struct plugin_call *oldest = oldest_call(plugin);
	int64_t now_ns = clock_mono_ns(), limit_ns = timeout_ns(plugin), silent_ns;

	if (oldest == NULL || plugin->hello != NULL)
		return;
	silent_ns = MAX(plugin->answered_ns, oldest->sent_ns);
	if (plugin_is_slow(plugin, silent_ns) &&
	    !map_has(&plugin->calls, id_key(&plugin->probe_id))) {
		plugin->probe_id = send_hello(plugin, NULL)->id;
		return;
	}
	if (now_ns - silent_ns < limit_ns &&
	    now_ns - oldest->sent_ns < (OPEN_TIMEOUTS_MAX + has_timely_call(plugin)) * limit_ns)
		return;
	forget_suspensions(plugin, now_ns - 2 * OPEN_TIMEOUTS_MAX * limit_ns);
	if (oldest->request.target != NULL && blocks_others(oldest))
		suspend(oldest);
	on_failure(plugin,
	    arena_printf(oldest->arena, "did not answer %s within %" PRId64 " ms",
		oldest->request.method, (now_ns - oldest->sent_ns) / NS_PER_MS));
	if (now_ns - silent_ns < limit_ns)
		plugin->restart_ns = now_ns;
}

/* -- Dispatching ---------------------------------------------------------- */

/* Returns true if a write has to wait for one to the same resource, or for its namespace's. A
 * program that works through its input in order thus serves the namespaces in turn. */
static bool
must_wait(const struct plugin_call *write)
{
	const struct plugin *plugin = write->plugin;
	struct str namespace = scoped_name_namespace(str_from_c(write->request.target));
	struct value resource = wire_get(write->request.members, "resource");
	struct map_entry *entry;
	unsigned n = 0;

	for (size_t i = 0; (entry = map_next(&plugin->calls, &i)) != NULL;) {
		const struct plugin_call *call = entry->data;

		if (!is_open(call) || call->request.overdue == NULL)
			continue;
		if (value_eq(resource, wire_get(call->request.members, "resource")))
			return true;
		n += str_eq(namespace, scoped_name_namespace(str_from_c(call->request.target))) &&
		    !(plugin->is_concurrent && plugin_is_slow(plugin, call->sent_ns));
	}
	return n >= (plugin->is_concurrent ? WRITES_MAX : 1);
}

/* Sends or fails the calls that wait, or starts the program for them. */
static void
dispatch(void *data)
{
	struct plugin *plugin = data;
	struct map_entry *entry;

	check_liveness(plugin);
	for (size_t i = 0;
	    plugin->hello == NULL && (entry = map_next(&plugin->calls, &i)) != NULL;) {
		struct plugin_call *call = entry->data;

		if (call->sent_ns != 0 || call->failure.e != OK)
			continue;
		if (is_suspended(call))
			fail_call(call, ERR_TIMEOUT,
			    "this target's last request hung, so other targets go first");
		else if (plugin->process == NULL && plugin->config != NULL &&
		    clock_mono_ns() >= plugin->restart_ns)
			start(plugin);
		else if (plugin->process == NULL)
			fail_call(call, ERR_IO, plugin->error);
		else if (!plugin_offers(plugin, call->request.method))
			fail_call(call, ERR_REFUSED,
			    arena_printf(call->arena, "the plugin has no method %s",
				call->request.method));
		else if (call->request.overdue == NULL || !must_wait(call))
			send_call(call);
		else if (clock_boot_ns() + 2 * CHECK_MS * NS_PER_MS >= call->request.until_ns)
			fail_call(call, ERR_BUSY, "the plugin has not finished earlier requests");
	}
	if (plugin->calls.n != 0)
		net_timer_start(plugin->dispatcher, CHECK_MS, 0);
}

/* -- The set of plugins --------------------------------------------------- */

static bool
has_same_command(const struct plugin_config *a, const struct plugin_config *b)
{
	bool same = a->command.n == b->command.n;

	for (size_t i = 0; same && i < a->command.n; i++)
		same = strcmp(a->command.items[i], b->command.items[i]) == 0;
	return same;
}

static void
configure(struct plugin *plugin, const struct plugin_configs *configs)
{
	const struct plugin_config *next = NULL;

	for (size_t i = 0; i < configs->n; i++)
		if (strcmp(configs->items[i].name, plugin->name) == 0)
			next = &configs->items[i];
	if (plugin->config != NULL && (next == NULL || !has_same_command(plugin->config, next))) {
		stop(plugin, "was stopped by a reload of the configuration");
		plugin->failures = 0;
		plugin->restart_ns = 0;
	}
	plugin->config = next;
}

void
plugins_reload(struct plugins *plugins, const struct agent_config *config)
{
	struct arena *arena = arena_new();
	struct plugin_configs *configs = arena_alloc(arena, sizeof(*configs));
	struct map_entry *entry;

	MUST(plugin_configs_parse(arena, config, configs, NULL) == OK);
	for (size_t i = 0; i < configs->n; i++) {
		struct plugin *plugin;

		if (map_has(&plugins->by_name, str_from_c(configs->items[i].name)))
			continue;
		plugin = mem_zalloc(sizeof(*plugin));
		plugin->runtime = plugins->runtime;
		plugin->name = mem_strdup(configs->items[i].name);
		plugin->dispatcher = net_timer_new(plugins->runtime->loop, dispatch, plugin);
		(void)map_put(&plugins->by_name, str_from_c(plugin->name), plugin);
	}
	for (size_t i = 0; (entry = map_next(&plugins->by_name, &i)) != NULL;)
		configure(entry->data, configs);
	arena_free(plugins->arena);
	plugins->arena = arena;
}

struct plugins *
plugins_open(const struct agent_runtime *runtime)
{
	struct plugins *plugins = mem_zalloc(sizeof(*plugins));

	plugins->runtime = runtime;
	plugins_reload(plugins, runtime->config);
	return plugins;
}

void
plugins_close(struct plugins *plugins)
{
	struct map_entry *entry, *call;

	if (plugins == NULL)
		return;
	for (size_t i = 0; (entry = map_next(&plugins->by_name, &i)) != NULL;) {
		struct plugin *plugin = entry->data;

		plugin_process_kill(plugin->process);
		for (size_t j = 0; (call = map_next(&plugin->calls, &j)) != NULL;) {
			((struct plugin_call *)call->data)->request.done = NULL;
			finish_call(call->data, NULL);
		}
		forget_suspensions(plugin, INT64_MAX);
		map_fini(&plugin->suspensions);
		map_fini(&plugin->calls);
		net_timer_free(plugin->dispatcher);
		arena_free(plugin->methods_arena);
		mem_free(plugin->error);
		mem_free(plugin->name);
		mem_free(plugin);
	}
	map_fini(&plugins->by_name);
	arena_free(plugins->arena);
	mem_free(plugins);
}

static bool
is_allowed(const struct config_list *names, struct str key, const struct row_target *row)
{
	struct str namespace = scoped_name_namespace(key);

	for (size_t i = 0; i < names->n; i++)
		if (strcmp(names->items[i], "*") == 0 || str_eq_c(namespace, names->items[i]))
			return true;
	return names->n == 0 && !row->namespace_assigned;
}

enum err
plugins_find(const struct plugins *plugins, struct str name, struct str key,
    const struct row_target *row, struct plugin **ret, struct diag *diag)
{
	struct plugin *plugin = plugins == NULL ? NULL : map_get(&plugins->by_name, name);

	if (plugin == NULL || plugin->config == NULL)
		return err_set(diag, ERR_NOTFOUND,
		    "the agent has no plugin " STR_FMT
		    ": add it to the agent's plugins, or correct the name",
		    STR_ARG(name));
	if (!is_allowed(&plugin->config->namespaces, key, row))
		return err_set(diag, ERR_DENIED,
		    "the target's namespace may not use the plugin %s: have the agent's owner add "
		    "it to the plugin's namespaces",
		    plugin->name);
	*ret = plugin;
	return OK;
}

uint64_t
plugin_interval_ms(const struct plugin *plugin)
{
	return plugin->offered.interval_ms;
}

bool
plugin_offers(const struct plugin *plugin, const char *method)
{
	return plugin_hello_has_method(&plugin->offered, method);
}

static enum err
check_plugin(struct plugin *plugin, struct diag *diag)
{
	start(plugin);
	while (plugin->hello != NULL)
		(void)uv_run(plugin->runtime->loop, UV_RUN_ONCE);
	return plugin->process != NULL ?
	    OK :
	    err_set(diag, ERR_INVAL, "plugins: %s: %s", plugin->name, plugin->error);
}

enum err
plugins_check(const struct agent_config *config, struct diag *diag)
{
	uv_loop_t loop;
	struct agent_runtime runtime = { .loop = &loop, .config = config };
	struct plugins *plugins;
	struct map_entry *entry;
	enum err e = OK;

	MUST(signal(SIGPIPE, SIG_IGN) != SIG_ERR && uv_loop_init(&loop) == 0);
	plugins = plugins_open(&runtime);
	for (size_t i = 0; e == OK && (entry = map_next(&plugins->by_name, &i)) != NULL;)
		e = check_plugin(entry->data, diag);
	plugins_close(plugins);
	(void)uv_run(&loop, UV_RUN_DEFAULT);
	MUST(uv_loop_close(&loop) == 0);
	return e;
}
