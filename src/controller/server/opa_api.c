/* OPA's REST API, by any member, from what is active in a region.
 *
 * Each region that is asked for has its policy compiled here, when it is first asked
 * for and when its bundle or documents have changed. Which one is meant is said by
 * ?region= or input.region; where only one decides it is that.
 *
 * Policies and documents may hold what is not for everybody on the machine. So who asks
 * has a role in the region, as at the admin socket, or a token; everybody on loopback is
 * answered only where the configuration says so (anonymous-data-api).
 *
 * Documents of operators are read and written below /v1/data/external. Who writes them
 * is asked for a role as by any other way (write.c); all else is the bundle's. */
#include "controller/server/opa_api.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>

#include "base/resource_limits.h"
#include "controller/rpc/rbac.h"
#include "controller/server/opa_api_write.h"
#include "decision/pipeline/pipeline.h"

enum {
	REST_THREADS = 2,
	REST_MEMORY_MAX = 64 << 20, /* bytes of one evaluation */
	REST_TICKS_MAX = 4, /* whose decisions wait to be logged */
};

struct place { /* a region */
	char name[NAME_ID_BYTES + 1];
	struct opa *opa;
	uint64_t activation; /* of what is served; 0 = nothing yet */
	char external[SHA256_HEX_SIZE]; /* digest of the documents */
};

struct opa_api {
	const struct runtime *rt;
	struct replica *replica;
	struct rpc *rpc;
	struct ledger *ledger;
	struct opa_server *server;
	char id[24]; /* this member's, as a text */
	/* Of the log: its thread, and the region that was its last, since when. */
	struct net_pool *logger;
	struct opa *logged;
	char logged_region[NAME_ID_BYTES + 1];
	int64_t logged_ns;
	atomic_bool closing; /* what is not logged yet will not be */
	pthread_mutex_t lock; /* of the places */
	struct map places; /* name -> struct place */
};

/* -- what is served ----------------------------------------------------------- */

static void
release(void *arena)
{
	arena_free(arena);
}

static enum err
place_load(struct place *place, struct state_view *view,
    const struct row_active *active, struct diag *diag)
{
	struct arena *arena = arena_new(); /* of what is served */
	struct rego_errors errors = { .arena = arena_new() };
	struct str name = str_from_c(place->name);
	char digest[SHA256_HEX_SIZE] = "";
	struct buf archive = { 0 }, why = { 0 };
	struct value external = VALUE_UNDEF;
	struct bundle bundle;
	struct opa_parts parts;
	uint64_t size;
	enum err e;

	e = state_bundle_read(view, active->sha256, 0, active->size, &archive,
	    &size, diag);
	if (e == OK)
		e = bundle_read_archive(arena, buf_str(&archive), &bundle,
		    diag);
	if (e == OK)
		e = state_external(view, name, arena, &external, digest, diag);
	if (e == OK) {
		bundle = bundle_with_external(arena, &bundle, external);
		parts = opa_bundle_parts(arena, place->name, &bundle);
		parts.data = bundle.data;
		parts.release = release;
		parts.owner = arena;
		arena = NULL; /* given away */
		e = opa_load(place->opa, &parts, &errors);
	}
	if (errors.list.n != 0) {
		rego_errors_format(&errors, &why);
		IGNORE_RESULT(err_set(diag, e, "%.900s", buf_cstr(&why)));
	}
	if (e == OK) {
		place->activation = active->activation;
		memcpy(place->external, digest, sizeof(digest));
	}
	buf_fini(&why);
	buf_fini(&archive);
	arena_free(errors.arena);
	arena_free(arena);
	return e;
}

static struct opa *
place_opa(struct opa_api *rest, const char *region)
{
	const struct opa_config config = { .version = REGO_V1,
		.limits = { .fuel = PIPELINE_FUEL, .memory = REST_MEMORY_MAX },
		.body_max = HTTP_BODY_MAX,
		.query_max = LIMIT_QUERY_BYTES,
		.decision_ids = true,
		.authorizes = rest->rt->config->authorization,
		.identifies = true,
		.log = { .ledger = rest->ledger, .id = rest->id,
		    .region = region } };

	return opa_new(&config);
}

/* The region as the view has it. */
static enum err
place_renew(struct opa_api *rest, struct state_view *view, struct str name,
    struct opa **ret, struct diag *diag)
{
	struct place *place = map_get(&rest->places, name);
	struct arena *arena = arena_new();
	char digest[SHA256_HEX_SIZE] = "";
	struct value row = VALUE_UNDEF;
	struct row_active active;
	enum err e;

	if (place == NULL) {
		place = mem_zalloc(sizeof(*place));
		IGNORE_RESULT(snprintf(place->name, sizeof(place->name), STR_FMT,
		    STR_ARG(name)));
		place->opa = place_opa(rest, place->name);
		IGNORE_RESULT(map_put(&rest->places, str_from_c(place->name),
		    place));
	}
	e = state_active(view, name, arena, &row, diag);
	row_active_read(row, &active);
	if (e == OK)
		e = state_external(view, name, arena, NULL, digest, diag);
	if (e == OK && (active.activation != place->activation ||
	    strcmp(digest, place->external) != 0))
		e = place_load(place, view, &active, diag);
	arena_free(arena);
	*ret = place->opa;
	return e;
}

/* -- which region ------------------------------------------------------------- */

/* May who asks see it? Certificates have roles by region. */
static bool
may_see(struct state_view *view, struct str who, struct str region)
{
	int role = STATE_NOTHING;

	return who.len == 0 || (state_may(view, who, region, &role, NULL) ==
	    OK && role != STATE_NOTHING);
}

struct choice {
	size_t n; /* regions that decide */
	VEC(struct str) names; /* of the regions that decide, and may be seen */
};

static enum err
list(struct state_view *view, struct str who, struct arena *arena,
    struct choice *ret, struct diag *diag)
{
	struct value regions = value_array(NULL, 0), row;
	enum err e = state_regions(view, arena, &regions, diag);

	for (uint32_t i = 0; e == OK && i < regions.len; i++) {
		struct str name = value_str(regions.items[i]);

		if (state_active(view, name, arena, &row, NULL) != OK)
			continue;
		ret->n++;
		if (may_see(view, who, name))
			avec_push(arena, &ret->names, name);
	}
	return e;
}

bool
opa_api_has_bundle(struct opa_api *rest)
{
	struct choice choice = { 0 };
	struct state_view *view;
	struct arena *arena;

	if (replica_open_view(rest->replica, &view, NULL) != OK)
		return false;
	arena = arena_new();
	IGNORE_RESULT(list(view, STR(""), arena, &choice, NULL));
	arena_free(arena);
	state_view_close(view);
	return choice.n > 0;
}

/* The region that the request names. Where only one decides a policy's input may have a
 * region of its own. */
static struct str
named(const struct choice *choice, struct arena *arena,
    const struct opa_request *request)
{
	struct str said = choice->n == 1 && str_find(request->target,
	    STR("region="), 0) < 0 ? STR("") :
	    opa_named(arena, request, "region");

	return said.len == 0 && choice->names.n == 1 ? choice->names.items[0] :
						       said;
}

/* False where it answered. */
static bool
choose(struct state_view *view, const struct choice *choice,
    struct arena *arena, const struct opa_request *request, struct str *ret,
    struct opa_answer *answer)
{
	struct str said = named(choice, arena, request);
	struct buf names = { 0 };

	for (size_t i = 0; i < choice->names.n; i++) {
		if (str_eq(said, choice->names.items[i])) {
			*ret = choice->names.items[i];
			buf_fini(&names);
			return true;
		}
		buf_printf(&names, "%s" STR_FMT, i == 0 ? "" : ", ",
		    STR_ARG(choice->names.items[i]));
	}
	if (said.len != 0 && !may_see(view, request->who, said))
		opa_refuse(answer, 401, "unauthorized", STR_FMT " has no role "
		    "in region " STR_FMT, STR_ARG(request->who), STR_ARG(said));
	else if (choice->names.n == 0)
		opa_refuse(answer, 400, "invalid_parameter",
		    "no region has a bundle");
	else
		opa_refuse(answer, 400, "invalid_parameter", "?region= or "
		    "input.region says whose policy is asked: %s",
		    buf_cstr(&names));
	buf_fini(&names);
	return false;
}

static struct opa *
pick(void *owner, const struct opa_request *request, struct opa_answer *answer)
{
	struct opa_api *rest = owner;
	struct arena *arena = arena_new();
	struct state_view *view = NULL;
	struct choice choice = { 0 };
	struct opa *opa = NULL;
	struct diag diag = { 0 };
	struct str name;
	enum err e;

	/* Before the view: or an older one could put an old policy back. */
	MUST(pthread_mutex_lock(&rest->lock) == 0);
	e = replica_open_view(rest->replica, &view, &diag);
	if (e == OK)
		e = list(view, request->who, arena, &choice, &diag);
	if (e == OK && choose(view, &choice, arena, request, &name, answer))
		e = place_renew(rest, view, name, &opa, &diag);
	MUST(pthread_mutex_unlock(&rest->lock) == 0);
	if (e != OK) {
		opa_refuse(answer, 500, "internal_error", "%s", diag.text);
		opa = NULL;
	}
	state_view_close(view);
	arena_free(arena);
	return opa;
}

/* -- the log of decisions ------------------------------------------------------ */

struct net_pool *
opa_api_log_pool(void *data)
{
	const struct opa_api *rest = data;

	return rest->logger;
}

/* The region's policies, which say what is masked; those of a second ago will do. */
static enum err
logged_renew(struct opa_api *rest, struct str region, struct diag *diag)
{
	struct state_view *view = NULL;
	enum err e;

	if (str_eq_c(region, rest->logged_region) &&
	    clock_mono_ns() - rest->logged_ns < NS_PER_S)
		return OK;
	rest->logged_region[0] = '\0';
	MUST(pthread_mutex_lock(&rest->lock) == 0);
	e = replica_open_view(rest->replica, &view, diag);
	if (e == OK)
		e = place_renew(rest, view, region, &rest->logged, diag);
	MUST(pthread_mutex_unlock(&rest->lock) == 0);
	state_view_close(view);
	if (e != OK)
		return e;
	IGNORE_RESULT(snprintf(rest->logged_region, sizeof(rest->logged_region),
	    STR_FMT, STR_ARG(region)));
	rest->logged_ns = clock_mono_ns();
	return OK;
}

void
opa_api_log_decision(void *data, struct str region,
    const struct opa_decision *decision)
{
	struct opa_api *rest = data;
	struct diag diag = { 0 };

	if (atomic_load(&rest->closing))
		return;
	if (logged_renew(rest, region, &diag) == OK)
		opa_log_decision(rest->logged, decision);
	else
		ledger_lose(rest->ledger, "region " STR_FMT ": %s",
		    STR_ARG(region), diag.text);
}

/* -- requests ----------------------------------------------------------------- */

/* May who asks read anything? Then *ret is whose roles count, "" where all regions may be
 * read. If not, that is the answer. */
static bool
may_read(struct opa_api *rest, const struct http_request *request,
    struct rpc_principal *ret, struct http_answer *answer)
{
	struct http_who who;
	bool known;

	http_who(request, &who);
	known = principal_from_http(rest->rt, &who, ret);
	if (ret->owner || who.token >= HTTP_VIEWER ||
	    (who.here && rest->rt->config->http_data)) {
		ret->name[0] = '\0';
		return true;
	}
	if (known && rbac_highest_role(rest->replica, ret) != NULL)
		return true;
	if (known)
		opa_serve_refusal(answer, 401, "unauthorized", "%s has no role: "
		    "`regent role grant %s viewer` gives one", ret->name,
		    ret->name);
	else
		opa_serve_refusal(answer, 401, "unauthorized", "policies and documents "
		    "are read by who shows a token (http-tokens) or an "
		    "operator's certificate, or asks at a Unix socket; with "
		    "anonymous-data-api: true by everybody on the controller's machine");
	return false;
}

void
opa_api_serve(struct opa_api *rest, const struct http_request *request,
    struct http_answer *answer)
{
	struct rpc_principal person;

	if (!opa_api_handle_write(rest->rt, rest->rpc, request, answer) &&
	    may_read(rest, request, &person, answer))
		opa_serve(rest->server, NULL, str_from_c(person.name),
		    request, answer);
}

/* The region's active bundle, or why there is none. */
static enum err
bundle_find(struct state_view *view, struct str who, struct str file,
    struct arena *arena, struct row_active *ret, struct diag *diag)
{
	const struct str end = STR(".tar.gz");
	struct str region = str_from(file.p, file.len - MIN(file.len, end.len));
	struct value row = VALUE_UNDEF;
	enum err e;

	if (!str_ends_with(file, end) ||
	    state_name_check(region, "region", false, NULL) != OK)
		return err_set(diag, ERR_NOTFOUND, "a bundle is asked for as "
		    "/bundles/REGION.tar.gz");
	if (!may_see(view, who, region))
		return err_set(diag, ERR_DENIED, STR_FMT " has no role in "
		    "region " STR_FMT, STR_ARG(who), STR_ARG(region));
	e = state_active(view, region, arena, &row, diag);
	row_active_read(row, ret);
	return e;
}

/* As it was pushed, so that its signature holds. */
static enum err
bundle_answer(struct state_view *view, struct str who,
    const struct http_request *request, struct http_answer *answer,
    struct diag *diag)
{
	struct http_field *fields = arena_array(answer->arena, 2, sizeof(*fields));
	struct row_active active;
	uint64_t size;
	enum err e = bundle_find(view, who, str_from_c(request->rest),
	    answer->arena, &active, diag);

	if (e != OK)
		return e;
	fields[0] = (struct http_field){ "ETag",
		arena_printf(answer->arena, "\"" STR_FMT "\"",
		    STR_ARG(active.sha256)) };
	fields[1] = (struct http_field){ 0 };
	answer->fields = fields;
	answer->content_type = "application/gzip";
	if (strstr(http_header(request, "If-None-Match"), fields[0].value) ==
	    NULL)
		return state_bundle_read(view, active.sha256, 0, active.size,
		    &answer->body, &size, diag);
	answer->status = 304;
	return OK;
}

void
opa_api_serve_bundle(struct opa_api *rest, const struct http_request *request,
    struct http_answer *answer)
{
	struct state_view *view;
	struct rpc_principal person;
	struct diag diag = { 0 };
	enum err e;

	if (!may_read(rest, request, &person, answer))
		return;
	answer->arena = arena_new();
	e = replica_open_view(rest->replica, &view, &diag);
	if (e == OK) {
		e = bundle_answer(view, str_from_c(person.name), request,
		    answer, &diag);
		state_view_close(view);
	}
	if (e == OK)
		return;
	buf_fini(&answer->body);
	arena_free(answer->arena);
	http_answer_init(answer);
	http_fail(answer, e == ERR_NOTFOUND ? 404 : e == ERR_DENIED ? 401 : 500,
	    "%s", diag.text);
}

struct opa_api *
opa_api_new(const struct runtime *rt, struct replica *replica, struct rpc *rpc,
    struct ledger *log)
{
	struct opa_api *rest = mem_zalloc(sizeof(*rest));

	rest->rt = rt;
	rest->replica = replica;
	rest->rpc = rpc;
	rest->ledger = log;
	IGNORE_RESULT(snprintf(rest->id, sizeof(rest->id), "%llu",
	    (unsigned long long)rt->config->id));
	MUST(pthread_mutex_init(&rest->lock, NULL) == 0);
	if (log != NULL || rt->config->http_address[0] != '\0')
		rest->server = opa_server_new(rt->loop, REST_THREADS,
		    &(struct opa_owner){ .pick = pick, .owner = rest });
	if (log != NULL)
		rest->logger = net_pool_new(rt->loop, 1, REST_TICKS_MAX);
	return rest;
}

void
opa_api_close(struct opa_api *rest)
{
	struct map_entry *entry;

	atomic_store(&rest->closing, true);
	opa_server_free(rest->server);
	net_pool_close(rest->logger);
	rest->logger = NULL;
	for (size_t i = 0; (entry = map_next(&rest->places, &i)) != NULL;) {
		struct place *place = entry->data;

		opa_free(place->opa);
		mem_free(place);
	}
	map_fini(&rest->places);
	MUST(pthread_mutex_destroy(&rest->lock) == 0);
}
