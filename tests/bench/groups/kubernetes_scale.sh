# kubernetes-scale: one agent with WORKLOADS Deployments (default: 2000).
#
# shellcheck shell=bash disable=SC2154 # contrib/bench sets the shared variables.

group_kubernetes_scale() {
	local name value count=${WORKLOADS:-2000}
	"$top/contrib/peers" kubernetes || fail "cannot install Kubernetes"
	prepare regent regentd regent-agent
	builddir=$build python3 "$top/tests/bench/integrations/kubernetes_scale.py" "$count" \
		>kubernetes-scale.out || fail "kubernetes_scale.py failed"
	while read -r name value; do
		case $name in
		scaled) set -- workloads '>=' "$count" ;;
		idle_requests) set -- /s '<=' 1 ;;
		agent_peak) set -- MiB '<=' $((count > 5000 ? count * 150 / 5000 : 150)) ;;
		*_peak) set -- MiB ;;
		*_requests) set -- /s ;;
		*_cpu) set -- cores ;;
		*) set -- s ;;
		esac
		row kubernetes-scale "$name" "$value" "$@"
	done <kubernetes-scale.out
}
