/* What Envoy's runtime is told of circuits, as it stands in the file. */
#include "agent/envoy/rtds.h"
#include "unit/agent/fixture.h"

#define ROW(name, fields) \
	"{\"kind\":\"circuit\",\"key\":\"eu/" name "\",\"value\":{" \
	"\"mode\":\"auto\",\"generation\":3," fields "}}"
#define OPEN "\"state\":\"open\""
#define HALF "\"state\":\"half_open\",\"permits\":"

static const char *const clusters[] = { "out|80||pay=shop/circuit/payments",
	"out|80||pay=cart", "gone=gone" };

static void
begin(struct world *world)
{
	world_start(world, 0);
	world->config.envoy_clusters = (struct config_texts){
		(const char **)clusters, ARRAY_LEN(clusters) };
	world->config.envoy_runtime_file = arena_printf(world->arena,
	    "%s/runtime", world_directory(world));
	world_open(world);
}

static void
expect(const struct world *world, const char *layer)
{
	struct buf text = { 0 };
	char wanted[512];

	assert_int_equal(file_read(world->config.envoy_runtime_file, 1 << 20,
	    &text, NULL), OK);
	snprintf(wanted, sizeof(wanted), "\"name\":\"regent\",\"layer\":{%s}}]}\n",
	    layer);
	if (strstr(buf_cstr(&text), wanted) == NULL)
		fail_msg("%s has no %s", buf_cstr(&text), wanted);
	buf_fini(&text);
}

static void
only_what_is_turned_away_is_told(void **state)
{
	static const struct {
		const char *row, *layer;
	} rows[] = {
		{ ROW("shop/circuit/a", "\"state\":\"closed\""), "" },
		{ ROW("shop/circuit/a", OPEN),
		    "\"upstream.maintenance_mode.a\":100" },
		{ ROW("shop/circuit/a", HALF "{\"share\":25}"),
		    "\"upstream.maintenance_mode.a\":75" },
		{ ROW("shop/circuit/a", HALF "{\"share\":0.5}"),
		    "\"upstream.maintenance_mode.a\":99" },
		{ ROW("shop/circuit/a", HALF "{\"agents\":{\"a1\":2}}"),
		    "\"upstream.maintenance_mode.a\":90" },
		{ ROW("shop/circuit/a", HALF "{\"agents\":{\"other\":2}}"),
		    "\"upstream.maintenance_mode.a\":100" },
		{ ROW("shop/circuit/a",
		    "\"state\":\"closed\",\"settings\":{\"retries\":0}"),
		    "\"circuit_breakers.a.default.max_retries\":0" },
	};
	struct world world;

	UNUSED(state);
	begin(&world);
	expect(&world, "");
	for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
		world_put(&world, i + 1, arena_printf(world.arena, "[%s]",
		    rows[i].row));
		envoy_refresh(world.envoy);
		expect(&world, rows[i].layer);
	}
	/* Nobody else takes it back. */
	world_close(&world);
	expect(&world, "");
	world_end(&world);
}

static void
a_cluster_has_its_circuits_name_or_is_named(void **state)
{
	struct world world;

	UNUSED(state);
	begin(&world);
	world_put(&world, 1, "[" ROW("shop/circuit/payments", OPEN) ","
	    ROW("bank/circuit/payments", OPEN) "," ROW("shop/circuit/cart",
	    "\"state\":\"closed\"") "]");
	envoy_refresh(world.envoy);
	expect(&world, "\"upstream.maintenance_mode.out|80||pay\":100");
	world_end(&world);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(only_what_is_turned_away_is_told),
		cmocka_unit_test(a_cluster_has_its_circuits_name_or_is_named),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
