/* The dashboard's questions, each as a command that `regent` could ask: so who may see
 * what, which member answers, and who is named in the audit is decided where it is
 * decided for everybody. */
#include "controller/dashboard/routes.h"

#include <stdlib.h>

#include "api/output_keys.h"
#include "controller/rpc/http_bridge.h"

enum {
	VIEW_TIMEOUT_MS = 4000, /* a page asks again */
	ACT_BODY_MAX = 8 << 10,
};

#define ACT_HEADER "Regent-Act" /* which no form of another site can send */

static const struct http_field fields[] = {
	{ "Cache-Control", "no-store" },
	{ "X-Content-Type-Options", "nosniff" },
	{ NULL, NULL },
};

/* -- who ----------------------------------------------------------------------- */

void
viewer_of(const struct dashboard *dashboard, const struct http_request *request,
    struct viewer *ret)
{
	struct http_who who;
	struct rpc_principal person;

	http_who(request, &who);
	*ret = (struct viewer){ .known = principal_from_http(dashboard->rt,
				    &who, &person) };
	ret->rbac_enforced = ret->known && !person.owner;
	ret->policies = ret->known || who.token >= HTTP_VIEWER ||
	    (who.here && dashboard->rt->config->http_data);
	memcpy(ret->who, ret->known ? person.name : "viewer",
	    ret->known ? sizeof(ret->who) : sizeof("viewer"));
}

struct request *
viewer_request(struct dashboard *dashboard, const struct viewer *viewer,
    request_respond_fn *fn, void *owner)
{
	struct request *request = request_new(dashboard->rpc);

	request->respond = fn;
	request->owner = owner;
	request->rbac_enforced = viewer->rbac_enforced;
	request->principal = str_from_c(arena_strdup(request->arena,
	    viewer->who));
	return request;
}

void
viewer_ask(struct request *request, const char *command, struct value args)
{
	const struct wire_message message =
	    request_build_message(request->arena, command, args,
		VIEW_TIMEOUT_MS);

	request_start(request, &message);
}

/* -- one question -------------------------------------------------------------- */

struct path {
	const char *path; /* with a '/' at its end something follows */
	const char *command;
	const char *otherwise; /* if there is no leader; or NULL */
	const char *also; /* whose answer is added, as `agents`; or NULL */
	bool policies; /* only for those who may read these */
};

static const struct path paths[] = {
	{ "overview", "board now", "board alone", NULL, false },
	{ "objects", "board objects", NULL, NULL, false },
	{ "history/", "board history", NULL, NULL, false },
	{ "explain/", "explain", NULL, NULL, false },
	{ "bundles", "board bundles", NULL, NULL, false },
	{ "bundles/", "board files", NULL, NULL, true },
	{ "cluster", "cluster status", NULL, "board agents", false },
};

struct view { /* a question, until it is answered */
	struct dashboard *dashboard;
	struct viewer viewer;
	const struct path *path; /* NULL: an act */
	const char *command;
	struct arena *arena;
	struct value args;
	struct http_later *later;
	struct quota_holder *sitter; /* whose place it has */
	struct net_timer *timer; /* rings once the handler has returned */
	struct http_answer answer;
};

static void
view_fail(struct http_answer *answer, enum err code, const char *text)
{
	static const struct {
		enum err code;
		unsigned status;
	} known[] = {
		{ ERR_DENIED, 403 }, { ERR_NOTFOUND, 404 }, { ERR_INVAL, 400 },
		{ ERR_SYNTAX, 400 }, { ERR_LIMIT, 400 }, { ERR_REFUSED, 400 },
		{ ERR_CONFLICT, 409 }, { ERR_EXISTS, 409 },
	};
	unsigned status = 503;

	for (size_t i = 0; i < ARRAY_LEN(known); i++)
		if (known[i].code == code)
			status = known[i].status;
	http_fail(answer, status, "%s", text == NULL ? err_text(code) : text);
	answer->retry_after_s = status == 503 ? 1 : 0;
}

static void
view_end(struct view *view)
{
	view->answer.fields = fields;
	view->answer.pack = true;
	net_timer_free(view->timer);
	quota_release(&view->dashboard->views, view->sitter);
	http_later_end(view->later, &view->answer);
	arena_free(view->arena);
	mem_free(view);
}

#define SHOWN(FIELD) \
	FIELD(now, ANY, OPTIONAL, "what would be decided") \
	FIELD(why, ANY, OPTIONAL, "lines of a circuit, or rules of a target")
WIRE_STRUCT(shown, SHOWN)

/* An explanation without what only who may read policies sees. */
static struct value
without_policies(struct arena *arena, struct value result)
{
	static const char *const parts[] = { "object", "hook", "own", "missing",
		"now_why_not", "newest", "decision" };
	static const char *const now_parts[] = { "time", "observed", "ready",
		"proposed", "desired", "failure", "text", "trace", "state",
		"why" };
	struct value ret = wire_part(arena, result, parts, ARRAY_LEN(parts));
	struct shown shown, now;

	shown_read(result, &shown);
	shown_read(shown.now, &now);
	if (value_defined(shown.now))
		ret = value_object_with(arena, ret, value_string_c("now"),
		    wire_part(arena, shown.now, now_parts,
			ARRAY_LEN(now_parts) - (now.why.tag != VALUE_ARRAY)));
	return value_object_with(arena, ret, value_string_c("rules_why_not"),
	    value_string_c("rules are shown to who has a role, or with "
		"anonymous-data-api: true to everybody on the controller's machine"));
}

static void view_ask(struct view *view, const char *command);

/* What another command says is one more field of the answer, if it says anything. */
static void
view_add(struct view *view, enum err code, struct value result)
{
	struct buf *body = &view->answer.body;

	if (code != OK)
		return;
	body->len -= strlen("}\n");
	buf_add_c(body, ",\"agents\":");
	output_to_json("agents", result, JSON_COMPACT, body);
	buf_add_c(body, "}\n");
}

static void
viewed(struct request *request, enum err code, const char *text,
    struct value result, uint64_t revision, bool more)
{
	struct view *view = request->owner;
	const struct path *path = view->path;
	const char *next = NULL;

	UNUSED(revision);
	UNUSED(more);
	if (view->answer.body.len != 0) {
		view_add(view, code, result);
	} else if (code == OK) {
		if (path != NULL && !view->viewer.policies &&
		    strcmp(path->command, "explain") == 0)
			result = without_policies(request->arena, result);
		if (!value_defined(result))
			result = value_object_from(NULL, 0);
		output_to_json("", result, JSON_COMPACT, &view->answer.body);
		buf_add_byte(&view->answer.body, '\n');
		next = path == NULL ? NULL : path->also;
	} else if (path != NULL && path->otherwise != NULL &&
	    view->command != path->otherwise && code != ERR_DENIED) {
		next = path->otherwise;
	} else {
		view_fail(&view->answer, code, text);
	}
	request_free(request);
	if (next != NULL)
		view_ask(view, next);
	else
		view_end(view);
}

static void
view_ask(struct view *view, const char *command)
{
	view->command = command;
	viewer_ask(viewer_request(view->dashboard, &view->viewer, viewed, view),
	    command, view->args);
}

/* Who may not is told so at once, which no handler of http may do. */
static void
view_begin(void *data)
{
	struct view *view = data;
	const struct path *path = view->path;

	view_ask(view,
	    path != NULL && path->otherwise != NULL &&
		    cluster_leader(replica_cluster(view->dashboard->replica)) ==
			0 ?
		path->otherwise :
		view->command);
}

static void
view_start(struct dashboard *dashboard, const struct http_request *request,
    const struct view *asked, struct http_answer *answer)
{
	struct quota_holder *sitter;
	struct http_who who;
	struct view *view;

	http_who(request, &who);
	sitter = quota_acquire(&dashboard->views, &who);
	if (sitter == NULL) {
		arena_free(asked->arena);
		http_fail(answer, 503, "too many questions at once");
		answer->retry_after_s = 1;
		return;
	}
	view = mem_alloc(sizeof(*view));
	*view = *asked;
	view->dashboard = dashboard;
	view->sitter = sitter;
	view->later = http_later(request);
	http_answer_init(&view->answer);
	view->timer = net_timer_new(dashboard->rt->loop, view_begin, view);
	net_timer_start(view->timer, 0, 0);
}

/* -- arguments ----------------------------------------------------------------- */

static bool
number_read(const char *text, struct value *ret)
{
	char *end;
	long long n = strtoll(text, &end, 10);

	*ret = value_int(n);
	return end != text && *end == '\0' && n >= 0;
}

/* Of the query and of what follows the path. False where that is the answer. */
static bool
args_read(const struct http_request *request, const struct path *path,
    struct view *view, struct http_answer *answer)
{
	static const char *const texts[] = { "group", "filter", "after" };
	static const char *const numbers[][2] = { /* as the command says it */
		{ "limit", "limit" }, { "points", "points" }, { "at", "at" },
		{ "from", "begin" }, { "to", "end" } };
	struct arena *arena = view->arena;
	struct value args = value_object_from(NULL, 0), number;
	const char *rest = request->rest + strlen(path->path), *slash, *said;

	for (size_t i = 0; i < ARRAY_LEN(texts); i++)
		if ((said = http_query(request, texts[i])) != NULL)
			args = value_object_with(arena, args,
			    value_string_c(texts[i]),
			    value_string_c(arena_strdup(arena, said)));
	for (size_t i = 0; i < ARRAY_LEN(numbers); i++) {
		if ((said = http_query(request, numbers[i][0])) == NULL)
			continue;
		if (!number_read(said, &number)) {
			http_fail(answer, 400, "%s=%s is no number", numbers[i][0],
			    said);
			return false;
		}
		args = value_object_with(arena, args,
		    value_string_c(numbers[i][1]), number);
	}
	slash = strchr(rest, '/');
	if (strcmp(path->path, "bundles/") == 0) {
		if (slash == NULL || !number_read(slash + 1, &number)) {
			http_fail(answer, 404, "the path is "
			    "bundles/REGION/VERSION");
			return false;
		}
		args = value_object_with(arena, args, value_string_c("region"),
		    value_string_c(arena_strndup(arena, rest,
		    (size_t)(slash - rest))));
		args = value_object_with(arena, args, value_string_c("version"),
		    number);
	} else if (*rest != '\0') {
		args = value_object_with(arena, args, value_string_c("key"),
		    value_string_c(arena_strdup(arena, rest)));
	}
	view->args = args;
	return true;
}

static const struct path *
path_of(const char *said)
{
	for (size_t i = 0; i < ARRAY_LEN(paths); i++) {
		size_t len = strlen(paths[i].path);

		if (paths[i].path[len - 1] == '/' ?
		    strncmp(said, paths[i].path, len) == 0 :
		    strcmp(said, paths[i].path) == 0)
			return &paths[i];
	}
	return NULL;
}

/* -- who am I? ----------------------------------------------------------------- */

static struct value
roles_of(struct dashboard *dashboard, struct arena *arena,
    const struct viewer *viewer)
{
	struct value roles = value_object_from(NULL, 0), names = VALUE_UNDEF;
	struct state_view *view;
	int role, least = STATE_NOTHING;

	if (!viewer->rbac_enforced)
		return value_object_with(arena, roles, value_string_c("*"),
		    row_word_value(ROW_WORDS_role,
		    viewer->known ? ROW_ADMIN : ROW_VIEWER));
	if (replica_open_view(dashboard->replica, &view, NULL) != OK)
		return roles;
	if (state_may(view, str_from_c(viewer->who), STR("*"), &least, NULL) ==
	    OK && least != STATE_NOTHING)
		roles = value_object_with(arena, roles, value_string_c("*"),
		    row_word_value(ROW_WORDS_role, least));
	if (state_regions(view, arena, &names, NULL) != OK)
		names = value_array(NULL, 0);
	for (uint32_t i = 0; i < names.len; i++)
		if (state_may(view, str_from_c(viewer->who),
		    value_str(names.items[i]), &role, NULL) == OK &&
		    role > least)
			roles = value_object_with(arena, roles, names.items[i],
			    row_word_value(ROW_WORDS_role, role));
	state_view_close(view);
	return roles;
}

static void
serve_me(struct dashboard *dashboard, const struct viewer *viewer,
    struct http_answer *answer)
{
	struct arena *arena = arena_new();

	output_to_json("", wire_object(arena, (struct wire_field[]){
	    { "name", viewer->known ? value_string_c(viewer->who) :
		VALUE_UNDEF },
	    { "acts", value_bool(viewer->known) },
	    { "roles", roles_of(dashboard, arena, viewer) },
	    { NULL, VALUE_UNDEF } }), JSON_COMPACT, &answer->body);
	buf_add_byte(&answer->body, '\n');
	arena_free(arena);
}

void
dashboard_serve(struct dashboard *dashboard, const struct http_request *request,
    struct http_answer *answer)
{
	const struct path *path = path_of(request->rest);
	struct view view = { .path = path };

	answer->fields = fields;
	viewer_of(dashboard, request, &view.viewer);
	if (strcmp(request->rest, "whoami") == 0) {
		serve_me(dashboard, &view.viewer, answer);
	} else if (strcmp(request->rest, "events") == 0) {
		news_serve(dashboard, request, answer);
	} else if (path == NULL) {
		http_fail(answer, 404, "no such path: %s", request->path);
	} else if (path->policies && !view.viewer.policies) {
		http_fail(answer, 403, "policies are read by who has a role, or "
		    "with anonymous-data-api: true by everybody on the controller's "
		    "machine");
	} else {
		view.arena = arena_new();
		view.command = path->command;
		if (args_read(request, path, &view, answer))
			view_start(dashboard, request, &view, answer);
		else
			arena_free(view.arena);
	}
}

/* -- acts ---------------------------------------------------------------------- */

static const struct {
	const char *name, *command;
} acts[] = {
	{ "force", "circuit force" },
	{ "release", "circuit release" },
	{ "hold", "target set" },
	{ "pause", "target pause" },
	{ "resume", "target resume" },
	{ "rollback", "bundle rollback" },
};

/* Did this page ask, and not one of another site, which the browser takes to belong to
 * the same person? (Host and Origin were compared before.) */
static bool
is_ours(const struct http_request *request)
{
	const char *site = http_header(request, "Sec-Fetch-Site");

	return strcmp(http_header(request, ACT_HEADER), "1") == 0 &&
	    (*site == '\0' || strcmp(site, "same-origin") == 0);
}

#define ACT(FIELD) \
	FIELD(note, STR, REQUIRED, "why") \
	FIELD(for_s, ANY, OPTIONAL, "how many seconds")
WIRE_STRUCT(act, ACT)

/* The body as the command has its arguments. */
static bool
act_args(struct arena *arena, struct str body, struct value *ret,
    struct http_answer *answer)
{
	static const char *const taken[] = { "key", "region", "state",
		"replicas", "version", "if_revision", "note" };
	const struct json_limits limits = { .bytes = ACT_BODY_MAX,
		.depth = 4 };
	struct diag diag = { 0 };
	struct act act;
	int64_t for_s;

	if (value_from_json(arena, body, &limits, ret, &diag) != OK) {
		http_fail(answer, 400, "the body is no JSON: %s", diag.text);
		return false;
	}
	act_read(*ret, &act);
	if (act.note.len == 0) {
		http_fail(answer, 400, "`note` says why: the audit shows it");
		return false;
	}
	*ret = wire_part(arena, *ret, taken, ARRAY_LEN(taken));
	if (!value_defined(act.for_s))
		return true;
	if (!value_to_int64(act.for_s, &for_s) || for_s <= 0 ||
	    for_s > STATE_HOLD_MAX_S) {
		http_fail(answer, 400, "`for_s` is a number of seconds, %d at "
		    "most", STATE_HOLD_MAX_S);
		return false;
	}
	*ret = value_object_with(arena, *ret, value_string_c("for_ns"),
	    value_int(for_s * NS_PER_S));
	return true;
}

void
dashboard_serve_action(struct dashboard *dashboard,
    const struct http_request *request, struct http_answer *answer)
{
	struct view view = { .path = NULL };
	size_t i = 0;

	answer->fields = fields;
	viewer_of(dashboard, request, &view.viewer);
	while (i < ARRAY_LEN(acts) && strcmp(request->rest, acts[i].name) != 0)
		i++;
	if (i == ARRAY_LEN(acts)) {
		http_fail(answer, 404, "no such path: %s", request->path);
	} else if (!is_ours(request)) {
		http_fail(answer, 403, "this takes the header " ACT_HEADER
		    ": 1, and no page of another site may ask");
	} else if (!view.viewer.known) {
		http_fail(answer, 403, "nobody knows who asks here: `regent %s` "
		    "does it, or this page with an operator's certificate",
		    acts[i].command);
	} else {
		view.arena = arena_new();
		view.command = acts[i].command;
		if (act_args(view.arena, request->body, &view.args, answer))
			view_start(dashboard, request, &view, answer);
		else
			arena_free(view.arena);
	}
}
