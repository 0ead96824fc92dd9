/* Validates the `pools` key, and assigns each pool its replica numbers and state directory. */
#include "agent/config/pools.h"

#include <ctype.h>
#include <limits.h>
#include <unistd.h>

#include "api/wire/wire.h"
#include "value/duration.h"

enum {
	POOLS_MAX = 64,
	POOL_PORTS_MAX = 256,
	TIMEOUT_MAX_S = 365 * 86400, /* As good as no timeout. */
	READY_TIMEOUT_S = 60, /* Default. */
	DRAIN_TIMEOUT_S = 30, /* Default. */
	/* Default. Brokers give up on a job no later: Celery's visibility timeout is an hour. */
	STOP_TIMEOUT_S = 3600,
	/* Default for a server's process, which is already drained. It is that of systemd. */
	SERVER_STOP_TIMEOUT_S = 90,
	/* Default `max`. It suffices for one replica per core of a large host, and a larger pool
	 * should be its owner's choice. */
	POOL_REPLICAS_DEFAULT = 64,
	POOL_WORKERS_MAX = 4096, /* More than a node can run. */
};

#define POOL_KEYS(FIELD) \
	FIELD(target, STR, REQUIRED, "the target's key or name") \
	FIELD(unit, STR, OPTIONAL, "systemd template unit") \
	FIELD(command, ANY, OPTIONAL, "command, with {port} or {replica}") \
	FIELD(max, U64, NO_DEFAULT, "most replicas, including those that are stopping") \
	FIELD(port, U64, OPTIONAL, "first port; workers have none") \
	FIELD(haproxy, STR, OPTIONAL, "HAProxy's runtime socket") \
	FIELD(backend, STR, OPTIONAL, "HAProxy's backend") \
	FIELD(nginx, STR, OPTIONAL, "file with the servers of an nginx upstream") \
	FIELD(reload, ANY, OPTIONAL, "command that reloads nginx") \
	FIELD(health, STR, OPTIONAL, "path of the readiness check") \
	FIELD(ready_timeout, DURATION, OPTIONAL, "duration until an unready replica is reported") \
	FIELD(drain_timeout, DURATION, OPTIONAL, "longest duration of a drain") \
	FIELD(stop_timeout, DURATION, OPTIONAL, "duration from SIGTERM to SIGKILL") \
	FIELD(busy_file, STR, OPTIONAL, "file that exists while a worker has a job")
WIRE_STRUCT(pool_entry, POOL_KEYS)

bool
pool_name_matches(struct str name, struct str key)
{
	return str_ends_with(key, name) &&
	    (key.len == name.len || key.p[key.len - name.len - 1] == '/');
}

/* Returns true if `text` is not empty, and has only letters, digits and `others`. */
static bool
is_word(struct str text, const char *others)
{
	for (size_t i = 0; i < text.len; i++)
		if (!isalnum((unsigned char)text.p[i]) &&
		    memchr(others, text.p[i], strlen(others)) == NULL)
			return false;
	return text.len != 0;
}

/* Returns true for a line or a list of words that contains `needle`. */
static bool
is_command(struct value command, struct str needle)
{
	bool is_list = command.tag == VALUE_ARRAY, found = false;

	for (uint32_t i = 0; i < (is_list ? command.len : 1); i++) {
		struct value word = is_list ? command.items[i] : command;

		if (word.tag == VALUE_STRING)
			found |= word.len != 0 && str_find(value_str(word), needle, 0) >= 0;
		else if (!value_is_number(word))
			return false;
	}
	return found;
}

static bool
is_set(struct value v)
{
	return value_defined(v) && v.tag != VALUE_NULL;
}

static bool
has_workers(const struct pool_entry *pool)
{
	return pool->port == 0 && pool->haproxy.p == NULL && pool->nginx.p == NULL;
}

/* Returns what is wrong with a pool without a port and a proxy, or NULL. */
static const char *
workers_error(const struct pool_entry *pool)
{
	if (pool->unit.p == NULL && !is_command(pool->command, STR("")))
		return "command must be a line or a list of words";
	if (is_command(pool->command, STR("{port}")))
		return "{port} requires port; the number of a worker is {replica}";
	if (pool->backend.p != NULL || value_defined(pool->reload) || pool->health.p != NULL ||
	    is_set(pool->ready_timeout) || is_set(pool->drain_timeout))
		return "backend, reload, health, ready_timeout and drain_timeout require a proxy; "
		       "a worker has stop_timeout to finish its job";
	if (pool->busy_file.p != NULL &&
	    (!str_starts_with(pool->busy_file, STR("/")) ||
		str_find(pool->busy_file, STR("{replica}"), 0) < 0))
		return "busy_file must be an absolute path with {replica}";
	return NULL;
}

/* Returns what is wrong with a pool behind a proxy, or NULL. */
static const char *
servers_error(const struct pool_entry *pool)
{
	bool has_nginx = pool->nginx.p != NULL;

	if (pool->busy_file.p != NULL)
		return "busy_file is for workers, which have no port and no proxy";
	if (pool->unit.p == NULL && !is_command(pool->command, STR("{port}")))
		return "command must contain {port}, which needs quotes in a list";
	if (pool->port == 0 || pool->port > UINT16_MAX)
		return "port must be between 1 and 65535";
	if (has_nginx == (pool->haproxy.p != NULL))
		return "set either haproxy or nginx";
	if (!str_starts_with(has_nginx ? pool->nginx : pool->haproxy, STR("/")))
		return "haproxy and nginx take an absolute path";
	if (pool->backend.p != NULL && (has_nginx || !is_word(pool->backend, "-_.:")))
		return "backend must be a name, and requires haproxy";
	if (value_defined(pool->reload) && (!has_nginx || !is_command(pool->reload, STR(""))))
		return "reload must be a command, and requires nginx";
	if (pool->health.p != NULL &&
	    (!str_starts_with(pool->health, STR("/")) || !is_word(pool->health, "/-_.~%?=&:,+")))
		return "health must be a path, such as /health";
	return NULL;
}

/* Returns what is wrong with a pool, or NULL. */
static const char *
entry_error(const struct pool_entry *pool)
{
	bool has_unit = pool->unit.p != NULL;

	if (!is_word(pool->target, "/-_.:"))
		return "target must be the key or the name of a target";
	if (has_unit == value_defined(pool->command))
		return "set either unit or command";
	if (has_unit &&
	    (!is_word(pool->unit, "@-_.:") || !str_ends_with(pool->unit, STR("@.service"))))
		return "unit must be a template, such as checkout@.service";
	if (pool->max != UINT64_MAX && pool->max > POOL_WORKERS_MAX)
		return "max must be at most 4096";
	return has_workers(pool) ? workers_error(pool) : servers_error(pool);
}

/* Returns the field in which two pools collide, or NULL. */
static const char *
shared_field(const struct pool_entry *a, const struct pool_entry *b)
{
	if (pool_name_matches(a->target, b->target) || pool_name_matches(b->target, a->target))
		return "target";
	if (a->nginx.len != 0 && str_eq(a->nginx, b->nginx))
		return "nginx file";
	if (has_workers(a) || has_workers(b))
		return a->unit.len != 0 && str_eq(a->unit, b->unit) ? "unit" : NULL;
	return a->port == b->port ? "port" : NULL;
}

/* Returns the name of a pool's state directory. A target contains no "+". */
static const char *
directory_name(struct arena *arena, const struct pool_entry *pool)
{
	char *name;

	if (!has_workers(pool))
		return arena_printf(arena, "%u", (unsigned)pool->port);
	name = arena_printf(arena, "workers-" STR_FMT, STR_ARG(pool->target));
	for (char *slash = name; (slash = strchr(slash, '/')) != NULL;)
		*slash = '+';
	return name;
}

/* Sets each timeout of the hook's argument `v` to a number of seconds. */
static enum err
convert_timeouts(struct arena *arena, const struct pool_entry *pool, const char *where,
    struct value *v, struct diag *diag)
{
	struct {
		const char *name;
		int64_t seconds;
	} timeouts[] = { { "ready_timeout", READY_TIMEOUT_S }, { "drain_timeout", DRAIN_TIMEOUT_S },
		{ "stop_timeout",
		    has_workers(pool) || pool->unit.p != NULL ? STOP_TIMEOUT_S :
								SERVER_STOP_TIMEOUT_S } };
	enum err e = OK;

	for (size_t i = 0; e == OK && i < ARRAY_LEN(timeouts); i++) {
		const char *name = timeouts[i].name;

		e = duration_read_optional(wire_get(*v, name),
		    arena_printf(arena, "%s: %s", where, name), NS_PER_S, 1, TIMEOUT_MAX_S,
		    &timeouts[i].seconds, diag);
		*v = value_object_with(arena, *v, value_string_c(name),
		    value_int(timeouts[i].seconds));
	}
	return e;
}

static enum err
parse_entry(struct arena *arena, const struct agent_config *config, uint32_t index,
    struct pool_config *ret, struct diag *diag)
{
	static const struct wire_spec fields[] = { POOL_KEYS(WIRE_SPEC) };
	const char *where = arena_printf(arena, "pools[%u]", index);
	struct value v = config->pools.items[index];
	struct pool_entry pool, other;
	struct buf json = { 0 };
	uint64_t end_port;
	enum err e = wire_check(v, fields, ARRAY_LEN(fields), where, diag);

	if (e != OK)
		return e;
	pool_entry_read(v, &pool);
	if (entry_error(&pool) != NULL)
		return err_set(diag, ERR_INVAL, "%s: %s (see regent help process-pools)", where,
		    entry_error(&pool));
	end_port = MIN(pool.port + POOL_PORTS_MAX, (uint64_t)UINT16_MAX + 1);
	for (uint32_t i = 0; i < config->pools.len; i++) {
		pool_entry_read(config->pools.items[i], &other);
		if (i < index && shared_field(&pool, &other) != NULL)
			return err_set(diag, ERR_INVAL, "%s: pools[%u] has the same %s", where, i,
			    shared_field(&pool, &other));
		if (other.port > pool.port)
			end_port = MIN(end_port, other.port);
	}
	v = value_object_with(arena, v, value_string_c("end_port"),
	    wire_u64(arena, has_workers(&pool) ? POOL_WORKERS_MAX + 1 : end_port));
	v = value_object_with(arena, v, value_string_c("max"),
	    wire_u64(arena, pool.max == UINT64_MAX ? POOL_REPLICAS_DEFAULT : pool.max));
	v = value_object_with(arena, v, value_string_c("directory"),
	    value_string_c(arena_printf(arena, "%s/pools/%s", config->data_dir,
		directory_name(arena, &pool))));
	e = convert_timeouts(arena, &pool, where, &v, diag);
	if (e != OK)
		return e;
	value_to_json(v, JSON_COMPACT, &json);
	*ret = (struct pool_config){ pool.target, arena_strdup(arena, buf_cstr(&json)) };
	buf_fini(&json);
	return OK;
}

/* Looks beside the program, as in a build directory, and then in a relocated prefix. */
static char *
find_hook(struct arena *arena)
{
	static const char *const paths[] = { "pool-hook", "../share/regent/hooks/pool" };
	char program[PATH_MAX] = "";
	const char *slash;

	IGNORE_RESULT(readlink("/proc/self/exe", program, sizeof(program) - 1));
	slash = strrchr(program, '/');
	for (size_t i = 0; slash != NULL && i < ARRAY_LEN(paths); i++) {
		char *path = arena_printf(arena, "%.*s/%s", (int)(slash - program), program,
		    paths[i]);

		if (access(path, X_OK) == 0)
			return path;
	}
	return arena_strdup(arena, "/usr/share/regent/hooks/pool");
}

enum err
pools_parse(struct arena *arena, const struct agent_config *config, struct pool_configs *ret,
    struct diag *diag)
{
	struct value list = config->pools;
	struct pool_configs pools = { 0 };
	enum err e = OK;

	if (!value_defined(list) || list.tag == VALUE_NULL) {
		*ret = pools;
		return OK;
	}
	if (list.tag != VALUE_ARRAY)
		return err_set(diag, ERR_INVAL, "pools: expected a list; start each pool with -");
	if (list.len > POOLS_MAX)
		return err_set(diag, ERR_LIMIT, "pools: more than %d", POOLS_MAX);
	if (config->kubernetes || config->data_dir == NULL || config->data_dir[0] == '\0')
		return err_set(diag, ERR_INVAL,
		    "pools: requires data-dir, and cannot be combined with kubernetes");
	pools.items = arena_array(arena, list.len, sizeof(*pools.items));
	pools.hook = find_hook(arena);
	for (; e == OK && pools.n < list.len; pools.n++)
		e = parse_entry(arena, config, (uint32_t)pools.n, &pools.items[pools.n], diag);
	if (e == OK)
		*ret = pools;
	return e;
}
