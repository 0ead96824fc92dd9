http_tests = \
	tests/unit/http/test_client \
	tests/unit/http/test_export \
	tests/unit/http/test_gzip \
	tests/unit/http/test_metric \
	tests/unit/http/test_promql \
	tests/unit/http/test_reach \
	tests/unit/http/test_seats \
	tests/unit/http/test_server \
	tests/unit/http/test_tokens
check_PROGRAMS += $(http_tests)
TESTS += $(http_tests)
http_test_libs = src/http/libhttp.la src/net/libnet.la $(UV_LIBS) \
	$(VALUE_LIBS) $(TEST_LIBS)
tests_unit_http_test_client_LDADD = $(http_test_libs)
tests_unit_http_test_export_LDADD = $(http_test_libs)
tests_unit_http_test_gzip_LDADD = $(http_test_libs)
tests_unit_http_test_metric_LDADD = $(http_test_libs)
tests_unit_http_test_promql_LDADD = $(http_test_libs)
tests_unit_http_test_reach_LDADD = $(http_test_libs)
tests_unit_http_test_seats_LDADD = $(http_test_libs)
tests_unit_http_test_server_LDADD = $(http_test_libs)
tests_unit_http_test_tokens_LDADD = $(http_test_libs)

check_PROGRAMS += tests/fuzz/fuzz_promql
TESTS += tests/fuzz/fuzz_promql
tests_fuzz_fuzz_promql_SOURCES = tests/fuzz/fuzz_promql.c $(FUZZ_MAIN)
tests_fuzz_fuzz_promql_LDFLAGS = $(AM_LDFLAGS) $(LIBFUZZER_FLAG)
tests_fuzz_fuzz_promql_LDADD = src/http/libhttp.la $(UV_LIBS) $(VALUE_LIBS)
