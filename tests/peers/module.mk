# tests/peers: interoperability tests with real third-party programs. contrib/peers
# installs the programs, and peers.py locates them.
peers_tests = \
	tests/peers/test_opa_python_client.py \
	tests/peers/test_lsp_client.py \
	tests/peers/test_envoy.py \
	tests/peers/test_envoy_runtime.py \
	tests/peers/test_opa_go_client.py \
	tests/peers/test_pools.py \
	tests/peers/test_workers.py \
	tests/peers/test_proxies.py \
	tests/peers/test_readme_haproxy.py \
	tests/peers/test_hooks.py \
	tests/peers/test_plugin_conformance.py \
	tests/peers/test_aws.py \
	tests/peers/test_nomad.py \
	tests/peers/test_docker.py \
	tests/peers/test_hpa.py \
	tests/peers/test_opa_java_client.py \
	tests/peers/test_opa_javascript_sdk.py \
	tests/peers/test_keda.py \
	tests/peers/test_oidc.py \
	tests/peers/test_opa_bundle_download.py \
	tests/peers/test_opa_sidecar.py \
	tests/peers/test_opentelemetry.py \
	tests/peers/test_dashboard.py \
	tests/peers/test_hpa_trajectories.py
TESTS += $(peers_tests)
EXTRA_DIST += $(peers_tests) tests/peers/conftest.py tests/peers/peers.py \
	tests/peers/aws_emulator.py \
	tests/peers/browser.py \
	tests/peers/plugin_helpers.py \
	tests/peers/pool_helpers.py \
	tests/peers/pool_replica.py \
	tests/peers/pool_worker.py \
	tests/peers/queue_helpers.py \
	tests/peers/queue_jobs.py \
	tests/peers/proxy_helpers.py \
	tests/peers/Client.java \
	tests/peers/client.js \
	tests/peers/oidc_provider.mjs \
	tests/peers/opa_servers.py \
	tests/peers/fake_dashboard_api.py \
	tests/peers/autoscaler_helpers.py \
	tests/peers/hpa_trajectories.txt \
	tests/peers/hpa_workloads.py \
	tests/peers/trim-keda \
	tests/peers/fake_docker.py \
	tests/peers/plugin_process.py \
	tests/peers/go/hpa/go.mod tests/peers/go/hpa/go.sum \
	tests/peers/go/hpa/main.go \
	tests/peers/go/keda/go.mod tests/peers/go/keda/go.sum \
	tests/peers/go/keda/main.go \
	tests/peers/go/rest/go.mod tests/peers/go/rest/go.sum \
	tests/peers/go/rest/main.go

check_PROGRAMS += tests/peers/target_driver
tests_peers_target_driver_LDADD = $(DECISION_LIBS) $(TEST_LIBS)
