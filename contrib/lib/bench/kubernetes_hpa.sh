# Benchmark group `kubernetes`: reaction to load, beside the real HPA controller
# (tests/bench/integrations/bench_kubernetes.py). It takes eight minutes.

group_kubernetes() {
	local name value limit
	"$top/contrib/peers" kubernetes || fail "cannot install Kubernetes"
	prepare regent regentd regent-agent
	builddir=$build python3 "$top/tests/bench/integrations/bench_kubernetes.py" >kubernetes.out ||
		fail "the comparison with the HPA failed"
	while read -r name value; do
		case $name in
		pending.*.f* | step.*.first*) continue ;;
		*.hpa.*) limit= ;;
		step.*.full) limit=$(median kubernetes.out step.hpa.full) ;;
		stalled_rollout.*.first)
			limit=$(median kubernetes.out stalled_rollout.hpa.first | awk '{ print $1 + 5 }') ;;
		pending.*.largest) limit=8 ;;
		*) limit= ;;
		esac
		row kubernetes "$name" "$value" "$([[ $name = *largest ]] && echo replicas || echo s)" \
			${limit:+'<=' "$limit"}
	done <kubernetes.out
}
