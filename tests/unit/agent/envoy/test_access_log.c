/* What becomes of the entries of a proxy's access log. */
#include "agent/envoy/access_log.h"
#include "base/protobuf.h"
#include "unit/agent/fixture.h"

#include <stdlib.h>

enum { TIMED_OUT = 3, OVERFLOWN = 8, DENIED = 13, LEFT = 15 }; /* flags */

/* An entry as the proxy would send it; 0 and NULL are left out. */
struct told {
	const char *cluster, *tag, *asked, *path, *grpc_status;
	unsigned generation, flag, code, began_ms, ended_ms;
};

static void
put_text(struct buf *out, unsigned field, const char *text)
{
	if (text != NULL)
		proto_add_bytes(out, field, str_from_c(text));
}

static void
put_pair(struct buf *out, unsigned field, const char *name, const char *value)
{
	size_t pair = proto_begin(out, field);

	put_text(out, 1, name);
	put_text(out, 2, value);
	proto_end(out, pair);
}

static void
put_duration(struct buf *out, unsigned field, unsigned ms)
{
	size_t duration = proto_begin(out, field);

	proto_put_number(out, 1, ms / 1000);
	proto_put_number(out, 2, ms % 1000 * 1000000);
	proto_end(out, duration);
}

/* {"x": {"circuit": asked, "generation": generation}} */
static void
put_asked(struct buf *out, const struct told *told)
{
	size_t metadata = proto_begin(out, 17), filter = proto_begin(out, 1);
	size_t noted, pair, value;
	double generation = told->generation;
	uint64_t bits;

	put_text(out, 1, "x");
	noted = proto_begin(out, 2);
	pair = proto_begin(out, 1);
	put_text(out, 1, "circuit");
	value = proto_begin(out, 2);
	put_text(out, 3, told->asked);
	proto_end(out, value);
	proto_end(out, pair);
	pair = proto_begin(out, 1);
	put_text(out, 1, "generation");
	value = proto_begin(out, 2);
	memcpy(&bits, &generation, sizeof(bits));
	proto_add_number(out, PROTO_DOUBLE(2));
	proto_add_fixed64(out, bits);
	proto_end(out, value);
	proto_end(out, pair);
	proto_end(out, noted);
	proto_end(out, filter);
	proto_end(out, metadata);
}

static void
put_flag(struct buf *out, unsigned flag)
{
	size_t flags = proto_begin(out, 16), reason;

	if (flag == DENIED) {
		reason = proto_begin(out, flag);
		proto_put_number(out, 1, 1);
		proto_end(out, reason);
	} else {
		proto_put_number(out, flag, 1);
	}
	proto_end(out, flags);
}

static struct access_log_entry
read_told(struct buf *out, const struct told *told)
{
	struct access_log_entry entry;
	size_t part = proto_begin(out, 1), code;

	put_duration(out, 7, told->began_ms);
	if (told->ended_ms != 0) {
		put_duration(out, 9, told->ended_ms);
		put_duration(out, 10, told->ended_ms);
	}
	put_text(out, 15, told->cluster);
	if (told->flag != 0)
		put_flag(out, told->flag);
	if (told->asked != NULL)
		put_asked(out, told);
	if (told->tag != NULL)
		put_pair(out, 22, "circuit", told->tag);
	put_duration(out, 23, 9000);
	proto_end(out, part);
	part = proto_begin(out, 3);
	put_text(out, 5, told->path);
	proto_end(out, part);
	part = proto_begin(out, 4);
	code = proto_begin(out, 1);
	proto_put_number(out, 1, told->code);
	proto_end(out, code);
	if (told->grpc_status != NULL)
		put_pair(out, 5, "grpc-status", told->grpc_status);
	proto_end(out, part);
	assert_true(access_log_decode_entry(buf_str(out), &entry));
	return entry;
}

static void
only_the_services_own_failures_are_errors(void **state)
{
	static const struct {
		struct told told;
		const char *is;
	} rows[] = {
		{ { .cluster = "a", .code = 200, .ended_ms = 5 }, "good" },
		{ { .cluster = "a", .code = 404, .ended_ms = 5 }, "good" },
		{ { .cluster = "a", .code = 503, .ended_ms = 5 }, "error" },
		{ { .cluster = "a", .code = 504, .flag = TIMED_OUT }, "error" },
		{ { .code = 503, .flag = 2 }, "error" },
		{ { .cluster = "a", .code = 200, .ended_ms = 5,
		    .grpc_status = "14" }, "error" },
		{ { .cluster = "a", .code = 200, .ended_ms = 5,
		    .grpc_status = "5" }, "good" },
		{ { .cluster = "a", .code = 200, .ended_ms = 5,
		    .grpc_status = "999999999999999999999" }, "good" },
		{ { .code = 503, .flag = DENIED }, "rejected" },
		{ { .code = 503, .flag = OVERFLOWN }, "rejected" },
		/* There was no room for a retry, behind a real answer. */
		{ { .cluster = "a", .code = 503, .flag = OVERFLOWN,
		    .ended_ms = 5 }, "error" },
		{ { .cluster = "a", .code = 0, .flag = LEFT }, "neutral" },
		{ { .code = 503 }, "neutral" }, /* the proxy's own answer */
	};
	struct buf out = { 0 };

	UNUSED(state);
	for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
		struct outcome outcome = read_told(&out, &rows[i].told).outcome;

		assert_string_equal(outcome.error ? "error" : outcome.rejected ?
		    "rejected" : outcome.neutral ? "neutral" : "good",
		    rows[i].is);
		buf_clear(&out);
	}
	buf_fini(&out);
}

static void
the_service_is_timed_and_not_its_client(void **state)
{
	struct told told = { .cluster = "a", .code = 200, .began_ms = 1500,
		.ended_ms = 1750 };
	struct buf out = { 0 };

	UNUSED(state);
	assert_true(read_told(&out, &told).outcome.duration_ms == 250);
	buf_clear(&out);
	told.ended_ms = 0;
	assert_true(read_told(&out, &told).outcome.duration_ms == 9000);
	out.len--;
	assert_false(access_log_decode_entry(buf_str(&out),
	    &(struct access_log_entry){ 0 }));
	buf_fini(&out);
}

/* As Envoy 1.39 sent them: one passed, the other was denied by this agent. */
static void
envoys_entries_are_read(void **state)
{
	static const char *const names[] = { "asked", "denied" };
	const char *top = getenv("srcdir");
	struct access_log_entry entry;

	UNUSED(state);
	for (size_t i = 0; i < ARRAY_LEN(names); i++) {
		struct buf path = { 0 }, message = { 0 };

		buf_printf(&path, "%s/tests/fuzz/corpus/accesslog/%s",
		    top == NULL ? "." : top, names[i]);
		assert_int_equal(file_read(buf_cstr(&path), 1 << 20, &message,
		    NULL), OK);
		assert_true(access_log_decode_entry(buf_str(&message), &entry));
		assert_true(str_eq_c(entry.checked_circuit,
		    "eu/shop/circuit/payments"));
		assert_true(str_eq_c(entry.path, "/pay"));
		assert_true(entry.complete);
		assert_true(entry.denied == (i == 1));
		assert_true(entry.outcome.rejected == (i == 1));
		assert_false(entry.outcome.error || entry.outcome.neutral);
		assert_true(entry.outcome.duration_ms > 0);
		buf_fini(&path);
		buf_fini(&message);
	}
}

/* -- which circuit it is for ---------------------------------------------- */

#define ROW(name) \
	"{\"kind\":\"circuit\",\"key\":\"eu/shop/circuit/" name "\",\"value\":{" \
	"\"mode\":\"auto\",\"generation\":3,\"state\":\"closed\"}}"

/* How many calls the agent counted for the circuit, as "requests" or "rejected". */
static uint64_t
count(struct world *world, const char *key, const char *as,
    const struct told *told)
{
	struct buf entry = { 0 }, message = { 0 };
	struct grpc_call call = { 0 };
	struct value buckets;
	static int64_t second; /* is closed in each round */
	size_t logs;
	uint64_t n = 0;

	IGNORE_RESULT(read_told(&entry, told).complete);
	logs = proto_begin(&message, 2);
	proto_add_bytes(&message, 1, buf_str(&entry));
	proto_end(&message, logs);
	access_log_handle_message(world->envoy, &call, buf_str(&message));
	buckets = buckets_flush(world->buckets, world->arena,
	    clock_wall_ns() / NS_PER_S + ++second);
	for (uint32_t i = 0; i < buckets.len; i++)
		if (str_eq_c(value_str(wire_get(buckets.items[i], "key")), key))
			n += wire_u64_or(buckets.items[i], as, 0);
	buf_fini(&entry);
	buf_fini(&message);
	return n;
}

static void
an_entry_counts_for_the_circuit_that_was_meant(void **state)
{
	static const char *const routes[] = { "/cart=cart" };
	static const char *const clusters[] = { "out|80||p=payments" };
	static const struct {
		const char *name;
		struct told told;
	} rows[] = {
		{ "payments", { .cluster = "payments" } },
		{ "payments", { .cluster = "out|80||p" } },
		{ "cart", { .cluster = "payments", .path = "/cart?x" } },
		{ "payments", { .cluster = "x", .tag = "payments",
		    .path = "/cart" } },
		{ "payments", { .cluster = "x", .tag = "cart",
		    .asked = "eu/shop/circuit/payments", .generation = 3 } },
	};
	struct world world;

	UNUSED(state);
	world_start(&world, 0);
	world.config.authz_routes = (struct config_texts){
		(const char **)routes, ARRAY_LEN(routes) };
	world.config.envoy_clusters = (struct config_texts){
		(const char **)clusters, ARRAY_LEN(clusters) };
	world_open(&world);
	world_put(&world, 1, "[" ROW("payments") "," ROW("cart") "]");
	for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
		struct told told = rows[i].told;
		const char *key = arena_printf(world.arena,
		    "eu/shop/circuit/%s", rows[i].name);

		told.code = 200;
		told.ended_ms = 5;
		assert_int_equal(count(&world, key, "requests", &told), 1);
	}
	assert_int_equal(count(&world, "eu/shop/circuit/payments", "requests",
	    &(struct told){ .cluster = "other", .code = 200 }), 0);
	assert_int_equal(count(&world, "eu/shop/circuit/payments", "rejected",
	    &(struct told){ .tag = "payments", .flag = OVERFLOWN }), 1);
	/* Who denied it has counted it. */
	assert_int_equal(count(&world, "eu/shop/circuit/payments", "rejected",
	    &(struct told){ .tag = "payments", .flag = DENIED }), 0);
	world_end(&world);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(only_the_services_own_failures_are_errors),
		cmocka_unit_test(the_service_is_timed_and_not_its_client),
		cmocka_unit_test(envoys_entries_are_read),
		cmocka_unit_test(
		    an_entry_counts_for_the_circuit_that_was_meant),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
