/* Tests the OTLP encoding of metrics and the exporter's configuration checks. */
#include "base/protobuf.h"
#include "daemon/otlp_exporter.h"
#include "net/http/http.h"
#include "unit/harness.h"

static const struct otlp_resource resource = { "regentd", "c/1" };

/* Flattens a protobuf message into lines of the form "1.2.2.1=name": the path
 * of field numbers, and the value. */
static void
flatten(struct str message, const char *path, struct arena *arena, struct buf *out)
{
	struct proto in = proto_from(message);
	struct proto_field f;

	while (proto_next(&in, &f)) {
		const char *here = arena_printf(arena, "%s.%u", path, f.tag >> 3);

		if ((f.tag & 7) == PROTO_IS_BYTES) {
			/* Only its path distinguishes a string from a nested message. */
			static const char *const texts[] = { ".1.1.1.1", ".1.1.1.2.1", ".1.2.1.1",
				".1.2.1.2", ".1.2.2.1", ".1.2.2.2", ".1.2.2.5.1.7.1",
				".1.2.2.5.1.7.2.1", ".1.2.2.7.1.7.1", ".1.2.2.7.1.7.2.1" };
			bool is_text = false;

			for (size_t i = 0; i < ARRAY_LEN(texts); i++)
				is_text |= strcmp(here, texts[i]) == 0;
			if (is_text)
				buf_printf(out, "%s=" STR_FMT "\n", here, STR_ARG(f.bytes));
			else
				flatten(f.bytes, here, arena, out);
		} else if ((f.tag & 7) == PROTO_IS_64 && f.tag >> 3 == 4) {
			buf_printf(out, "%s=%g\n", here, proto_double(&f));
		} else {
			buf_printf(out, "%s=%llu\n", here, (unsigned long long)f.n);
		}
	}
	assert_false(in.malformed);
}

TEST(each_series_is_a_point)
{
	static const char expected[] = ".1.2.2.1=regent_start_time_seconds\n"
				       ".1.2.2.2=Start time of the process, in Unix seconds.\n"
				       ".1.2.2.5.1.3=77\n"
				       ".1.2.2.5.1.4=1.5\n"
				       ".1.2.2.1=regent_ticks\n"
				       ".1.2.2.2=Ticks evaluated.\n"
				       ".1.2.2.7.2=2\n"
				       ".1.2.2.7.3=1\n"
				       ".1.2.2.7.1.2=77\n" /* The start time is clamped to now. */
				       ".1.2.2.7.1.3=77\n"
				       ".1.2.2.7.1.4=3\n"
				       ".1.2.2.7.1.7.1=kind\n"
				       ".1.2.2.7.1.7.2.1=a\"\\\n,b\n"
				       ".1.2.2.7.1.2=77\n"
				       ".1.2.2.7.1.3=77\n"
				       ".1.2.2.7.1.4=1\n"
				       ".1.2.2.7.1.7.1=kind\n"
				       ".1.2.2.7.1.7.2.1=\n";
	struct metrics *metrics = metrics_new();
	struct arena *arena = arena_new();
	struct metric_iter at = { 0 };
	struct buf out = { 0 }, text = { 0 };
	const char *found;

	metric_add(metrics, METRIC_TICKS, "a\"\\\n,b", NULL, 3);
	metric_add(metrics, METRIC_TICKS, "", NULL, 1);
	metric_set(metrics, METRIC_START_TIME, NULL, NULL, 1.5);
	assert_int_equal(otlp_encode_metrics(metrics, &resource, 77, &at, &out), 3);
	flatten(buf_str(&out), "", arena, &text);
	found = strstr(buf_cstr(&text), ".1.2.2.1=");
	assert_non_null(found);
	assert_string_equal(found, expected);
	assert_non_null(strstr(text.data,
	    ".1.1.1.1=service.instance.id\n"
	    ".1.1.1.2.1=c/1\n"));
	assert_int_equal(otlp_encode_metrics(metrics, &resource, 77, &at, &out), 0);
	buf_fini(&out);
	buf_fini(&text);
	arena_free(arena);
	metrics_free(metrics);
}

TEST(series_beyond_the_limit_go_in_the_next_request)
{
	struct metrics *metrics = metrics_new();
	struct metric_iter at = { 0 };
	struct buf out = { 0 };
	char name[16];

	for (int i = 0; i <= OTLP_EXPORT_POINTS_MAX; i++) {
		(void)snprintf(name, sizeof(name), "%d", i);
		metric_add(metrics, METRIC_TICKS, name, NULL, 1);
	}
	assert_int_equal(otlp_encode_metrics(metrics, &resource, 1, &at, &out),
	    OTLP_EXPORT_POINTS_MAX);
	assert_int_equal(otlp_encode_metrics(metrics, &resource, 1, &at, &out), 1);
	assert_int_equal(otlp_encode_metrics(metrics, &resource, 1, &at, &out), 0);
	buf_fini(&out);
	metrics_free(metrics);
}

TEST(invalid_configuration_is_rejected)
{
	const struct otlp_exporter_config ftp = { .url = "ftp://x" },
					  nowhere = { .url = "http://x headers=/nowhere" },
					  none = { .url = "" };
	struct metrics *metrics = metrics_new();
	struct otlp_exporter *export;
	struct diag diag = { 0 };

	assert_int_equal(otlp_exporter_new(NULL, &ftp, &resource, metrics, &export, &diag),
	    ERR_INVAL);
	assert_int_not_equal(otlp_exporter_new(NULL, &nowhere, &resource, metrics, &export, &diag),
	    OK);
	assert_int_equal(otlp_exporter_new(NULL, &none, &resource, metrics, &export, &diag), OK);
	assert_null(export);
	metrics_free(metrics);
}
