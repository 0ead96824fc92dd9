/* Fake controllers and component wiring for the agent's unit tests. */
#include "fixture.h"

#include "agent/state/bundle_cache.h"

#include <signal.h>
#include <stdlib.h>
#include <unistd.h>

struct value
fixture_json(struct fixture *fixture, const char *text)
{
	struct value v;
	struct diag diag = { 0 };

	if (value_from_json(fixture->arena, str_from_c(text), NULL, &v, &diag) != OK)
		fail_msg("%s: %s", text, diag.text);
	return v;
}

const char *
fixture_directory(struct fixture *fixture)
{
	char *dir = arena_strdup(fixture->arena, "/tmp/regent-agent-XXXXXX");

	assert_non_null(mkdtemp(dir));
	fixture->config.data_dir = dir;
	return dir;
}

/* -- Publications ----------------------------------------------------------- */

static void
fake_publish(struct fake_controller *fake, enum wire_type type, const struct wire_field fields[])
{
	struct wire_field marked[16];
	char name[SP_FEED_NAME_SIZE];
	size_t n = 0;

	for (; fields[n].name != NULL; n++)
		marked[n] = fields[n];
	marked[n + 1] = fields[n];
	for (int summary = 0; fake->server != NULL && summary <= 1; summary++) {
		struct buf bytes = { 0 };
		struct diag diag = { 0 };

		marked[n] = (struct wire_field){ "summary", value_bool(summary) };
		if (wire_encode_fields(type, marked, str_from("", 0), &bytes, &diag) != OK)
			fail_msg("%s", diag.text);
		(void)sp_publish(fake->server,
		    sp_feed_name(name, str_from_c(fake->fixture->config.region), summary),
		    buf_str(&bytes));
		buf_fini(&bytes);
	}
}

static void
fake_tick(struct fake_controller *fake)
{
	struct fixture *fixture = fake->fixture;

	fake_publish(fake, WIRE_TICK,
	    FIELDS({ "cluster", value_string_c(fixture->cluster) },
		{ "timeline", value_int((int64_t)fixture->timeline) },
		{ "region", value_string_c(fixture->stream) },
		{ "revision", value_int((int64_t)fixture->revision) },
		{ "member", value_int(1 + (fake - fixture->fakes)) },
		{ "leader_ms", value_int(fake->leader_ms) }, { "time", value_int(0) }));
}

void
fixture_publish(struct fixture *fixture, uint64_t previous, uint64_t revision, const char *changes)
{
	size_t i;

	for (i = 0; i < fixture->n_fakes; i++)
		fake_publish(&fixture->fakes[i], WIRE_PUBLISH,
		    FIELDS({ "cluster", value_string_c(fixture->cluster) },
			{ "timeline", value_int((int64_t)fixture->timeline) },
			{ "region", value_string_c(fixture->stream) },
			{ "revision", value_int((int64_t)revision) },
			{ "previous", value_int((int64_t)previous) },
			{ "changes", fixture_json(fixture, changes) }, { "time", value_int(0) }));
}

/* -- Request handlers ------------------------------------------------------- */

static void
fake_respond(struct sp_request *reply, enum wire_type type, const struct wire_field fields[])
{
	struct buf bytes = { 0 };
	struct diag diag = { 0 };

	if (wire_encode_fields(type, fields, str_from("", 0), &bytes, &diag) != OK)
		fail_msg("%s", diag.text);
	sp_respond(reply, buf_str(&bytes));
	buf_fini(&bytes);
}

static void
handle_catch_up(struct fake_controller *fake, struct value request, struct sp_request *reply)
{
	struct fixture *fixture = fake->fixture;
	struct value rows = fixture_json(fixture, fixture->rows);
	/* The continuation token is opaque to the agent. */
	uint64_t part = wire_u64_or(wire_get(request, "cursor"), "part", 0);
	struct value_pair next = { value_string_c("part"), value_int((int64_t)part + 1) };
	bool more = fixture->paginate && part + 1 < rows.len;

	if (fixture->paginate)
		rows = value_array(rows.items + part, 1);
	fake_respond(reply, WIRE_CAUGHT_UP,
	    FIELDS({ "code", value_string_c("OK") },
		{ "cluster", value_string_c(fixture->cluster) },
		{ "timeline", value_int((int64_t)fixture->timeline) },
		{ "region", value_string_c(fixture->config.region) },
		{ "revision", value_int((int64_t)fixture->revision) },
		{ "snapshot", value_bool(true) }, { "changes", rows },
		{ "cursor", more ? value_object_from(&next, 1) : VALUE_UNDEF }));
}

static struct str
file_by_digest(const struct fixture *fixture, struct str sha256)
{
	size_t i;

	for (i = 0; i < fixture->n_documents; i++)
		if (str_eq_c(sha256, fixture->documents[i].sha256))
			return fixture->documents[i].text;
	return fixture->bundle;
}

static void
handle_fetch(struct fake_controller *fake, struct value request, struct sp_request *reply)
{
	struct str bundle = file_by_digest(fake->fixture, wire_str_or(request, "sha256", STR(""))),
		   chunk;
	uint64_t offset = wire_u64_or(request, "offset", 0);
	struct buf bytes = { 0 };
	struct diag diag = { 0 };
	bool is_lost = str_eq_c(wire_str_or(request, "sha256", STR("")), FIXTURE_LOST_DIGEST);

	assert_true(offset < bundle.len);
	chunk = str_from(bundle.p + offset, MIN(bundle.len - offset, (size_t)FIXTURE_CHUNK));
	if (wire_encode_fields(WIRE_FETCHED,
		FIELDS({ "code", value_string_c(is_lost ? "NOTFOUND" : "OK") },
		    { "sha256", wire_get(request, "sha256") },
		    { "offset", value_int((int64_t)offset) },
		    { "size", value_int((int64_t)bundle.len) }),
		chunk, &bytes, &diag) != OK)
		fail_msg("%s", diag.text);
	sp_respond(reply, buf_str(&bytes));
	buf_fini(&bytes);
}

static void
handle_ack(struct fake_controller *fake, struct sp_request *reply)
{
	fake_respond(reply, WIRE_ACKED,
	    FIELDS({ "code", value_string_c(fake->fixture->deleted ? "NOTFOUND" : "OK") }));
}

static void
handle_registration(struct fake_controller *fake, struct sp_request *reply)
{
	fake->fixture->deleted = false;
	fake_respond(reply, WIRE_ENROLLED,
	    FIELDS({ "code", value_string_c("OK") },
		{ "cluster", value_string_c(fake->fixture->cluster) }, { "member", value_int(1) },
		{ "timeline", value_int(1) }));
}

/* Grants the agent ID and confirms all claims, unless the test has set `id_taken`. */
static void
handle_lease(struct fake_controller *fake, struct value request, struct sp_request *reply)
{
	const struct fixture *fixture = fake->fixture;

	fake_respond(reply, WIRE_LEASED,
	    FIELDS({ "code", value_string_c("OK") },
		{ "leases", fixture->id_taken ? VALUE_UNDEF : wire_get(request, "leases") },
		{ "revision", value_int((int64_t)(fixture->revision + fixture->leader_ahead)) },
		{ "held_by_duplicate", value_bool(fixture->id_taken) },
		{ "holder_is_stale", value_bool(fixture->id_waits) }));
}

static void
on_request(void *owner, struct sp_request *reply, const struct pki_identity *peer, struct str bytes)
{
	struct fake_controller *fake = owner;
	struct fixture *fixture = fake->fixture;
	struct arena *arena = arena_new();
	struct wire_message message;
	struct diag diag = { 0 };
	struct str rejection;

	UNUSED(peer);
	if (wire_decode(arena, bytes, WIRE_CHANNEL_AGENT, &message, &diag) != OK)
		fail_msg("%s", diag.text);
	fake->requests[message.type]++;
	if (message.type == WIRE_CATCH_UP) {
		handle_catch_up(fake, message.fields, reply);
	} else if (message.type == WIRE_FETCH) {
		handle_fetch(fake, message.fields, reply);
	} else if (message.type == WIRE_ENROLL) {
		if (!fixture->no_leader)
			handle_registration(fake, reply);
	} else if (message.type == WIRE_LEASE) {
		handle_lease(fake, message.fields, reply);
	} else {
		handle_ack(fake, reply);
	}
	if (message.type == WIRE_ACK) {
		fixture->acked = wire_u64_or(message.fields, "revision", 0);
		fixture->refused = wire_u64_or(message.fields, "rejected_revision", 0);
		rejection = wire_str_or(message.fields, "reason", STR(""));
		(void)snprintf(fixture->rejection, sizeof(fixture->rejection), STR_FMT,
		    STR_ARG(rejection));
	}
	fixture->bye |= message.type == WIRE_BYE;
	arena_free(arena);
}

/* Responds to every check-in within a report but the first, as if the windows were busy. */
static void
acknowledge_report(struct fake_controller *fake, struct sp_request *reply, struct str body)
{
	const struct value member = value_int(1);
	struct buf bytes = { 0 };

	if (body.len == 0 || fake->attached_check_ins++ == 0)
		buf_add_c(&bytes, "OK");
	else
		assert_int_equal(wire_encode_fields(WIRE_CHECKED_IN,
				     WIRE_FIELDS(checked_in,
					 .cluster = value_string_c(fake->fixture->cluster),
					 .member = member, .members = value_array(&member, 1),
					 .version = value_int(0)),
				     STR(""), &bytes, NULL),
		    OK);
	sp_respond(reply, buf_str(&bytes));
	buf_fini(&bytes);
}

static void
on_report(void *owner, struct sp_request *reply, const struct pki_identity *peer, struct str bytes)
{
	struct fake_controller *fake = owner;
	struct fixture *fixture = fake->fixture;
	struct arena *arena = arena_new();
	struct metric_report report;
	struct wire_message message;
	struct diag diag = { 0 };
	size_t n = 0;

	UNUSED(peer);
	/* Every report must pass the controller's parser. */
	for (; bytes.len != 0; bytes = message.body) {
		if (wire_decode(arena, bytes, WIRE_CHANNEL_REPORT, &message, &diag) != OK)
			fail_msg("%s", diag.text);
		if (message.type == WIRE_CHECK_IN)
			break;
		if (metric_report_parse(arena, message.fields, &report, &diag) != OK)
			fail_msg("%s", diag.text);
		n++;
		if (fake == fixture->fakes && fixture->n_reports < FIXTURE_REPORTS_MAX)
			fixture->reports[fixture->n_reports++] = value_copy(fixture->arena,
			    message.fields);
	}
	fake->reports += n != 0;
	acknowledge_report(fake, reply, n == 0 ? STR("") : bytes);
	arena_free(arena);
}

/* -- Event loop ------------------------------------------------------------- */

static void
fixture_step(uv_timer_t *timer)
{
	struct fixture *fixture = timer->data;
	size_t i;

	for (i = 0; i < fixture->n_fakes; i++)
		if (!fixture->fakes[i].silent)
			fake_tick(&fixture->fakes[i]);
	if ((fixture->until != NULL && fixture->until(fixture)) ||
	    clock_mono_ns() > fixture->deadline_ns)
		uv_stop(&fixture->loop);
}

void
fixture_run_until(struct fixture *fixture, bool (*until)(struct fixture *fixture))
{
	fixture->until = until;
	fixture->deadline_ns = clock_mono_ns() + FIXTURE_WAIT_MS * NS_PER_MS;
	uv_run(&fixture->loop, UV_RUN_DEFAULT);
	assert_true(until(fixture));
}

void
fixture_run_for(struct fixture *fixture, unsigned ms)
{
	fixture->until = NULL;
	fixture->deadline_ns = clock_mono_ns() + ms * NS_PER_MS;
	uv_run(&fixture->loop, UV_RUN_DEFAULT);
}

static bool
is_disconnected(struct fixture *fixture)
{
	return connectivity_is_disconnected(fixture->connectivity);
}

void
fixture_disconnect(struct fixture *fixture)
{
	fixture->config.controller_timeout_ms = 1;
	fixture_run_until(fixture, is_disconnected);
}

bool
fixture_caught_up(struct fixture *fixture)
{
	return state_cache_revision(fixture->cache) == fixture->revision;
}

bool
fixture_acked(struct fixture *fixture)
{
	return fixture->acked == fixture->revision;
}

bool
fixture_has_policy(struct fixture *fixture)
{
	return bundle_cache_region(fixture->bundles) != NULL;
}

static const char *
offer_file(struct fixture *fixture, struct str bytes)
{
	char *hex = arena_alloc(fixture->arena, SHA256_HEX_SIZE);

	assert_true(fixture->n_documents < ARRAY_LEN(fixture->documents));
	sha256_hex(bytes.p, bytes.len, hex);
	fixture->documents[fixture->n_documents].sha256 = hex;
	fixture->documents[fixture->n_documents++].text = bytes;
	return hex;
}

const char *
fixture_document(struct fixture *fixture, const char *text)
{
	return offer_file(fixture, str_from_c(arena_strdup(fixture->arena, text)));
}

const char *
fixture_bundle(struct fixture *fixture, const char *policy)
{
	char dir[] = "/tmp/regent-bundle-XXXXXX";
	const struct bundle_options pack_options = { .unverified = true };
	struct buf path = { 0 }, archive = { 0 };
	struct diag diag = { 0 };

	assert_non_null(mkdtemp(dir));
	buf_printf(&path, "%s/policy.rego", dir);
	assert_int_equal(file_write_atomic(buf_cstr(&path), policy, strlen(policy), &diag), OK);
	if (bundle_pack_path(dir, &pack_options, &archive, &diag) != OK)
		fail_msg("%s", diag.text);
	fixture->bundle = str_from(arena_memdup(fixture->arena, archive.data, archive.len),
	    archive.len);
	assert_int_equal(file_remove_tree(dir, &diag), OK);
	buf_fini(&path);
	buf_fini(&archive);
	return offer_file(fixture, fixture->bundle);
}

/* -- Setup and teardown ----------------------------------------------------- */

void
fake_controller_listen(struct fake_controller *fake, const char *address)
{
	const struct sp_server_config config = {
		.address = address, .on_rpc = on_request, .on_report = on_report, .owner = fake
	};
	struct diag diag = { 0 };

	if (sp_server_open(&fake->fixture->loop, &config, &fake->server, &diag) != OK)
		fail_msg("%s", diag.text);
}

void
fake_controller_stop(struct fake_controller *fake)
{
	sp_server_close(fake->server);
	fake->server = NULL;
}

void
fixture_start(struct fixture *fixture, size_t n_fakes)
{
	const char **addresses;
	size_t i;

	*fixture = (struct fixture){ .arena = arena_new(),
		.cluster = "c0ffee",
		.timeline = 1,
		.rows = "[]",
		.stream = "eu",
		.n_fakes = n_fakes };
	fixture->config = (struct agent_config){ .id = "a1",
		.region = "eu",
		.data_dir = "",
		.http_address = "",
		.grpc_address = "",
		.socket = "",
		.on_disconnect = "hold",
		.log_format = "text",
		.observe_ms = 100,
		.hook_ms = 5000,
		/* Without controllers, a slow test must not count as an outage. */
		.controller_timeout_ms = n_fakes == 0 ? 600000 : 1000,
		.disconnect_grace_ms = 300 };
	log_init("test", LOG_TEXT, LOG_ERROR);
	assert_true(signal(SIGPIPE, SIG_IGN) != SIG_ERR); /* As the daemons do. */
	assert_int_equal(uv_loop_init(&fixture->loop), 0);
	addresses = arena_array(fixture->arena, FIXTURE_FAKES_MAX, sizeof(*addresses));
	addresses[0] = "127.0.0.1:1";
	for (i = 0; i < n_fakes; i++) {
		struct fake_controller *fake = &fixture->fakes[i];

		fake->fixture = fixture;
		fake_controller_listen(fake, "127.0.0.1:0");
		addresses[i] = arena_printf(fixture->arena, "127.0.0.1:%u",
		    sp_server_port(fake->server));
	}
	fixture->config.controllers = (struct config_list){ addresses, MAX(n_fakes, (size_t)1) };
	assert_int_equal(uv_timer_init(&fixture->loop, &fixture->step), 0);
	fixture->step.data = fixture;
	uv_timer_start(&fixture->step, fixture_step, FIXTURE_STEP_MS, FIXTURE_STEP_MS);
}

static void
on_state_changed(void *arg)
{
	struct fixture *fixture = arg;

	actuator_refresh(fixture->actuator);
	agent_sync_claim_leases(fixture->sync);
	envoy_refresh(fixture->envoy);
	bundle_cache_refresh(fixture->bundles);
}

/* Polls the components in the same order as the daemon. */
static void
on_poll(void *arg)
{
	struct fixture *fixture = arg;

	agent_sync_poll(fixture->sync);
	agent_state_poll(fixture->state);
	breakers_poll(fixture->breakers);
	envoy_poll(fixture->envoy);
	breakers_flush(fixture->breakers);
	agent_sync_report(fixture->sync, false);
	local_breaker_tick(fixture->breakers, clock_wall_ns());
	agent_state_save(fixture->state);
}

enum err
fixture_try_open(struct fixture *fixture, struct diag *diag)
{
	enum err e = agent_runtime_open(&fixture->loop, &fixture->config, &fixture->runtime, diag);
	const struct agent_runtime *runtime = fixture->runtime;

	if (e == OK)
		e = agent_state_open(runtime, &fixture->state, diag);
	if (e == OK)
		fixture->breakers = breakers_open(runtime, fixture->state);
	if (e == OK)
		fixture->actuator = actuator_open(runtime, fixture->state, NULL, NULL);
	if (e == OK)
		e = agent_ingest_open(runtime, fixture->state, fixture->breakers, fixture->actuator,
		    &fixture->ingest, diag);
	if (e == OK)
		e = agent_api_open(runtime, fixture->state, fixture->breakers, &fixture->api, diag);
	if (e != OK)
		return e;
	fixture->envoy = envoy_new(runtime, fixture->state, fixture->breakers, fixture->ingest,
	    fixture->api);
	fixture->sync = agent_sync_open(runtime, fixture->state, fixture->breakers,
	    fixture->actuator, on_state_changed, fixture);
	e = agent_listeners_open(runtime, fixture->state, fixture->breakers, fixture->ingest,
	    fixture->api, fixture->envoy, fixture->sync, &fixture->listeners, diag);
	if (e != OK)
		return e;
	fixture->cache = agent_state_cache(fixture->state);
	fixture->bundles = agent_state_bundles(fixture->state);
	fixture->connectivity = agent_state_connectivity(fixture->state);
	fixture->buckets = agent_state_buckets(fixture->state);
	fixture->poll_timer = net_timer_new(&fixture->loop, on_poll, fixture);
	net_timer_start(fixture->poll_timer, 0, 1000);
	return OK;
}

void
fixture_open(struct fixture *fixture)
{
	struct diag diag = { 0 };

	if (fixture_try_open(fixture, &diag) != OK)
		fail_msg("%s", diag.text);
}

static void
close_components(struct fixture *fixture)
{
	net_timer_free(fixture->poll_timer);
	agent_listeners_close(fixture->listeners);
	agent_sync_close(fixture->sync);
	envoy_free(fixture->envoy);
	agent_api_close(fixture->api);
	agent_ingest_close(fixture->ingest);
	actuator_close(fixture->actuator);
	breakers_close(fixture->breakers);
	agent_state_close(fixture->state);
	agent_runtime_close(fixture->runtime);
	fixture->poll_timer = NULL;
	fixture->listeners = NULL;
	fixture->sync = NULL;
	fixture->envoy = NULL;
	fixture->api = NULL;
	fixture->ingest = NULL;
	fixture->actuator = NULL;
	fixture->breakers = NULL;
	fixture->state = NULL;
	fixture->runtime = NULL;
}

static void
drain_loop(struct fixture *fixture)
{
	int i;

	for (i = 0; i < 3; i++) {
		(void)uv_run(&fixture->loop, UV_RUN_NOWAIT);
		usleep(20000);
	}
}

void
fixture_set_state(struct fixture *fixture, uint64_t revision, const char *changes)
{
	struct diag diag = { 0 };

	fixture->revision = revision;
	if (state_cache_apply_catch_up(fixture->cache, str_from_c(fixture->cluster),
		fixture->timeline, revision, true, fixture_json(fixture, changes),
		&diag) != STATE_CACHE_APPLIED)
		fail_msg("%s", diag.text);
}

void
fixture_close(struct fixture *fixture)
{
	uv_timer_stop(&fixture->step);
	drain_loop(fixture); /* Otherwise nng may hang on close. */
	close_components(fixture);
	uv_timer_start(&fixture->step, fixture_step, FIXTURE_STEP_MS, FIXTURE_STEP_MS);
	fixture_run_for(fixture, 1); /* Let the loop free the closed handles. */
}

void
fixture_stop(struct fixture *fixture)
{
	struct diag diag = { 0 };
	size_t i;

	fixture_close(fixture);
	for (i = 0; i < fixture->n_fakes; i++)
		fake_controller_stop(&fixture->fakes[i]);
	uv_close((uv_handle_t *)&fixture->step, NULL);
	uv_run(&fixture->loop, UV_RUN_DEFAULT);
	assert_int_equal(uv_loop_close(&fixture->loop), 0);
	if (fixture->config.data_dir[0] != '\0')
		assert_int_equal(file_remove_tree(fixture->config.data_dir, &diag), OK);
	arena_free(fixture->arena);
}

uint32_t
fixture_overload(struct fixture *fixture, const char *key)
{
	/* The durations are long, so that a stall of the test changes nothing. */
	static const struct outcome batches[] = { { .count = 5, .duration_ms = 10 },
		{ .count = 20, .duration_ms = 50000 },
		{ .count = 30, .duration_ms = 60000, .error = true } };

	for (size_t i = 0; i < ARRAY_LEN(batches); i++) {
		concurrency_add_timeout(fixture->breakers, str_from_c(key), 60000);
		concurrency_add_started(fixture->breakers, str_from_c(key), 100000);
		concurrency_add_outcome(fixture->breakers, str_from_c(key), &batches[i]);
		local_trip_add_outcome(fixture->breakers, str_from_c(key), &batches[i],
		    clock_wall_ns());
		concurrency_commit(fixture->breakers);
		local_trip_commit(fixture->breakers, TRIP_NO_PROCESS, clock_wall_ns());
	}
	return concurrency_limit(fixture->breakers, str_from_c(key));
}
