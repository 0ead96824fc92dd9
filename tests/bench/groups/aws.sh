# The group `aws`: the cost of observing 100 idle Auto Scaling groups, in an emulator.
#
# Run it after a change of the AWS plugin.
#
# shellcheck shell=bash disable=SC2154 # contrib/bench sets the shared variables.

group_aws() {
	prepare regent regentd regent-agent
	"$top/contrib/peers" aws || fail "cannot install moto"
	PYTHONPATH=$top/contrib/plugins python3 "$top/tests/bench/integrations/bench_aws.py" \
		--build "$build" >aws.out ||
		fail "bench_aws.py failed"
	row aws calls "$(median aws.out calls)" /min '<=' 12
	row aws cores "$(median aws.out cores)" cores '<=' 0.02
}
