# Benchmark group `kubernetes`: reaction to load, beside the real HPA controller
# (tests/bench/integrations/bench_kubernetes.py). It takes eight minutes.
#
# shellcheck shell=bash disable=SC2154 # contrib/bench sets the shared variables.

group_kubernetes() {
	local name value floor
	"$top/contrib/peers" kubernetes || fail "cannot install Kubernetes"
	prepare regent regentd regent-agent
	builddir=$build python3 "$top/tests/bench/integrations/bench_kubernetes.py" \
		>kubernetes.out || fail "the comparison with the HPA failed"
	# shellcheck disable=SC2094 # The loop only reads the file.
	while read -r name value; do
		case $name in
		pending.*.f* | step.*.first*) continue ;;
		*.hpa.*) floor= ;;
		step.*.full) floor=$(median kubernetes.out step.hpa.full) ;;
		stalled_rollout.*.first)
			floor=$(median kubernetes.out stalled_rollout.hpa.first | awk '{ print $1 + 5 }') ;;
		pending.*.largest) floor=8 ;;
		*) floor= ;;
		esac
		row kubernetes "$name" "$value" "$([[ $name = *largest ]] && echo replicas || echo s)" \
			${floor:+'<=' "$floor"}
	done <kubernetes.out
}
