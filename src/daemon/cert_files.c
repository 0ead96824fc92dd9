/* Polls certificate files for their validity periods. The loop lists the files, and a
 * background task parses them if any has changed. */
#include "daemon/cert_files.h"

#include "base/utf8.h"
#include "net/http/service.h"
#include "net/pki/pki.h"

enum {
	POLL_INTERVAL_MS = 2000,
	/* Others choose the lifetime of these files, and a fifth of it can be years. */
	FOREIGN_WARNING_DAYS = 30,
	PATH_BYTES_MAX = 100, /* as reported; an agent's seven files must fit its status */
};

struct cert_file {
	const char *key, *path;
	enum cert_file_kind kind;
	struct pki_period period;
};

struct cert_files {
	struct arena *arena;
	VEC(struct cert_file) list;
	uint64_t stamp;
};

static struct {
	cert_files_list_fn *list;
	const void *config;
	struct net_timer *timer;
	struct net_task *reader; /* Owns `next` while it runs, and reads `current`. */
	struct cert_files current, next;
} watcher;

void
cert_files_add(struct cert_files *files, const char *key, const char *path,
    enum cert_file_kind kind)
{
	struct cert_file file = {
		.key = key, .path = arena_strdup(files->arena, path), .kind = kind
	};

	if (path[0] != '\0')
		avec_push(files->arena, &files->list, file);
}

void
cert_files_add_service(struct cert_files *files, const char *key, struct str description)
{
	struct str ca = http_service_option(description, "ca");
	struct str dir = http_service_option(description, "pki");

	cert_files_add(files, key, arena_strndup(files->arena, ca.p, ca.len), CERT_FILE_CA);
	if (dir.len == 0)
		return;
	if (ca.len == 0)
		cert_files_add(files, key,
		    arena_printf(files->arena, STR_FMT "/ca.pem", STR_ARG(dir)), CERT_FILE_CA);
	cert_files_add(files, key, arena_printf(files->arena, STR_FMT "/cert.pem", STR_ARG(dir)),
	    CERT_FILE_CLIENT);
}

static struct pki_period
read_period(const struct cert_file *file)
{
	const struct cert_files *current = &watcher.current;

	for (size_t i = 0; file->kind == CERT_FILE_CA_AT_START && i < current->list.n; i++)
		if (strcmp(current->list.items[i].key, file->key) == 0)
			return current->list.items[i].period;
	return pki_file_period(file->path,
	    file->kind == CERT_FILE_CA || file->kind == CERT_FILE_CA_AT_START);
}

static void
list_next(void)
{
	watcher.next = (struct cert_files){ .arena = arena_new() };
	watcher.list(&watcher.next, watcher.config);
}

static void
read_next(void *data)
{
	struct cert_files *next = &watcher.next;

	UNUSED(data);
	for (size_t i = 0; i < next->list.n; i++)
		next->stamp = file_stamp(next->list.items[i].path, next->stamp + 1);
	for (size_t i = 0; next->stamp != watcher.current.stamp && i < next->list.n; i++)
		next->list.items[i].period = read_period(&next->list.items[i]);
}

static void
commit_next(void *data)
{
	UNUSED(data);
	if (watcher.next.stamp != watcher.current.stamp) {
		arena_free(watcher.current.arena);
		watcher.current = watcher.next;
	} else {
		arena_free(watcher.next.arena);
	}
	watcher.next.arena = NULL;
}

static void
poll_files(void *data)
{
	UNUSED(data);
	if (net_task_is_running(watcher.reader))
		return;
	list_next();
	net_task_start(watcher.reader);
}

void
cert_files_watch(uv_loop_t *loop, cert_files_list_fn *list, const void *config)
{
	watcher.list = list;
	watcher.config = config;
	list_next();
	read_next(NULL);
	commit_next(NULL);
	watcher.reader = net_task_new(loop, read_next, commit_next, NULL);
	watcher.timer = net_timer_new(loop, poll_files, NULL);
	net_timer_start(watcher.timer, POLL_INTERVAL_MS, POLL_INTERVAL_MS);
}

void
cert_files_unwatch(void)
{
	net_timer_free(watcher.timer);
	net_task_free(watcher.reader);
	arena_free(watcher.current.arena);
	arena_free(watcher.next.arena);
	memset(&watcher, 0, sizeof(watcher));
}

static bool
is_due(const struct cert_file *file, int64_t wall_ns)
{
	const struct pki_period *period = &file->period;

	return period->until_ns != 0 &&
	    pki_period_is_ending(period->from_ns, period->until_ns, wall_ns) &&
	    (file->kind == CERT_FILE_ISSUER ||
		period->until_ns - wall_ns < FOREIGN_WARNING_DAYS * 24 * 3600 * NS_PER_S);
}

struct value
cert_files_describe(int64_t wall_ns, struct arena *arena)
{
	VEC(struct value) items = { 0 };

	for (size_t i = 0; i < watcher.current.list.n; i++) {
		const struct cert_file *file = &watcher.current.list.items[i];
		struct value_pair *pairs;
		char *path;

		if (!is_due(file, wall_ns))
			continue;
		path = arena_printf(arena, "%.*s", PATH_BYTES_MAX, file->path);
		utf8_sanitize(path);
		pairs = arena_array(arena, 3, sizeof(*pairs));
		pairs[0] = (struct value_pair){ value_string_c("name"), value_string_c(file->key) };
		pairs[1] = (struct value_pair){ value_string_c("path"), value_string_c(path) };
		pairs[2] = (struct value_pair){ value_string_c("until"),
			value_int(file->period.until_ns) };
		avec_push(arena, &items, value_object_from(pairs, 3));
	}
	return value_array(items.items, items.n);
}
