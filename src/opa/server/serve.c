/* HTTP before the API: what comes in on the loop is answered there where that is quick,
 * and else by threads. */
#include <stdarg.h>

#include "net/net.h"
#include "opa/server/opa.h"

struct opa_server {
	struct net_pool *pool;
	atomic_bool stopping; /* cancels what is evaluated */
	struct opa_owner owner;
};

struct job {
	struct opa_server *server;
	struct opa *opa;
	struct http_later *later;
	struct arena *arena;
	VEC(struct opa_header) headers;
	struct opa_request request;
	struct opa_answer answer;
};

static void
job_run(void *data)
{
	struct job *job = data;
	const struct opa_owner *owner = &job->server->owner;

	if (job->opa == NULL)
		job->opa = owner->pick(owner->owner, &job->request,
		    &job->answer);
	if (job->opa != NULL)
		opa_ask(job->opa, &job->request, &job->server->stopping,
		    &job->answer);
}

static void
count(const struct opa_server *server, const struct http_answer *answer)
{
	if (server->owner.count != NULL)
		server->owner.count(server->owner.owner, answer);
}

static void
job_free(struct job *job)
{
	buf_fini(&job->answer.printed);
	arena_free(job->arena);
	mem_free(job);
}

/* Hands over what was answered. */
static void
job_tell(struct job *job, struct http_answer *ret)
{
	static const struct http_field vary[] = { { "Vary", "Accept-Encoding" },
		{ NULL, NULL } };

	*ret = (struct http_answer){ .status = job->answer.status,
		.content_type = job->answer.content_type,
		.encoding = job->answer.packed ? "gzip" : NULL,
		.fields = job->answer.varies ? vary : NULL,
		.body = job->answer.body };
	if (job->answer.allow[0] != '\0')
		http_allow(ret, job->answer.allow);
	if (job->answer.printed.len > 0)
		log_info("print: " STR_FMT,
		    STR_ARG(buf_str(&job->answer.printed)));
	count(job->server, ret);
}

static void
job_done(void *data)
{
	struct job *job = data;
	struct http_answer answer;

	job_tell(job, &answer);
	http_later_end(job->later, &answer);
	job_free(job);
}

static void
add_header(void *ctx, const char *name, const char *value)
{
	struct job *job = ctx;
	const struct opa_header header = { str_from_c(name),
		str_from_c(value) };

	avec_push(job->arena, &job->headers, header);
}

static struct str
keep(struct job *job, struct str text)
{
	return str_from(arena_strndup(job->arena, text.p, text.len), text.len);
}

/* What it borrows of the request is its own from now on. */
static void
job_keep(struct job *job, const struct http_request *request)
{
	struct opa_request *own = &job->request;
	char from[HTTP_FROM_MAX];

	http_from(request, from);
	own->from = keep(job, str_from_c(from));
	own->method = keep(job, own->method);
	own->target = keep(job, own->target);
	own->body = keep(job, own->body);
	own->who = keep(job, own->who);
	for (size_t i = 0; i < job->headers.n; i++) {
		struct opa_header *header = &job->headers.items[i];

		header->name = keep(job, header->name);
		header->value = keep(job, header->value);
	}
}

void
opa_serve(struct opa_server *server, struct opa *opa, struct str who,
    const struct http_request *request, struct http_answer *answer)
{
	struct job *job = mem_zalloc(sizeof(*job));

	job->server = server;
	job->opa = opa;
	job->arena = arena_new();
	http_headers(request, add_header, job);
	job->request = (struct opa_request){
		.method = str_from_c(request->method),
		.target = str_from_c(http_target(request)),
		.headers = job->headers.items,
		.n_headers = job->headers.n,
		.body = request->body,
		.who = who,
	};
	if (opa != NULL && opa_ask_quickly(opa, &job->request, &job->answer)) {
		job_tell(job, answer);
		job_free(job);
		return;
	}
	job_keep(job, request);
	if (net_pool_submit(server->pool, job_run, job_done, job) == OK) {
		job->later = http_later(request);
		return;
	}
	job_free(job);
	http_fail(answer, 503, "too many requests wait for an answer");
	answer->retry_after_s = 1;
	count(server, answer);
}

void
opa_serve_refusal(struct http_answer *answer, unsigned status, const char *code,
    const char *fmt, ...)
{
	struct opa_answer said = { 0 };
	struct buf text = { 0 };
	va_list ap;

	va_start(ap, fmt);
	buf_vprintf(&text, fmt, ap);
	va_end(ap);
	opa_refuse(&said, status, code, "%s", buf_cstr(&text));
	answer->status = said.status;
	buf_fini(&answer->body);
	answer->body = said.body;
	buf_fini(&text);
}

struct opa_server *
opa_server_new(uv_loop_t *loop, unsigned n_threads,
    const struct opa_owner *owner)
{
	struct opa_server *server = mem_zalloc(sizeof(*server));

	server->owner = *owner;
	server->pool = net_pool_new(loop, n_threads, OPA_JOBS_MAX);
	return server;
}

void
opa_server_free(struct opa_server *server)
{
	if (server == NULL)
		return;
	atomic_store(&server->stopping, true);
	net_pool_close(server->pool);
	mem_free(server);
}
