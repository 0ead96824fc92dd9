/* Reloads the configuration as a transaction: load, compare by key, validate, apply
 * and commit. */
#include "daemon/reload.h"

#include <signal.h>
#include <stdatomic.h>

#include "base/redact.h"
#include "base/log_output.h"
#include "net/net.h"

enum { POLL_MS = 100 };

struct config_reloader {
	const struct config_program *program;
	int argc;
	char **argv;
	size_t size;
	char *running;
	char *loaded; /* The values in effect, without the daemon's own adjustments. */
	/* The memory of each reloaded value. Keys that changed together share an arena. */
	struct arena *arenas[CONFIG_KEYS_MAX];
	const struct config_reload_ops *ops;
	void *data;
	struct metrics *metrics;
	struct net_timer *timer;
};

/* A libuv signal handle would leave the default action in place before the loop
 * exists, and restore it during shutdown. */
static atomic_bool requested;
static char last_error[DIAG_FILE_MAX + DIAG_TEXT_MAX];

static void
on_sighup(int number)
{
	UNUSED(number);
	requested = true;
}

void
config_reload_catch_signal(void)
{
	const struct sigaction action = { .sa_handler = on_sighup, .sa_flags = SA_RESTART };

	MUST(sigaction(SIGHUP, &action, NULL) == 0);
}

const char *
config_reload_error(void)
{
	return last_error;
}

static size_t
field_size(const struct config_key *key)
{
	static const size_t sizes[] = {
		[CONFIG_TEXT] = sizeof(char *),
		[CONFIG_PATH] = sizeof(char *),
		[CONFIG_TEXTS] = sizeof(struct config_list),
		[CONFIG_WORDS] = sizeof(struct config_list),
		[CONFIG_BOOL] = sizeof(bool),
		[CONFIG_NUMBER] = sizeof(uint64_t),
		[CONFIG_DURATION] = sizeof(uint64_t),
		[CONFIG_SIZE] = sizeof(uint64_t),
		[CONFIG_TREE] = sizeof(struct value),
	};

	return sizes[key->type];
}

static void
field_copy(const struct config_key *key, char *to, const char *from)
{
	memcpy(to + key->offset, from + key->offset, field_size(key));
}

static bool
field_differs(const struct config_key *key, const char *one, const char *other)
{
	union {
		const char *text;
		struct config_list list;
		struct value tree;
	} a, b;

	memcpy(&a, one + key->offset, field_size(key));
	memcpy(&b, other + key->offset, field_size(key));
	if (memcmp(&a, &b, field_size(key)) == 0)
		return false;
	if (key->type == CONFIG_TEXT || key->type == CONFIG_PATH)
		return a.text == NULL || b.text == NULL || strcmp(a.text, b.text) != 0;
	if (key->type == CONFIG_TREE)
		return a.tree.tag != b.tree.tag || !value_eq(a.tree, b.tree);
	if ((key->type != CONFIG_TEXTS && key->type != CONFIG_WORDS) || a.list.n != b.list.n)
		return true;
	for (size_t i = 0; i < a.list.n; i++)
		if (strcmp(a.list.items[i], b.list.items[i]) != 0)
			return true;
	return false;
}

static void
free_if_unused(const struct config_reloader *reloader, struct arena *arena)
{
	for (size_t i = 0; i < CONFIG_KEYS_MAX; i++)
		if (reloader->arenas[i] == arena)
			return;
	arena_free(arena);
}

static void
set_arena(struct config_reloader *reloader, size_t key, struct arena *arena)
{
	struct arena *previous = reloader->arenas[key];

	reloader->arenas[key] = arena;
	if (previous != NULL)
		free_if_unused(reloader, previous);
}

/* Validates `file` as the next start would see it, and then its combination with the
 * keys that cannot change, which is left in `next`. */
static enum err
merge(const struct config_reloader *reloader, const char *file, char *next, struct diag *diag)
{
	enum err e = reloader->ops->check(memcpy(next, file, reloader->size), diag);

	if (e != OK)
		return e;
	memcpy(next, reloader->loaded, reloader->size);
	for (const struct config_key *key = reloader->program->keys; key->name != NULL; key++)
		if (key->reloadable && field_differs(key, file, next))
			field_copy(key, next, file);
	return reloader->ops->check(next, diag);
}

/* Only the names of the keys are logged, because values may be secret. */
static void
commit(struct config_reloader *reloader, struct arena *arena, const char *file, const char *next)
{
	const struct config_key *keys = reloader->program->keys;
	struct buf changed = { 0 }, pending = { 0 };

	for (size_t i = 0; keys[i].name != NULL; i++) {
		struct buf *names = keys[i].reloadable ? &changed : &pending;

		if (!field_differs(&keys[i], file, reloader->loaded))
			continue;
		buf_printf(names, "%s%s", names->len == 0 ? "" : ",", keys[i].name);
		if (!keys[i].reloadable)
			continue;
		field_copy(&keys[i], reloader->loaded, file);
		field_copy(&keys[i], reloader->running, next);
		set_arena(reloader, i, arena);
	}
	if (pending.len != 0)
		log_warn("changed configuration keys need a restart: keys=%s", buf_cstr(&pending));
	log_info("reloaded the configuration: changed=%s",
	    changed.len == 0 ? "none" : buf_cstr(&changed));
	buf_fini(&changed);
	buf_fini(&pending);
}

static void
reload(struct config_reloader *reloader)
{
	char *file = mem_zalloc(reloader->size), *next = mem_alloc(reloader->size);
	struct arena *arena = arena_new();
	struct diag diag = { 0 };
	enum err e = config_load_again(reloader->program, reloader->argc, reloader->argv, arena,
	    file, &diag);

	if (e == OK)
		e = merge(reloader, file, next, &diag);
	if (e == OK)
		e = reloader->ops->apply(reloader->data, next, &diag);
	if (e == OK) {
		last_error[0] = '\0';
		commit(reloader, arena, file, next);
	} else {
		diag_format(&diag, last_error, sizeof(last_error));
		redact_urls(last_error);
		log_error("cannot reload the configuration; keeping the previous one: error=%s",
		    last_error);
	}
	metric_set(reloader->metrics, METRIC_CONFIG_RELOAD_OK, NULL, NULL, e == OK);
	free_if_unused(reloader, arena);
	mem_free(file);
	mem_free(next);
}

static void
on_poll(void *data)
{
	struct config_reloader *reloader = data;

	if (atomic_exchange(&requested, false))
		reload(reloader);
	metric_set(reloader->metrics, METRIC_LOG_DROPPED, NULL, NULL, (double)log_output_dropped());
}

struct config_reloader *
config_reloader_new(const struct config_program *program, int argc, char **argv, void *config,
    size_t size)
{
	struct config_reloader *reloader = mem_alloc(sizeof(*reloader));

	*reloader = (struct config_reloader){ .program = program,
		.argc = argc,
		.argv = argv,
		.size = size,
		.running = config,
		.loaded = memcpy(mem_alloc(size), config, size) };
	return reloader;
}

void
config_reloader_start(struct config_reloader *reloader, uv_loop_t *loop, struct metrics *metrics,
    const struct config_reload_ops *ops, void *data)
{
	reloader->ops = ops;
	reloader->data = data;
	reloader->metrics = metrics;
	metric_set(metrics, METRIC_CONFIG_RELOAD_OK, NULL, NULL, 1);
	reloader->timer = net_timer_new(loop, on_poll, reloader);
	net_timer_start(reloader->timer, 0, POLL_MS);
}

void
config_reloader_stop(struct config_reloader *reloader)
{
	net_timer_free(reloader->timer);
	reloader->timer = NULL;
}

void
config_reloader_free(struct config_reloader *reloader)
{
	if (reloader == NULL)
		return;
	for (size_t i = 0; i < CONFIG_KEYS_MAX; i++)
		set_arena(reloader, i, NULL);
	mem_free(reloader->loaded);
	mem_free(reloader);
}
