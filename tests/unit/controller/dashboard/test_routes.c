/* The dashboard's questions over HTTP: who may ask what, and what becomes of it. */
#include "unit/controller/fixture.h"

#include "controller/evaluator/status_cache.h"
#include "controller/dashboard/routes.h"

#define WEB "eu/shop/deployment/web"

/* -- in place of the HTTP server ---------------------------------------------------------- */

struct http_later {
	int unused;
};
struct http_stream {
	struct buf sent;
	bool open, slow;
};

static struct {
	struct http_who who;
	const char *query, *value; /* one parameter */
	const char *act, *site; /* headers */
	struct http_later later;
	bool waits;
	struct http_stream streams[4];
	size_t n_streams;
	unsigned status;
	char *body; /* of the last answer */
} http;

void
http_who(const struct http_request *request, struct http_who *ret)
{
	UNUSED(request);
	*ret = http.who;
}

const char *
http_query(const struct http_request *request, const char *name)
{
	UNUSED(request);
	return http.query != NULL && strcmp(name, http.query) == 0 ?
	    http.value : NULL;
}

const char *
http_header(const struct http_request *request, const char *name)
{
	const char *value = strcmp(name, "Regent-Act") == 0 ? http.act :
	    strcmp(name, "Sec-Fetch-Site") == 0 ? http.site : NULL;

	UNUSED(request);
	return value == NULL ? "" : value;
}

static void
take(struct http_answer *answer)
{
	http.status = answer->status;
	http.body = arena_strdup(m.f->arena, buf_cstr(&answer->body));
	buf_fini(&answer->body);
}

struct http_later *
http_later(const struct http_request *request)
{
	UNUSED(request);
	http.waits = true;
	return &http.later;
}

void
http_later_end(struct http_later *later, struct http_answer *answer)
{
	assert_ptr_equal(later, &http.later);
	assert_true(http.waits);
	http.waits = false;
	take(answer);
}

struct http_stream *
http_stream(const struct http_request *request, struct http_answer *answer)
{
	struct http_stream *stream = &http.streams[http.n_streams];

	UNUSED(request);
	if (http.n_streams == ARRAY_LEN(http.streams)) {
		http_fail(answer, 503, "too many");
		return NULL;
	}
	http.n_streams++;
	stream->open = true;
	return stream;
}

bool
http_stream_send(struct http_stream *stream, struct str bytes)
{
	assert_true(stream->open);
	buf_add_str(&stream->sent, bytes);
	return !stream->slow;
}

void
http_stream_end(struct http_stream *stream)
{
	assert_true(stream->open);
	stream->open = false;
}

/* -- asking ------------------------------------------------------------------------------------ */

static const struct controller_config with_data = { .id = 1, .http_data = true };

static bool answers_late; /* the leader does */

static int
open_all(void **state)
{
	int rv = member_open_with_commands(state);

	memset(&http, 0, sizeof(http));
	http.who.here = true;
	m.at_once = true;
	answers_late = false;
	m.dashboard->views.max = 1;
	does(m.f, STATE_PUT_TARGET, json(m.f, "{\"key\":\"" WEB
	    "\",\"spec\":{\"min\":2}}"));
	seen_target(m.seen, STR(WEB), clock_wall_ns() / NS_PER_S - 5,
	    &(struct pipeline_result){ .desired = 2, .input = VALUE_UNDEF },
	    &(struct pipeline_observed){ .known = false });
	return rv;
}

static int
close_all(void **state)
{
	dashboard_close(m.dashboard);
	for (size_t i = 0; i < http.n_streams; i++) {
		assert_false(http.streams[i].open);
		buf_fini(&http.streams[i].sent);
	}
	response_cache_clear(m.dashboard);
	return member_close(state);
}

/* Asks, and waits for the answer. */
static void
ask(void (*fn)(struct dashboard *, const struct http_request *,
    struct http_answer *), const char *path, const char *body)
{
	const struct http_request request = { .method = "GET", .path = path,
		.rest = path, .body = str_from_c(body) };
	struct http_answer answer;

	http_answer_init(&answer);
	fn(m.dashboard, &request, &answer);
	if (http.waits) {
		ring();
		if (answers_late)
			m.sent_done(ERR_TIMEOUT, NULL, 0, m.sent_data);
		if (m.n_jobs != 0)
			work();
		while (m.n_done < m.n_log)
			log_apply();
		buf_fini(&answer.body);
	} else {
		take(&answer);
	}
	assert_false(http.waits);
}

static void
gets(const char *path, unsigned status, const char *part)
{
	ask(dashboard_serve, path, "");
	if (http.status != status || strstr(http.body, part) == NULL)
		fail_msg("%s: %u, not %u with %s: %s", path, http.status,
		    status, part, http.body);
}

static void
posts(const char *path, const char *body, unsigned status, const char *part)
{
	ask(dashboard_serve_action, path, body);
	if (http.status != status || strstr(http.body, part) == NULL)
		fail_msg("%s: %u, not %u with %s: %s", path, http.status,
		    status, part, http.body);
}

/* From here on it is ann who asks, with a certificate. */
static void
ann_is(const char *role, const char *region)
{
	http.who = (struct http_who){ .certified = true,
		.identity.kind = PKI_OPERATOR };
	IGNORE_RESULT(snprintf(http.who.identity.name,
	    sizeof(http.who.identity.name), "ann"));
	if (role != NULL)
		does(m.f, STATE_GRANT, json(m.f, "{\"who\":\"ann\","
		    "\"region\":\"%s\",\"role\":\"%s\"}", region, role));
}

/* -- looking -------------------------------------------------------------------------------------- */

static void
each_path_has_its_answer(void **state)
{
	UNUSED(state);
	gets("overview", 200, "\"groups\":[{\"alerts\":0,\"circuits\":0,\"name\":\"eu/shop\"");
	gets("objects", 200, "\"key\":\"" WEB "\"");
	gets("history/" WEB, 200, "\"steps\":[[");
	gets("bundles", 200, "{}");
	gets("cluster", 200, ",\"agents\":{\"by\":[],\"count\":0,\"odd\":[]}}");
	gets("whoami", 200, "{\"acts\":false,\"can_write\":false,\"roles\":{\"*\":\"viewer\"}}");
	gets("nothing", 404, "no such path");
	gets("history/eu/a/b/c", 404, "eu/a/b/c");
	gets("history/", 400, "key");
}

static void
a_parameter_is_read_or_refused(void **state)
{
	UNUSED(state);
	http.query = "points";
	http.value = "3x";
	gets("history/" WEB, 400, "points=3x is no number");
	http.value = "-3";
	gets("history/" WEB, 400, "no number");
	http.value = "3";
	gets("history/" WEB, 200, "steps");
	http.query = "group";
	http.value = "us/shop";
	gets("objects", 200, "\"objects\":[]");
	http.query = "from"; /* is later than now */
	http.value = "99999999999";
	gets("history/" WEB, 400, "ends before it begins");
}

static void
policies_are_not_for_everybody_on_the_machine(void **state)
{
	UNUSED(state);
	gets("bundles/eu/1", 403, "anonymous-data-api");
	m.rt.config = &with_data;
	gets("bundles/eu/1", 404, "eu/1");
	gets("bundles/eu", 404, "REGION/VERSION");
	gets("bundles/eu/x", 404, "REGION/VERSION");
}

static void
without_a_leader_this_member_says_what_it_knows(void **state)
{
	UNUSED(state);
	m.leads = false;
	m.leader = 0;
	gets("overview", 200, "No controller leads");
	m.leader = 2; /* which does not answer */
	answers_late = true;
	response_cache_clear(m.dashboard);
	gets("overview", 200, "Controller 2 leads, and does not answer here");
	gets("objects", 503, "no answer in time");
}

static void
a_person_sees_what_the_roles_are_for(void **state)
{
	UNUSED(state);
	ann_is(NULL, NULL);
	gets("overview", 403, "ann has none");
	ann_is("viewer", "us");
	gets("overview", 200, "\"groups\":[]");
	gets("history/" WEB, 403, "region eu");
	gets("whoami", 200, "{\"acts\":true,\"can_write\":true,\"name\":\"ann\",\"roles\":{");
	ann_is("operator", "eu");
	gets("history/" WEB, 200, "steps");
	gets("whoami", 200, "\"eu\":\"operator\"");
}

/* -- acting ------------------------------------------------------------------------------------------ */

#define HOLD "{\"key\":\"" WEB "\",\"replicas\":5,\"for_s\":60,\"note\":\"sale\"}"

static void
who_may_acts_under_the_own_name(void **state)
{
	struct state_view *view;
	struct value row;
	struct row_target target;

	UNUSED(state);
	ann_is("operator", "eu");
	http.act = "1";
	http.site = "same-origin";
	posts("hold", HOLD, 200, "\"key\":\"" WEB "\"");
	view = view_of(m.f);
	assert_int_equal(state_get(view, STATE_TABLE_TARGET, STR(WEB),
	    m.f->arena, &row, NULL), OK);
	state_view_close(view);
	row_target_read(row, &target);
	assert_int_equal(target.hold.replicas, 5);
	assert_true(str_eq_c(target.hold.by, "ann"));
	assert_int_equal(target.hold.until - target.hold.time, 60 * NS_PER_S);
	posts("resume", "{\"key\":\"" WEB "\",\"note\":\"over\"}", 200, WEB);
	posts("rollback", "{\"region\":\"eu\",\"note\":\"bad\"}", 404, "eu");
}

static void
who_may_not_changes_nothing(void **state)
{
	size_t before = m.n_log;

	UNUSED(state);
	http.act = "1";
	posts("hold", HOLD, 403, "nobody knows who asks");
	http.who.token = HTTP_CALLER;
	posts("hold", HOLD, 403, "nobody knows who asks");
	assert_int_equal(m.n_log, before);
	ann_is("viewer", "eu");
	posts("hold", HOLD, 403, "needs the role operator in region eu");
}

static void
pages_of_other_sites_cannot_act(void **state)
{
	UNUSED(state);
	ann_is("operator", "eu");
	posts("hold", HOLD, 403, "Regent-Act");
	http.act = "1";
	http.site = "cross-site";
	posts("hold", HOLD, 403, "another site");
	http.site = "same-site";
	posts("hold", HOLD, 403, "another site");
	assert_int_equal(m.n_log, 0);
}

static void
an_act_says_why_and_what(void **state)
{
	UNUSED(state);
	ann_is("admin", "*");
	http.act = "1";
	posts("hold", "{\"key\":\"" WEB "\"}", 400, "`note`");
	posts("hold", "{", 400, "no JSON");
	posts("hold", "[[[[[[1]]]]]]", 400, "no JSON");
	posts("hold", "{\"note\":\"x\",\"for_s\":\"long\"}", 400, "seconds");
	posts("hold", "{\"note\":\"x\",\"for_s\":0}", 400, "seconds");
	posts("hold", "{\"note\":\"x\"}", 400, "key");
	posts("delete", HOLD, 404, "no such path");
	assert_int_equal(m.n_log, 0);
}

/* -- events ---------------------------------------------------------------------------------------------- */

static struct http_stream *
follows(void)
{
	struct http_stream *stream = &http.streams[http.n_streams];

	ask(dashboard_serve, "events", "");
	assert_int_equal(http.status, 200);
	return stream;
}

/* What came since the last call. */
static const char *
heard(struct http_stream *stream)
{
	const char *text = arena_strdup(m.f->arena, buf_cstr(&stream->sent));

	buf_clear(&stream->sent);
	return text;
}

/* A second goes by. */
static void
second(void)
{
	response_cache_clear(m.dashboard);
	ring();
}

static void
who_follows_hears_what_changed(void **state)
{
	struct http_stream *one = follows(), *two;

	UNUSED(state);
	second();
	assert_non_null(strstr(heard(one), "event: now\nid: "));
	second();
	assert_string_equal(heard(one), "");
	two = follows();
	second();
	assert_string_equal(heard(one), "");
	assert_non_null(strstr(heard(two), "event: now\n"));
	m.f->now = clock_wall_ns();
	does(m.f, STATE_PIN_TARGET, json(m.f, "{\"key\":\"" WEB "\","
	    "\"note\":\"sale\"}"));
	second();
	assert_non_null(strstr(heard(one), "event: audit\n"));
	assert_non_null(strstr(heard(two), "\"word\":\"override\""));
}

static void
who_reads_too_slowly_or_lost_the_role_hears_no_more(void **state)
{
	struct http_stream *slow = follows(), *fine = follows(), *denied;

	UNUSED(state);
	slow->slow = true;
	second();
	assert_false(slow->open);
	assert_true(fine->open);
	ann_is("viewer", "eu");
	denied = follows();
	second();
	assert_non_null(strstr(heard(denied), "event: now\n"));
	does(m.f, STATE_REVOKE, json(m.f, "{\"who\":\"ann\","
	    "\"region\":\"eu\"}"));
	second();
	assert_false(denied->open);
	assert_true(fine->open);
}

int
main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, open_all, close_all)
	const struct CMUnitTest tests[] = {
		TEST(each_path_has_its_answer),
		TEST(a_parameter_is_read_or_refused),
		TEST(policies_are_not_for_everybody_on_the_machine),
		TEST(without_a_leader_this_member_says_what_it_knows),
		TEST(a_person_sees_what_the_roles_are_for),
		TEST(who_may_acts_under_the_own_name),
		TEST(who_may_not_changes_nothing),
		TEST(pages_of_other_sites_cannot_act),
		TEST(an_act_says_why_and_what),
		TEST(who_follows_hears_what_changed),
		TEST(who_reads_too_slowly_or_lost_the_role_hears_no_more),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
