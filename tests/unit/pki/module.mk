# tests/unit/pki: identities, folders, proofs and sessions, and the same
# credentials in nng's own TLS
check_PROGRAMS += tests/unit/pki/test_identity tests/unit/pki/test_pki \
	tests/unit/pki/test_enrol tests/unit/pki/test_nng \
	tests/unit/pki/test_proxy tests/fuzz/fuzz_pki
TESTS += tests/unit/pki/test_identity tests/unit/pki/test_pki \
	tests/unit/pki/test_enrol tests/unit/pki/test_nng \
	tests/unit/pki/test_proxy tests/fuzz/fuzz_pki

tests_unit_pki_test_enrol_SOURCES = tests/unit/pki/test_enrol.c \
	tests/unit/pki/made.h
tests_unit_pki_test_enrol_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_pki_test_enrol_LDADD = $(PKI_LIBS) $(CRYPTO_LIBS) $(TEST_LIBS)

tests_unit_pki_test_identity_SOURCES = tests/unit/pki/test_identity.c
tests_unit_pki_test_identity_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_pki_test_identity_LDADD = $(PKI_LIBS) $(TEST_LIBS)

tests_unit_pki_test_pki_SOURCES = tests/unit/pki/test_pki.c \
	tests/unit/pki/made.h
tests_unit_pki_test_pki_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_pki_test_pki_LDADD = $(PKI_LIBS) $(TEST_LIBS)

tests_unit_pki_test_nng_SOURCES = tests/unit/pki/test_nng.c \
	tests/unit/pki/made.h
tests_unit_pki_test_nng_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_pki_test_nng_LDADD = $(PKI_LIBS) $(NNG_LIBS) $(TEST_LIBS)

tests_unit_pki_test_proxy_SOURCES = tests/unit/pki/test_proxy.c \
	tests/unit/pki/made.h
tests_unit_pki_test_proxy_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_pki_test_proxy_LDADD = $(PKI_LIBS) $(TEST_LIBS)

tests_fuzz_fuzz_pki_SOURCES = tests/fuzz/fuzz_pki.c $(FUZZ_MAIN)
tests_fuzz_fuzz_pki_LDFLAGS = $(AM_LDFLAGS) $(LIBFUZZER_FLAG)
tests_fuzz_fuzz_pki_LDADD = $(PKI_LIBS)
