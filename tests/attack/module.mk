# tests/attack: denial-of-service attacks by network peers and compromised clients.
attack_tests = tests/attack/test_region_isolation.py \
	tests/attack/test_namespace_saturation.py \
	tests/attack/test_agent_saturation.py tests/attack/test_noninterference.py \
	tests/attack/test_controller_dos.py tests/attack/test_agent_dos.py \
	tests/attack/test_client_quotas.py tests/attack/test_agent_port.py \
	tests/attack/test_impersonation.py \
	tests/attack/test_oidc_tokens.py
TESTS += $(attack_tests)
EXTRA_DIST += $(attack_tests) tests/attack/conftest.py
