metrics_tests = \
	tests/unit/metrics/collect/test_cgroup \
	tests/unit/metrics/collect/test_exposition_parser \
	tests/unit/metrics/collect/test_mapping \
	tests/unit/metrics/collect/test_otlp \
	tests/unit/metrics/collect/test_remote_write \
	tests/unit/metrics/collect/test_scrape \
	tests/unit/metrics/collect/test_sources \
	tests/unit/metrics/collect/test_statsd \
	tests/unit/metrics/promql/test_promql \
	tests/unit/metrics/window/test_block \
	tests/unit/metrics/window/test_by_generation \
	tests/unit/metrics/window/test_gauge \
	tests/unit/metrics/window/test_hist \
	tests/unit/metrics/window/test_impute \
	tests/unit/metrics/window/test_prefix_sum \
	tests/unit/metrics/window/test_read \
	tests/unit/metrics/window/test_read_log \
	tests/unit/metrics/window/test_reporters \
	tests/unit/metrics/window/test_scrape_dedup \
	tests/unit/metrics/window/test_store
check_PROGRAMS += $(metrics_tests)
TESTS += $(metrics_tests)
EXTRA_DIST += \
	tests/unit/metrics/collect/gather.h \
	tests/unit/metrics/collect/message.h \
	tests/unit/metrics/window/fixture.h

tests_unit_metrics_collect_test_cgroup_SOURCES = tests/unit/metrics/collect/test_cgroup.c \
	tests/unit/metrics/collect/gather.c
tests_unit_metrics_collect_test_cgroup_LDADD = $(METRICS_LIBS) $(REGO_LIBS) $(TEST_LIBS)
tests_unit_metrics_collect_test_exposition_parser_SOURCES = \
	tests/unit/metrics/collect/test_exposition_parser.c \
	tests/unit/metrics/collect/gather.c
tests_unit_metrics_collect_test_exposition_parser_LDADD = $(METRICS_LIBS) $(REGO_LIBS) \
	$(TEST_LIBS)
tests_unit_metrics_collect_test_mapping_SOURCES = tests/unit/metrics/collect/test_mapping.c \
	tests/unit/metrics/collect/gather.c
tests_unit_metrics_collect_test_mapping_LDADD = $(METRICS_LIBS) $(REGO_LIBS) $(TEST_LIBS)
tests_unit_metrics_collect_test_otlp_SOURCES = tests/unit/metrics/collect/test_otlp.c \
	tests/unit/metrics/collect/gather.c
tests_unit_metrics_collect_test_otlp_LDADD = $(METRICS_LIBS) $(REGO_LIBS) $(TEST_LIBS)
tests_unit_metrics_collect_test_remote_write_SOURCES = \
	tests/unit/metrics/collect/test_remote_write.c tests/unit/metrics/collect/gather.c
tests_unit_metrics_collect_test_remote_write_LDADD = $(METRICS_LIBS) $(REGO_LIBS) \
	$(TEST_LIBS)
tests_unit_metrics_collect_test_scrape_SOURCES = tests/unit/metrics/collect/test_scrape.c \
	tests/unit/metrics/collect/gather.c
tests_unit_metrics_collect_test_scrape_LDADD = $(METRICS_LIBS) $(REGO_LIBS) $(TEST_LIBS)
tests_unit_metrics_collect_test_sources_SOURCES = tests/unit/metrics/collect/test_sources.c \
	tests/unit/metrics/collect/gather.c
tests_unit_metrics_collect_test_sources_LDADD = $(METRICS_LIBS) $(REGO_LIBS) $(TEST_LIBS)
tests_unit_metrics_collect_test_statsd_SOURCES = tests/unit/metrics/collect/test_statsd.c \
	tests/unit/metrics/collect/gather.c
tests_unit_metrics_collect_test_statsd_LDADD = $(METRICS_LIBS) $(REGO_LIBS) $(TEST_LIBS)
tests_unit_metrics_promql_test_promql_LDADD = $(METRICS_LIBS) $(REGO_LIBS) $(TEST_LIBS)
tests_unit_metrics_window_test_block_LDADD = $(METRICS_LIBS) $(REGO_LIBS) $(TEST_LIBS)
tests_unit_metrics_window_test_by_generation_LDADD = $(METRICS_LIBS) $(REGO_LIBS) \
	$(TEST_LIBS)
tests_unit_metrics_window_test_gauge_LDADD = $(METRICS_LIBS) $(REGO_LIBS) $(TEST_LIBS)
tests_unit_metrics_window_test_hist_LDADD = $(METRICS_LIBS) $(REGO_LIBS) $(TEST_LIBS)
tests_unit_metrics_window_test_impute_LDADD = $(METRICS_LIBS) $(REGO_LIBS) $(TEST_LIBS)
tests_unit_metrics_window_test_prefix_sum_LDADD = $(METRICS_LIBS) $(REGO_LIBS) $(TEST_LIBS)
tests_unit_metrics_window_test_read_LDADD = $(METRICS_LIBS) $(REGO_LIBS) $(TEST_LIBS)
tests_unit_metrics_window_test_read_log_LDADD = $(METRICS_LIBS) $(REGO_LIBS) $(TEST_LIBS)
tests_unit_metrics_window_test_reporters_LDADD = $(METRICS_LIBS) $(REGO_LIBS) $(TEST_LIBS)
tests_unit_metrics_window_test_scrape_dedup_LDADD = $(METRICS_LIBS) $(REGO_LIBS) $(TEST_LIBS)
tests_unit_metrics_window_test_store_LDADD = $(METRICS_LIBS) $(REGO_LIBS) $(TEST_LIBS)
