/* Tests the Envoy runtime layer, as written to envoy-runtime-file. */
#include "agent/envoy/internal.h"
#include "unit/agent/fixture.h"

#define ROW(name, fields) \
	"{\"kind\":\"circuit\",\"key\":\"eu/" name "\",\"value\":{" \
	"\"mode\":\"auto\",\"generation\":3," fields "}}"
#define OPEN "\"state\":\"open\""
#define HALF "\"state\":\"half_open\",\"permits\":"

static const char *const clusters[] = { "out|80||pay=shop/circuit/payments", "out|80||pay=cart",
	"gone=gone" };

static void
begin(struct fixture *fixture)
{
	fixture_start(fixture, 0);
	fixture->config.envoy_clusters = (struct config_list){ (const char **)clusters,
		ARRAY_LEN(clusters) };
	fixture->config.envoy_runtime_file = arena_printf(fixture->arena, "%s/runtime",
	    fixture_directory(fixture));
	fixture_open(fixture);
}

static bool
is_written(struct fixture *fixture)
{
	return !file_writer_is_pending(fixture->envoy->file_writer,
	    fixture->config.envoy_runtime_file);
}

static void
expect(struct fixture *fixture, const char *layer)
{
	struct buf text = { 0 };
	char wanted[512];

	if (fixture->envoy != NULL)
		fixture_run_until(fixture, is_written);
	assert_int_equal(file_read(fixture->config.envoy_runtime_file, 1 << 20, &text, NULL), OK);
	snprintf(wanted, sizeof(wanted), "\"name\":\"regent\",\"layer\":{%s}}]}\n", layer);
	if (strstr(buf_cstr(&text), wanted) == NULL)
		fail_msg("%s has no %s", buf_cstr(&text), wanted);
	buf_fini(&text);
}

TEST(layer_lists_only_limited_clusters)
{
	static const struct {
		const char *row, *layer;
	} rows[] = {
		{ ROW("shop/circuit/a", "\"state\":\"closed\""), "" },
		{ ROW("shop/circuit/a", OPEN), "\"upstream.maintenance_mode.a\":100" },
		{ ROW("shop/circuit/a", HALF "{\"share\":25}"),
		    "\"upstream.maintenance_mode.a\":75" },
		{ ROW("shop/circuit/a", HALF "{\"share\":0.5}"),
		    "\"upstream.maintenance_mode.a\":99" },
		{ ROW("shop/circuit/a", HALF "{\"agents\":{\"a1\":2}}"),
		    "\"upstream.maintenance_mode.a\":90" },
		{ ROW("shop/circuit/a", HALF "{\"agents\":{\"other\":2}}"),
		    "\"upstream.maintenance_mode.a\":100" },
		{ ROW("shop/circuit/a", "\"state\":\"closed\",\"settings\":{\"retries\":0}"),
		    "\"circuit_breakers.a.default.max_retries\":0" },
	};
	struct fixture fixture;

	begin(&fixture);
	expect(&fixture, "");
	for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
		fixture_set_state(&fixture, i + 1,
		    arena_printf(fixture.arena, "[%s]", rows[i].row));
		envoy_refresh(fixture.envoy);
		expect(&fixture, rows[i].layer);
	}
	/* Closing the agent empties the layer. */
	fixture_close(&fixture);
	expect(&fixture, "");
	fixture_stop(&fixture);
}

TEST(cluster_maps_by_config_or_unique_name)
{
	struct fixture fixture;

	begin(&fixture);
	fixture_set_state(&fixture, 1,
	    "[" ROW("shop/circuit/payments", OPEN) "," ROW("bank/circuit/payments",
		OPEN) "," ROW("shop/circuit/cart", "\"state\":\"closed\"") "]");
	envoy_refresh(fixture.envoy);
	expect(&fixture, "\"upstream.maintenance_mode.out|80||pay\":100");
	fixture_stop(&fixture);
}
