/* The dry-run process's side of its frames. The process has one thread, and one of each cache. */
#include "controller/dry_run/process/host.h"

#include <errno.h>
#include <unistd.h>

#include "controller/dry_run/process/frames.h"
#include "daemon/sandbox.h"
#include "decision/forecast/forecaster_copy.h"
#include "metrics/window/remote/remote.h"

enum { TIME_REFRESH_S = 5 }; /* Well within WINDOW_PAST_MAX_S. */

static struct {
	struct buf frame; /* The latest one from the controller. */
	struct arena *arena; /* Of the current job. */
	int64_t now_ns, refresh_ns; /* The latter is monotonic. */
	struct window_store *windows;
	struct policy_cache *policies;
	struct str observed_key;
	struct pipeline_observed observed;
	struct forecaster *forecaster;
} host;

/* Frames */

static void
read_bytes(size_t n)
{
	buf_clear(&host.frame);
	buf_reserve(&host.frame, n);
	while (host.frame.len < n) {
		ssize_t got = read(STDIN_FILENO, host.frame.data + host.frame.len,
		    n - host.frame.len);

		if (got == 0 || (got < 0 && errno != EINTR))
			_exit(0);
		host.frame.len += got > 0 ? (size_t)got : 0;
	}
}

static struct str
read_frame(void)
{
	read_bytes(FRAME_HEADER_BYTES);
	read_bytes(bytes_get_u32((const unsigned char *)host.frame.data + 1));
	return buf_str(&host.frame);
}

static void
write_frame(enum dry_run_frame kind, struct str bytes)
{
	struct buf frame = { 0 };

	buf_add_byte(&frame, (char)kind);
	buf_add_u32(&frame, (uint32_t)bytes.len);
	buf_add_str(&frame, bytes);
	if (file_write_all(STDIN_FILENO, frame.data, frame.len, NULL) != OK)
		_exit(1);
	buf_fini(&frame);
}

/* The response is valid until the next frame. */
static struct str
call(enum dry_run_frame kind, struct str request)
{
	write_frame(kind, request);
	return read_frame();
}

void
host_write_output(struct value output)
{
	struct buf json = { 0 };

	value_to_json(output, JSON_COMPACT, &json);
	write_frame(FRAME_OUTPUT, buf_str(&json));
	buf_fini(&json);
}

/* Time and metrics */

static void
set_time(int64_t now_ns)
{
	host.now_ns = now_ns;
	host.refresh_ns = clock_mono_ns() + TIME_REFRESH_S * NS_PER_S;
	host.observed_key = STR("");
	window_store_clear_remote(host.windows);
}

int64_t
host_now_ns(void)
{
	return host.now_ns;
}

int64_t
host_tick_ns(int64_t decided_ns)
{
	if (clock_mono_ns() > host.refresh_ns)
		set_time((int64_t)
			bytes_get_u64((const unsigned char *)call(FRAME_TIME, STR("")).p));
	return MAX((host.now_ns / NS_PER_S - TICK_LATE_S) * NS_PER_S, decided_ns + 1);
}

static struct value
fetch_windows(struct value queries, struct arena *arena)
{
	struct buf request = { 0 };
	struct value answers;

	value_to_msgpack(queries, &request);
	MUST(value_from_msgpack(arena, call(FRAME_WINDOWS, buf_str(&request)), NULL, &answers,
		 NULL) == OK);
	buf_fini(&request);
	return answers;
}

static struct str
take_with_length(const char **p)
{
	const struct str bytes = str_from(*p + sizeof(uint32_t),
	    bytes_get_u32((const unsigned char *)*p));

	*p = bytes.p + bytes.len;
	return bytes;
}

struct pipeline_observed
host_observed(struct str key)
{
	struct str *borrowed[OBSERVED_BORROWED], forecaster;
	const char *p;

	if (str_eq(key, host.observed_key))
		return host.observed;
	host.observed_key = str_copy(host.arena, key);
	p = call(FRAME_OBSERVED, key).p;
	memcpy(&host.observed, p, sizeof(host.observed));
	p += sizeof(host.observed);
	observed_borrowed(&host.observed, borrowed);
	for (size_t i = 0; i < OBSERVED_BORROWED; i++)
		*borrowed[i] = str_copy(host.arena, take_with_length(&p));
	forecaster = take_with_length(&p);
	if (forecaster.len != 0) {
		forecaster_set_bytes(host.forecaster, forecaster);
		host.observed.forecaster = host.forecaster;
	}
	return host.observed;
}

/* Policies */

static enum err
read_blob(void *data, struct str sha256, struct buf *out, struct diag *diag)
{
	const struct str response = call(FRAME_BLOB, sha256);

	UNUSED(data);
	if (response.p[0] != OK)
		return err_set(diag, (enum err)response.p[0], "the blob cannot be read");
	buf_add(out, response.p + 1, response.len - 1);
	return OK;
}

void
host_policies(const struct dry_run_job *job, struct scope scope,
    const struct catalog_bundle *rollout, struct policy_active ret[SIDES])
{
	struct arena *scratch = arena_new();

	for (int side = 0; side < SIDES; side++) {
		struct catalog catalog = job->catalogs[side];

		if (rollout != NULL) {
			catalog = catalog_copy(scratch, &catalog);
			catalog_set_bundle(scratch, &catalog, *rollout);
		}
		ret[side] = policy_as_active(policy_cache_get(host.policies, &catalog, scope,
		    (struct blob_reader){ read_blob }));
	}
	arena_free(scratch);
}

/* Jobs */

void
host_serve(dry_run_job_fn *run)
{
	host.arena = arena_new();
	host.windows = window_store_new_remote(fetch_windows);
	host.policies = policy_cache_new();
	host.forecaster = forecaster_new();
	(void)policy_default(); /* Its compilation must not count against a later limit. */
	for (;;) {
		struct dry_run_job job;
		struct tick tick;

		sandbox_limit_cpu(DRY_RUN_S_MAX);
		dry_run_job_decode(host.arena, read_frame(), &job);
		set_time(job.now_ns);
		tick = tick_init(host.windows, host_tick_ns(0), job.period_ns, NULL);
		tick.queried = job.queried;
		pipeline_tick_circuits(&tick, host.arena, job.circuits);
		tick.scratch = arena_new();
		run(&job, &tick, host.arena);
		write_frame(FRAME_DONE, STR(""));
		arena_free(tick.scratch);
		arena_reset(host.arena);
	}
}
