# tests/peers: Regent and the real programs of others that it talks to. peers.py says
# where they are; contrib/peers gets them.
peers_tests = \
	tests/peers/test_apiserver.py \
	tests/peers/test_clients.py \
	tests/peers/test_editor.py \
	tests/peers/test_envoy.py \
	tests/peers/test_envoy_runtime.py \
	tests/peers/test_go.py \
	tests/peers/test_hooks.py \
	tests/peers/test_hpa.py \
	tests/peers/test_java.py \
	tests/peers/test_javascript.py \
	tests/peers/test_keda.py \
	tests/peers/test_manifests.py \
	tests/peers/test_kubernetes.py \
	tests/peers/test_opa.py \
	tests/peers/test_opentelemetry.py \
	tests/peers/test_page.py \
	tests/peers/test_rego_cpp.py \
	tests/peers/test_story.py
TESTS += $(peers_tests)
EXTRA_DIST += $(peers_tests) tests/peers/conftest.py tests/peers/peers.py \
	tests/peers/apiserver.py \
	tests/peers/browser.py \
	tests/peers/Client.java \
	tests/peers/client.js \
	tests/peers/servers.py \
	tests/peers/standin.py \
	tests/peers/hpa_server.py \
	tests/peers/kubernetes.py \
	tests/peers/scalers.py \
	tests/peers/go/keda/go.mod tests/peers/go/keda/go.sum \
	tests/peers/go/keda/main.go tests/peers/go/kubernetes/go.mod \
	tests/peers/go/kubernetes/go.sum tests/peers/go/kubernetes/main.go \
	tests/peers/go/rest/go.mod tests/peers/go/rest/go.sum \
	tests/peers/go/rest/main.go
