# tests/kubernetes: tests against a real control plane (control_plane.py).
kubernetes_tests =
TESTS += $(kubernetes_tests)
EXTRA_DIST += $(kubernetes_tests) \
	tests/kubernetes/api_client.py \
	tests/kubernetes/conftest.py \
	tests/kubernetes/control_plane.py \
	tests/kubernetes/fake_node.py
