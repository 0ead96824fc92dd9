grpc_tests = tests/unit/grpc/test_server tests/unit/grpc/test_session
check_PROGRAMS += $(grpc_tests) tests/fuzz/fuzz_grpc
TESTS += $(grpc_tests) tests/fuzz/fuzz_grpc
tests_unit_grpc_test_server_SOURCES = tests/unit/grpc/test_server.c \
	tests/unit/grpc/client.h tests/unit/pki/made.h
tests_unit_grpc_test_server_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS) $(NGHTTP2_CFLAGS)
tests_unit_grpc_test_server_LDADD = $(GRPC_LIBS) $(TLS_LIBS) $(CRYPTO_LIBS) $(TEST_LIBS)
tests_unit_grpc_test_session_SOURCES = tests/unit/grpc/test_session.c \
	tests/unit/grpc/client.h
tests_unit_grpc_test_session_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS) $(NGHTTP2_CFLAGS)
tests_unit_grpc_test_session_LDADD = $(GRPC_LIBS) $(TEST_LIBS)
tests_fuzz_fuzz_grpc_SOURCES = tests/fuzz/fuzz_grpc.c $(FUZZ_MAIN)
tests_fuzz_fuzz_grpc_LDFLAGS = $(AM_LDFLAGS) $(LIBFUZZER_FLAG)
tests_fuzz_fuzz_grpc_LDADD = $(GRPC_LIBS)
tests_unit_grpc_test_server_LDFLAGS = $(AM_LDFLAGS) -Wl,--wrap=send \
	-Wl,--wrap=clock_mono_ns,--wrap=pki_session_read
