# tests/kubernetes: tests against a real control plane (control_plane.py).
kubernetes_tests = \
	tests/kubernetes/test_end_to_end.py \
	tests/kubernetes/test_workloads.py \
	tests/kubernetes/test_chart.py
kubernetes_tests += tests/kubernetes/test_import.py
kubernetes_tests += tests/kubernetes/test_custom_resources.py
kubernetes_tests += tests/kubernetes/test_client.py
kubernetes_tests += tests/kubernetes/test_service_accounts.py
kubernetes_tests += tests/kubernetes/test_report.py
kubernetes_tests += tests/kubernetes/test_metrics.py
kubernetes_tests += tests/kubernetes/test_keda_operator.py
TESTS += $(kubernetes_tests)
EXTRA_DIST += $(kubernetes_tests) \
	tests/kubernetes/api_client.py \
	tests/kubernetes/chart_values.yaml \
	tests/kubernetes/conftest.py \
	tests/kubernetes/control_plane.py \
	tests/kubernetes/fake_node.py \
	tests/kubernetes/hpa_states.py \
	tests/kubernetes/kubelet_api.py \
	tests/kubernetes/linux_namespace.py \
	tests/kubernetes/pod_runner.py
