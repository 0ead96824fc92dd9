/* Starts the dry-run process, and answers its requests. They are untrusted: a job gets only the
 * blobs of its catalogs, and the metrics of its region. */
#include "controller/admission/process/runner.h"

#include "base/region_key.h"
#include "controller/admission/internal.h"
#include "controller/dry_run/process/frames.h"
#include "controller/dry_run/process/main.h"
#include "controller/admission/process/idle.h"
#include "controller/replica/eval_inputs.h"
#include "decision/forecast/forecaster_copy.h"
#include "metrics/window/remote/remote.h"

enum {
	/* A process frees little, so it gets no further job beyond any of these. */
	JOBS_MAX = 64,
	RECEIVED_BYTES_MAX = 8 << 20,
	AGE_S_MAX = 60,
	FRAME_BYTES_MAX = 16 << 20, /* From the process. */
	QUERIES_MAX = 64, /* In one frame. */
};

/* As a constructor, this runs before main() has loaded any key. */
__attribute__((constructor)) static void
serve_if_sandbox(void)
{
	dry_run_serve_if_sandbox();
}

struct exchange {
	struct dry_run_process process;
	const struct dry_run_call *call;
	struct str region; /* Empty for all. */
	struct buf request, response, output;
	struct diag unreadable; /* Its code is set if the state could not supply a blob. */
};

static bool
send_frame(struct exchange *x, enum dry_run_frame kind)
{
	struct buf frame = { 0 };
	bool is_sent;

	buf_add_byte(&frame, (char)kind);
	buf_add_u32(&frame, (uint32_t)x->response.len);
	buf_add_str(&frame, buf_str(&x->response));
	is_sent = sandbox_send(&x->process.sandbox, buf_str(&frame));
	x->process.n_bytes += frame.len;
	buf_fini(&frame);
	return is_sent;
}

static bool
receive_frame(struct exchange *x, enum dry_run_frame *ret_kind)
{
	size_t len;

	buf_clear(&x->request);
	if (!sandbox_receive(&x->process.sandbox, FRAME_HEADER_BYTES, &x->request))
		return false;
	*ret_kind = (enum dry_run_frame)x->request.data[0];
	len = bytes_get_u32((const unsigned char *)x->request.data + 1);
	buf_clear(&x->request);
	return len <= FRAME_BYTES_MAX && sandbox_receive(&x->process.sandbox, len, &x->request);
}

/* Blobs */

static bool
job_has_blob(const struct dry_run_job *job, struct str sha256)
{
	bool has = false;

	for (int side = 0; side < SIDES; side++) {
		const struct catalog *catalog = &job->catalogs[side];

		for (size_t i = 0; i < catalog->bundles.n; i++)
			has |= str_eq(catalog->bundles.items[i].sha256, sha256);
		for (size_t i = 0; i < catalog->documents.n; i++)
			has |= str_eq(catalog->documents.items[i].sha256, sha256);
	}
	for (size_t i = 0; i < job->rollouts.list.n; i++)
		has |= str_eq(job->rollouts.list.items[i].sha256, sha256);
	return has;
}

static enum err
read_blob(struct exchange *x, struct str sha256, struct diag *diag)
{
	const struct str *pending = map_get(&x->call->pending->blobs, sha256);
	struct blob_reader stored;
	struct state_view *view;
	enum err e;

	if (!job_has_blob(x->call->job, sha256))
		return err_set(diag, ERR_NOTFOUND, "the dry run has no such blob");
	if (pending != NULL) {
		buf_add_str(&x->response, *pending);
		return OK;
	}
	e = replica_open_view(x->call->service->replica, &view, diag);
	if (e != OK)
		return e;
	stored = stored_blob_reader(view);
	e = stored.read(stored.data, sha256, &x->response, diag);
	state_view_close(view);
	return e;
}

static void
answer_blob(struct exchange *x)
{
	struct diag diag = { 0 };
	enum err e;

	buf_add_byte(&x->response, OK);
	e = read_blob(x, buf_str(&x->request), &diag);
	if (e == OK)
		return;
	(void)err_set(&x->unreadable, e, "%s", diag.text);
	buf_clear(&x->response);
	buf_add_byte(&x->response, (char)e);
}

/* Metrics. The mutex is held for one object at a time, as in a tick. */

static bool
answer_windows(struct exchange *x)
{
	struct windows *windows = x->call->service->windows;
	struct arena *arena = arena_new();
	struct value queries, answers[QUERIES_MAX];
	bool is_valid = value_from_msgpack(arena, buf_str(&x->request), NULL, &queries, NULL) ==
		OK &&
	    queries.tag == VALUE_ARRAY && queries.len <= QUERIES_MAX;

	if (is_valid) {
		windows_lock(windows);
		for (uint32_t i = 0; i < queries.len; i++)
			answers[i] = window_store_answer(windows_store(windows), queries.items[i],
			    x->region, arena);
		windows_unlock(windows);
		value_to_msgpack(value_array(answers, queries.len), &x->response);
	}
	arena_free(arena);
	return is_valid;
}

static void
add_with_length(struct buf *out, struct str bytes)
{
	buf_add_u32(out, (uint32_t)bytes.len);
	if (bytes.len != 0)
		buf_add_str(out, bytes);
}

static void
answer_observed(struct exchange *x)
{
	struct windows *windows = x->call->service->windows;
	const struct str key = buf_str(&x->request);
	struct pipeline_observed observed = { 0 }, plain;
	struct str *borrowed[OBSERVED_BORROWED];

	windows_lock(windows);
	if (x->region.len == 0 || str_eq(region_key_region(key), x->region))
		observed = windows_get_observed(windows, key);
	plain = observed;
	plain.forecaster = NULL;
	observed_borrowed(&plain, borrowed);
	for (size_t i = 0; i < OBSERVED_BORROWED; i++)
		*borrowed[i] = (struct str){ 0 };
	buf_add(&x->response, &plain, sizeof(plain));
	observed_borrowed(&observed, borrowed);
	for (size_t i = 0; i < OBSERVED_BORROWED; i++)
		add_with_length(&x->response, *borrowed[i]);
	add_with_length(&x->response,
	    observed.forecaster == NULL ? STR("") : forecaster_bytes(observed.forecaster));
	windows_unlock(windows);
}

/* A job */

/* Returns false if the request is invalid, or the process is gone. */
static bool
handle_frame(struct exchange *x, enum dry_run_frame kind)
{
	buf_clear(&x->response);
	switch (kind) {
	case FRAME_OUTPUT:
		buf_clear(&x->output);
		buf_add_str(&x->output, buf_str(&x->request));
		return true;
	case FRAME_TIME:
		buf_add_u64(&x->response, (uint64_t)clock_wall_ns());
		return send_frame(x, kind);
	case FRAME_BLOB:
		answer_blob(x);
		return send_frame(x, kind);
	case FRAME_WINDOWS:
		return answer_windows(x) && send_frame(x, kind);
	case FRAME_OBSERVED:
		answer_observed(x);
		return send_frame(x, kind);
	default:
		return false;
	}
}

/* Returns true if the process has completed the job. */
static bool
serve_job(struct exchange *x)
{
	enum dry_run_frame kind;

	buf_clear(&x->response);
	dry_run_job_encode(x->call->job, &x->response);
	if (!send_frame(x, FRAME_JOB))
		return false;
	while (receive_frame(x, &kind)) {
		if (kind == FRAME_DONE)
			return true;
		if (!handle_frame(x, kind))
			break;
	}
	return false;
}

/* The process */

/* An agent writes for many teams, and the leader polls for them, so the scope counts too. */
static void
get_owner(const struct dry_run_call *call, char ret[SHA256_HEX_SIZE])
{
	const struct request *request = call->request;
	struct scope scope = call->job->scope;
	struct buf text = { 0 };

	if (request != NULL && request->routing.key.len != 0)
		scope = scope_parse(request->routing.key);
	if (request != NULL)
		buf_add_str(&text, request->principal);
	if (request == NULL ||
	    (request->joint == NULL && request->routing.key.len + request->routing.region.len != 0))
		buf_printf(&text, "\n" SCOPE_FMT, SCOPE_ARG(scope));
	sha256_hex(buf_cstr(&text), text.len, ret);
	buf_fini(&text);
}

static enum err
acquire_process(struct exchange *x, bool must_be_new, struct diag *diag)
{
	/* The controller enforces the deadline of each job. */
	const struct sandbox_limits limits = { .wall_ms = (AGE_S_MAX + 2 * DRY_RUN_S_MAX) * 1000,
		.cpu_s = DRY_RUN_S_MAX,
		.nice = SANDBOX_NICE_BACKGROUND };
	struct dry_run_process fresh = { .started_ns = clock_mono_ns() };

	get_owner(x->call, fresh.owner);
	if (!must_be_new && idle_process_take(fresh.owner, &x->process))
		return OK;
	x->process = fresh;
	return sandbox_exec_stream(&x->process.sandbox, DRY_RUN_PROCESS_NAME, &limits, diag);
}

static void
release_process(struct dry_run_process *process)
{
	const int64_t now_ns = clock_mono_ns();

	process->sandbox.deadline_ns = now_ns + DRY_RUN_S_MAX * NS_PER_S;
	if (process->n_jobs < JOBS_MAX && process->n_bytes < RECEIVED_BYTES_MAX &&
	    now_ns - process->started_ns < AGE_S_MAX * NS_PER_S)
		idle_process_put(process);
	else
		(void)dry_run_process_end(process);
}

/* Returns how the process has ended, or SANDBOX_DONE if it has completed the job. */
static enum sandbox_result
run_job(struct exchange *x)
{
	const struct request *request = x->call->request;
	struct dry_run_job *job = x->call->job;
	unsigned ms = DRY_RUN_S_MAX * 1000;

	if (request != NULL)
		ms = MIN(ms, request_remaining_ms(request) * 3 / 4 + 1);
	job->now_ns = clock_wall_ns();
	job->period_ns = (int64_t)x->call->service->rt->config->scale_ms * NS_PER_MS;
	job->work_ms = ms * 3 / 4;
	x->process.sandbox.deadline_ns = clock_mono_ns() + ms * NS_PER_MS;
	x->process.n_jobs++;
	if (serve_job(x)) {
		release_process(&x->process);
		return SANDBOX_DONE;
	}
	/* A process that reads the end of its input exits normally. */
	if (clock_mono_ns() + NS_PER_MS >= x->process.sandbox.deadline_ns) {
		(void)dry_run_process_end(&x->process);
		return SANDBOX_TIMED_OUT;
	}
	return dry_run_process_end(&x->process);
}

static const char *
describe_end(enum sandbox_result end)
{
	if (end == SANDBOX_EXEC_FAILED)
		return "the controller must be able to execute /proc/self/exe";
	return end == SANDBOX_TIMED_OUT ? "the request timed out; repeat it, or raise --timeout" :
					  "the CPU or memory limit was exceeded";
}

enum err
dry_run_process_run(const struct dry_run_call *call, struct arena *arena, struct value *ret,
    struct diag *diag)
{
	const struct scope scope = call->job->scope;
	struct exchange x = { .call = call,
		.region = scope_level(scope) == LEVEL_GLOBAL ? STR("") : scope.region };
	enum sandbox_result end;
	enum err e = acquire_process(&x, false, diag);

	if (e != OK)
		return e;
	end = run_job(&x);
	/* The earlier jobs of a process must not decide the verdict of this one. */
	if (end == SANDBOX_CRASHED && x.process.n_jobs > 1) {
		buf_clear(&x.output);
		e = acquire_process(&x, true, diag);
		end = e == OK ? run_job(&x) : SANDBOX_EXEC_FAILED;
	}
	if (x.unreadable.code != OK)
		e = err_set(diag, x.unreadable.code, "%s", x.unreadable.text);
	else if (x.output.len == 0)
		e = err_set(diag, ERR_LIMIT, "%s", describe_end(end));
	else
		e = value_from_json(arena, buf_str(&x.output), NULL, ret, diag);
	buf_fini(&x.request);
	buf_fini(&x.response);
	buf_fini(&x.output);
	return e;
}
