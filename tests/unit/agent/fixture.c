/* Controllers for tests of the agent. */
#include "fixture.h"

#include "agent/state/bundle_cache.h"

#include <signal.h>
#include <stdlib.h>
#include <unistd.h>

struct value
world_json(struct world *world, const char *text)
{
	struct value v;
	struct diag diag = { 0 };

	if (value_from_json(world->arena, str_from_c(text), NULL, &v, &diag) !=
	    OK)
		fail_msg("%s: %s", text, diag.text);
	return v;
}

const char *
world_directory(struct world *world)
{
	char *dir = arena_strdup(world->arena, "/tmp/regent-agent-XXXXXX");

	assert_non_null(mkdtemp(dir));
	world->config.directory = dir;
	return dir;
}

/* -- what controllers say ------------------------------------------------- */

static void
fake_publish(struct fake *fake, enum wire_type type,
    const struct wire_field fields[])
{
	struct buf bytes = { 0 };
	struct diag diag = { 0 };

	if (wire_encode_fields(type, fields, str_from("", 0), &bytes, &diag) !=
	    OK)
		fail_msg("%s", diag.text);
	bus_publish(fake->pub, STR(""), buf_str(&bytes));
	buf_fini(&bytes);
}

static void
fake_tick(struct fake *fake)
{
	struct world *world = fake->world;
	struct value revision = value_int((int64_t)world->revision);
	struct value_pair stream = { value_string_c(world->stream), revision };
	bool all = strcmp(world->stream, "*") == 0;

	fake_publish(fake, WIRE_TICK, (struct wire_field[]){
	    { "cluster", value_string_c(world->cluster) },
	    { "generation", value_int((int64_t)world->generation) },
	    { "region", value_string_c("*") },
	    { "revision", all ? revision : value_int(0) },
	    { "streams", value_object_from(&stream, all ? 0 : 1) },
	    { "node", value_int(1 + (fake - world->fakes)) },
	    { "leader_ms", value_int(fake->leader_ms) },
	    { "time", value_int(0) }, { NULL, VALUE_UNDEF } });
}

void
world_publish(struct world *world, uint64_t previous, uint64_t revision,
    const char *changes)
{
	size_t i;

	for (i = 0; i < world->n_fakes; i++)
		fake_publish(&world->fakes[i], WIRE_PUBLISH,
		    (struct wire_field[]){
		    { "cluster", value_string_c(world->cluster) },
		    { "generation", value_int((int64_t)world->generation) },
		    { "region", value_string_c(world->stream) },
		    { "revision", value_int((int64_t)revision) },
		    { "previous", value_int((int64_t)previous) },
		    { "changes", world_json(world, changes) },
		    { "time", value_int(0) }, { NULL, VALUE_UNDEF } });
}

/* -- what they are asked -------------------------------------------------- */

static void
fake_answer(struct fake *fake, uint64_t reply, enum wire_type type,
    const struct wire_field fields[])
{
	struct buf bytes = { 0 };
	struct diag diag = { 0 };

	if (wire_encode_fields(type, fields, str_from("", 0), &bytes, &diag) !=
	    OK)
		fail_msg("%s", diag.text);
	bus_reply(fake->rep, reply, buf_str(&bytes));
	buf_fini(&bytes);
}

static void
answer_catch_up(struct fake *fake, struct value asked, uint64_t reply)
{
	struct world *world = fake->world;
	struct value rows = world_json(world, world->rows);
	/* What a place is knows only who gave it. */
	uint64_t part = wire_u64_or(wire_get(asked, "place"), "part", 0);
	struct value_pair next = { value_string_c("part"),
		value_int((int64_t)part + 1) };
	bool more = world->parts && part + 1 < rows.len;

	if (world->parts)
		rows = value_array(rows.items + part, 1);
	fake_answer(fake, reply, WIRE_CAUGHT_UP, (struct wire_field[]){
	    { "code", value_string_c("OK") },
	    { "cluster", value_string_c(world->cluster) },
	    { "generation", value_int((int64_t)world->generation) },
	    { "region", value_string_c(world->config.region) },
	    { "revision", value_int((int64_t)world->revision) },
	    { "whole", value_bool(true) }, { "changes", rows },
	    { "place", more ? value_object_from(&next, 1) : VALUE_UNDEF },
	    { NULL, VALUE_UNDEF } });
}

static struct str
fetched(const struct world *world, struct str sha256)
{
	size_t i;

	for (i = 0; i < world->n_documents; i++)
		if (str_eq_c(sha256, world->documents[i].sha256))
			return world->documents[i].text;
	return world->bundle;
}

static void
answer_fetch(struct fake *fake, struct value asked, uint64_t reply)
{
	struct str bundle = fetched(fake->world, wire_str_or(asked, "sha256",
	    STR(""))), piece;
	uint64_t offset = wire_u64_or(asked, "offset", 0);
	struct buf bytes = { 0 };
	struct diag diag = { 0 };

	assert_true(offset < bundle.len);
	piece = str_from(bundle.p + offset, MIN(bundle.len - offset,
	    (size_t)WORLD_PIECE));
	if (wire_encode_fields(WIRE_FETCHED, (struct wire_field[]){
	    { "code", value_string_c("OK") },
	    { "sha256", wire_get(asked, "sha256") },
	    { "offset", value_int((int64_t)offset) },
	    { "size", value_int((int64_t)bundle.len) },
	    { NULL, VALUE_UNDEF } }, piece, &bytes, &diag) != OK)
		fail_msg("%s", diag.text);
	bus_reply(fake->rep, reply, buf_str(&bytes));
	buf_fini(&bytes);
}

static void
answer_ack(struct fake *fake, uint64_t reply)
{
	fake_answer(fake, reply, WIRE_ACKED, (struct wire_field[]){
	    { "code", value_string_c(fake->world->deleted ? "NOTFOUND" : "OK") },
	    { NULL, VALUE_UNDEF } });
}

static void
answer_enrol(struct fake *fake, uint64_t reply)
{
	fake->world->deleted = false;
	fake_answer(fake, reply, WIRE_ENROLLED, (struct wire_field[]){
	    { "code", value_string_c("OK") },
	    { "cluster", value_string_c(fake->world->cluster) },
	    { "node", value_int(1) }, { "generation", value_int(1) },
	    { NULL, VALUE_UNDEF } });
}

/* The id is the agent's, unless a test says otherwise: so it may set targets. */
static void
answer_lease(struct fake *fake, uint64_t reply)
{
	const struct world *world = fake->world;

	fake_answer(fake, reply, WIRE_LEASED, (struct wire_field[]){
	    { "code", value_string_c("OK") },
	    { "taken", value_bool(world->id_taken) },
	    { "waits", value_bool(world->id_waits) }, { NULL, VALUE_UNDEF } });
}

static void
on_question(void *owner, struct str bytes, uint64_t reply)
{
	struct fake *fake = owner;
	struct world *world = fake->world;
	struct arena *arena = arena_new();
	struct wire_message message;
	struct diag diag = { 0 };
	struct str why;

	if (wire_decode(arena, bytes, WIRE_CHANNEL_AGENT, &message, &diag) !=
	    OK)
		fail_msg("%s", diag.text);
	fake->asked[message.type]++;
	if (message.type == WIRE_CATCH_UP) {
		answer_catch_up(fake, message.fields, reply);
	} else if (message.type == WIRE_FETCH) {
		answer_fetch(fake, message.fields, reply);
	} else if (message.type == WIRE_ENROL) {
		if (!world->no_leader)
			answer_enrol(fake, reply);
	} else if (message.type == WIRE_LEASE) {
		answer_lease(fake, reply);
	} else {
		answer_ack(fake, reply);
	}
	if (message.type == WIRE_ACK) {
		world->acked = wire_u64_or(message.fields, "revision", 0);
		world->refused = wire_u64_or(message.fields, "refused", 0);
		why = wire_str_or(message.fields, "why", STR(""));
		IGNORE_RESULT(snprintf(world->why, sizeof(world->why), STR_FMT,
		    STR_ARG(why)));
	}
	world->bye |= message.type == WIRE_BYE;
	arena_free(arena);
}

static void
on_report(void *owner, struct str bytes, uint64_t reply)
{
	struct fake *fake = owner;
	struct world *world = fake->world;
	struct arena *arena = arena_new();
	struct signal_report report;
	struct wire_message message;
	struct diag diag = { 0 };

	UNUSED(reply);
	/* The controller's own reader must understand it. */
	if (wire_decode(arena, bytes, WIRE_CHANNEL_REPORT, &message,
	    &diag) != OK || signal_report_parse(arena, message.fields,
	    &report, &diag) != OK)
		fail_msg("%s", diag.text);
	fake->reports++;
	if (fake == world->fakes && world->n_reports < WORLD_REPORTS_MAX)
		world->reports[world->n_reports++] = value_copy(world->arena,
		    message.fields);
	arena_free(arena);
}

/* -- time ----------------------------------------------------------------- */

static void
world_step(uv_timer_t *timer)
{
	struct world *world = timer->data;
	size_t i;

	for (i = 0; i < world->n_fakes; i++)
		if (!world->fakes[i].mute)
			fake_tick(&world->fakes[i]);
	if ((world->until != NULL && world->until(world)) ||
	    clock_mono_ns() > world->deadline_ns)
		uv_stop(&world->loop);
}

void
world_run(struct world *world, bool (*until)(struct world *world))
{
	world->until = until;
	world->deadline_ns = clock_mono_ns() + WORLD_WAIT_MS * NS_PER_MS;
	uv_run(&world->loop, UV_RUN_DEFAULT);
	assert_true(until(world));
}

void
world_pause(struct world *world, unsigned ms)
{
	world->until = NULL;
	world->deadline_ns = clock_mono_ns() + ms * NS_PER_MS;
	uv_run(&world->loop, UV_RUN_DEFAULT);
}

bool
world_caught_up(struct world *world)
{
	return state_cache_revision(world->cache) == world->revision;
}

bool
world_acked(struct world *world)
{
	return world->acked == world->revision;
}

bool
world_has_policy(struct world *world)
{
	return bundle_cache_current(world->bundles) != NULL;
}

const char *
world_document(struct world *world, const char *text)
{
	char *hex = arena_alloc(world->arena, SHA256_HEX_SIZE);

	assert_true(world->n_documents < ARRAY_LEN(world->documents));
	sha256_hex(text, strlen(text), hex);
	world->documents[world->n_documents].sha256 = hex;
	world->documents[world->n_documents++].text =
	    str_from_c(arena_strdup(world->arena, text));
	return hex;
}

const char *
world_bundle(struct world *world, const char *policy)
{
	char dir[] = "/tmp/regent-bundle-XXXXXX";
	char hex[SHA256_HEX_SIZE];
	const struct bundle_how how = { .unverified = true };
	struct buf path = { 0 }, archive = { 0 };
	struct diag diag = { 0 };

	assert_non_null(mkdtemp(dir));
	buf_printf(&path, "%s/policy.rego", dir);
	assert_int_equal(file_write_atomic(buf_cstr(&path), policy,
	    strlen(policy), &diag), OK);
	if (bundle_pack_path(dir, &how, &archive, &diag) != OK)
		fail_msg("%s", diag.text);
	sha256_hex(archive.data, archive.len, hex);
	world->bundle = str_from(arena_memdup(world->arena, archive.data,
	    archive.len), archive.len);
	assert_int_equal(file_remove_tree(dir, &diag), OK);
	buf_fini(&path);
	buf_fini(&archive);
	return arena_strdup(world->arena, hex);
}

/* -- start and end -------------------------------------------------------- */

static struct bus *
fake_open(struct fake *fake, enum bus_kind kind, bus_message_fn *fn,
    const char *url)
{
	struct diag diag = { 0 };
	struct bus *bus;

	if (bus_open(&fake->world->loop, kind, fn, fake, &bus,
	    &diag) != OK || bus_listen(bus, url, false, &diag) != OK)
		fail_msg("%s", diag.text);
	return bus;
}

void
world_reopen_pull(struct fake *fake, const char *url)
{
	fake->pull = fake_open(fake, BUS_PULL, on_report, url);
}

static const char *
fake_urls(struct fake *fake)
{
	return arena_printf(fake->world->arena, "tcp://127.0.0.1:%u,"
	    "tcp://127.0.0.1:%u,tcp://127.0.0.1:%u", bus_port(fake->pub),
	    bus_port(fake->rep), bus_port(fake->pull));
}

void
world_start(struct world *world, size_t n_fakes)
{
	static const char *const any = "tcp://127.0.0.1:0";
	const char **urls;
	size_t i;

	*world = (struct world){ .arena = arena_new(), .cluster = "c0ffee",
		.generation = 1, .rows = "[]", .stream = "eu",
		.n_fakes = n_fakes };
	world->config = (struct agent_config){ .id = "a1", .region = "eu",
		.directory = "", .http_address = "",
		.grpc_address = "", .socket = "",
		.on_loss = "hold", .log_format = "text",
		.observe_ms = 100, .hook_ms = 5000, .silence_ms = 1000,
		.grace_ms = 300, .ask_us = 20000000 };
	log_init("test", LOG_TEXT, LOG_ERROR);
	assert_true(signal(SIGPIPE, SIG_IGN) != SIG_ERR); /* as daemons do */
	assert_int_equal(uv_loop_init(&world->loop), 0);
	urls = arena_array(world->arena, WORLD_FAKES_MAX, sizeof(*urls));
	urls[0] = "ipc:///tmp/regent-none-a,ipc:///tmp/regent-none-b,"
	    "ipc:///tmp/regent-none-c";
	for (i = 0; i < n_fakes; i++) {
		struct fake *fake = &world->fakes[i];

		fake->world = world;
		fake->pub = fake_open(fake, BUS_PUB, NULL, any);
		fake->rep = fake_open(fake, BUS_REP, on_question, any);
		fake->pull = fake_open(fake, BUS_PULL, on_report, any);
		urls[i] = fake_urls(fake);
	}
	world->config.controllers = (struct config_texts){ urls,
		MAX(n_fakes, (size_t)1) };
	assert_int_equal(uv_timer_init(&world->loop, &world->step), 0);
	world->step.data = world;
	uv_timer_start(&world->step, world_step, WORLD_STEP_MS, WORLD_STEP_MS);
}

static void
on_state_changed(void *arg)
{
	struct world *world = arg;

	actuator_refresh(world->actuator);
	shm_publisher_refresh(world->breakers);
	envoy_refresh(world->envoy);
	bundle_cache_refresh(world->bundles);
}

/* Polls the components in the same order as the daemon. */
static void
on_poll(void *arg)
{
	struct world *world = arg;

	agent_sync_poll(world->sync);
	agent_state_poll(world->state);
	breakers_poll(world->breakers);
	envoy_poll(world->envoy);
	breakers_flush(world->breakers);
	agent_sync_report(world->sync, false);
	local_breaker_tick(world->breakers, clock_wall_ns());
	agent_state_save(world->state);
}

enum err
world_try_open(struct world *world, struct diag *diag)
{
	enum err e = agent_runtime_open(&world->loop, &world->config,
	    &world->runtime, diag);
	const struct agent_runtime *runtime = world->runtime;

	if (e == OK)
		e = agent_state_open(runtime, &world->state, diag);
	if (e == OK)
		e = breakers_open(runtime, world->state, &world->breakers, diag);
	if (e == OK)
		e = actuator_open(runtime, world->state, &world->actuator, diag);
	if (e == OK)
		e = agent_ingest_open(runtime, world->state, world->breakers,
		    world->actuator, &world->ingest, diag);
	if (e == OK)
		e = agent_api_open(runtime, world->state, world->breakers,
		    &world->api, diag);
	if (e != OK)
		return e;
	world->envoy = envoy_new(runtime, world->state, world->breakers,
	    world->ingest, world->api);
	e = agent_sync_open(runtime, world->state, world->breakers,
	    world->actuator, on_state_changed, world, &world->sync, diag);
	if (e == OK)
		e = agent_listeners_open(runtime, world->state, world->breakers,
		    world->ingest, world->api, world->envoy, world->sync,
		    &world->listeners, diag);
	if (e != OK)
		return e;
	world->cache = agent_state_cache(world->state);
	world->bundles = agent_state_bundles(world->state);
	world->connectivity = agent_state_connectivity(world->state);
	world->buckets = agent_state_buckets(world->state);
	world->poll_timer = net_timer_new(&world->loop, on_poll, world);
	net_timer_start(world->poll_timer, 0, 1000);
	return OK;
}

void
world_open(struct world *world)
{
	struct diag diag = { 0 };

	if (world_try_open(world, &diag) != OK)
		fail_msg("%s", diag.text);
}

static void
close_components(struct world *world)
{
	net_timer_free(world->poll_timer);
	agent_listeners_close(world->listeners);
	agent_sync_close(world->sync);
	envoy_free(world->envoy);
	agent_api_close(world->api);
	agent_ingest_close(world->ingest);
	actuator_close(world->actuator);
	breakers_close(world->breakers);
	agent_state_close(world->state);
	agent_runtime_close(world->runtime);
	world->poll_timer = NULL;
	world->listeners = NULL;
	world->sync = NULL;
	world->envoy = NULL;
	world->api = NULL;
	world->ingest = NULL;
	world->actuator = NULL;
	world->breakers = NULL;
	world->state = NULL;
	world->runtime = NULL;
}

static void
world_quiet(struct world *world)
{
	int i;

	for (i = 0; i < 3; i++) {
		IGNORE_RESULT(uv_run(&world->loop, UV_RUN_NOWAIT));
		usleep(20000);
	}
}

void
world_put(struct world *world, uint64_t revision, const char *changes)
{
	struct diag diag = { 0 };

	world->revision = revision;
	if (state_cache_apply_catch_up(world->cache, str_from_c(world->cluster),
	    world->generation, revision, true, world_json(world, changes),
	    &diag) != STATE_CACHE_APPLIED)
		fail_msg("%s", diag.text);
}

void
world_close(struct world *world)
{
	uv_timer_stop(&world->step);
	world_quiet(world); /* or nng may hang, as bus.c says */
	close_components(world);
	uv_timer_start(&world->step, world_step, WORLD_STEP_MS, WORLD_STEP_MS);
	world_pause(world, 1); /* handles are freed by the loop */
}

void
world_end(struct world *world)
{
	struct diag diag = { 0 };
	size_t i;

	world_close(world);
	for (i = 0; i < world->n_fakes; i++) {
		bus_close(world->fakes[i].pub);
		bus_close(world->fakes[i].rep);
		bus_close(world->fakes[i].pull);
	}
	uv_close((uv_handle_t *)&world->step, NULL);
	uv_run(&world->loop, UV_RUN_DEFAULT);
	assert_int_equal(uv_loop_close(&world->loop), 0);
	if (world->config.directory[0] != '\0')
		assert_int_equal(file_remove_tree(world->config.directory,
		    &diag), OK);
	arena_free(world->arena);
}
