/* Dispatches a scale run or an observation to the configured back end: an external
 * command, a pool, the Kubernetes API, or a JSON file in scale-directory. */
#include "agent/actuator/internal.h"

enum { REASON_MAX = 1000 }; /* Bytes of the decision's reason passed to a command. */

bool
backend_has_scaler(const struct managed_target *target)
{
	const struct agent_config *config = target->actuator->runtime->config;

	return target->pool.config != NULL || config->kubernetes || config->scale_command.n != 0;
}

bool
backend_has_observer(const struct managed_target *target)
{
	const struct agent_config *config = target->actuator->runtime->config;

	return target->pool.config != NULL || config->kubernetes || config->observe_command.n != 0;
}

bool
backend_has_directory(const struct agent_config *config)
{
	return config->scale_directory != NULL && config->scale_directory[0] != '\0';
}

struct value
target_ready_value(const struct managed_target *target, struct arena *arena)
{
	return target->has_observed && target->ready != ACTUATOR_READY_UNKNOWN ?
	    wire_u64(arena, target->ready) : VALUE_UNDEF;
}

/* Appends the JSON document that a command receives on standard input. */
static void
encode_input(const struct managed_target *target, uint64_t desired, struct buf *out)
{
	struct actuator *actuator = target->actuator;
	struct arena *arena = arena_new();
	const struct row_target *row = state_cache_target(actuator->cache,
	    str_from_c(target->key));
	struct str reason = str_from(row->reason.p,
	    MIN(row->reason.len, (size_t)REASON_MAX));
	char time[RFC3339_MAX];

	reason.len = utf8_invalid_at(reason); /* Truncation may have split a UTF-8 sequence. */

	clock_format_rfc3339(clock_wall_ns(), time);
	value_to_json(wire_object(arena, WIRE_FIELDS(scale,
	    .target = value_string_c(target->key),
	    .desired = wire_u64(arena, desired),
	    .previous = target->applied.revision != 0 ?
		wire_u64(arena, target->applied.desired) : VALUE_UNDEF,
	    .observed = target->has_observed ?
		wire_u64(arena, target->observed) : VALUE_UNDEF,
	    .ready = target_ready_value(target, arena),
	    .revision = wire_u64(arena, target->latest.revision),
	    .timeline = wire_u64(arena, target->latest.timeline),
	    .token = wire_u64(arena, target->fence),
	    .reason = row_text(reason),
	    .time = value_string_c(time))), JSON_COMPACT, out);
	buf_add_byte(out, '\n');
	arena_free(arena);
}

/* Appends DIRECTORY/REGION/NAMESPACE/KIND/NAME.json. Returns false if the key
 * would escape the directory. */
static bool
file_path(const struct managed_target *target, struct buf *path)
{
	const char *directory = target->actuator->runtime->config->scale_directory;

	buf_printf(path, "%s/%s.json", directory, target->key);
	return strstr(buf_cstr(path) + strlen(directory), "/.") == NULL;
}

enum err
backend_write_file(struct managed_target *target, file_written_fn *on_done, struct diag *diag)
{
	struct buf path = { 0 }, text = { 0 };

	if (!file_path(target, &path)) {
		buf_fini(&path);
		return err_set(diag, ERR_INVAL, "the target's key is not a valid file name");
	}
	target->file_path = buf_take(&path);
	encode_input(target, target->latest.desired, &text);
	file_writer_submit(target->actuator->directory_writer, (struct file_write){
	    .path = target->file_path, .mode = FILE_WRITE_WITH_PARENTS, .content = text,
	    .until_ns = target->lease_until_ns, .done = on_done, .owner = target });
	return OK;
}

/* Returns the timeout of a scale run. It honors the target's spec, and ends
 * within the lease, on which the leader relies for fencing. */
static uint64_t
scale_timeout_ms(const struct managed_target *target)
{
	uint64_t ms = target->actuator->runtime->config->hook_ms;
	uint64_t spec_ms = state_cache_target(target->actuator->cache,
	    str_from_c(target->key))
			       ->spec.hook_ms;

	if (spec_ms != 0)
		ms = MIN(ms, spec_ms);
	return MIN(ms, target->hold_ms - MIN(target->hold_ms, (uint64_t)WIRE_LEASE_GIVE_UP_MS));
}

/* A restart must not carry out a decision that has not been applied. During an emergency
 * stop, that includes a smaller count, which a pool would reach as its replicas exit. */
static uint64_t
restart_count(const struct managed_target *target)
{
	return target->stopped ? target->applied.desired :
	    MIN(target->latest.desired, target->applied.desired);
}

enum err
backend_start(struct managed_target *target, enum backend_action action,
    hook_fn *on_done, struct hook **ret, struct diag *diag)
{
	const struct agent_config *agent_config = target->actuator->runtime->config;
	bool scale = action == BACKEND_SCALE;
	unsigned ms = (unsigned)(scale ? scale_timeout_ms(target) :
					 agent_config->hook_ms);
	struct hook_config config = {
		.argv = (char *const *)(uintptr_t)(scale ?
			agent_config->scale_command.items :
			agent_config->observe_command.items),
		.timeout_ms = ms,
		.until_ns = scale ? target->lease_until_ns : 0,
		.discard_output = scale,
		.fn = on_done,
		.owner = target,
	};
	struct buf input = { 0 };
	enum err e;

	if (target->kube.workload != NULL)
		return kubernetes_backend_scale(target, &config, diag);
	encode_input(target, action == BACKEND_RESTART ? restart_count(target) :
	    target->latest.desired, &input);
	config.input = buf_str(&input);
	e = target->pool.config != NULL ? pool_backend_start(target, action, config, ret, diag) :
	    hook_run(target->actuator->runtime->loop, &config, ret, diag);
	buf_fini(&input);
	return e;
}
