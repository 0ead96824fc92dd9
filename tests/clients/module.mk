# tests/clients: the conformance suite of the client libraries, their own unit tests,
# and the agent's side of their protocol.
clients_tests = \
	tests/clients/test_conformance.py \
	tests/clients/test_frameworks_go.py \
	tests/clients/test_frameworks_java.py \
	tests/clients/test_frameworks_node.py \
	tests/clients/test_frameworks_python.py \
	tests/clients/test_load.py \
	tests/clients/test_packages.py \
	tests/clients/test_protocol.py
TESTS += $(clients_tests)
EXTRA_DIST += $(clients_tests) tests/clients/conftest.py tests/clients/harness.py \
	tests/clients/drivers tests/clients/local_breaker.txt
# It takes an hour, so only contrib/check --long runs it.
EXTRA_DIST += tests/clients/test_soak.py

check_PROGRAMS += tests/clients/libregent_driver
tests_clients_libregent_driver_LDADD = $(CIRCUIT_LIBS)
