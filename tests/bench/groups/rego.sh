# Benchmark group `rego`: conformance cases and differential tests against OPA.
#
# REGO_CASES, REGO_FORMAT and REGO_COMPILE locate OPA's cases (default: those
# that `contrib/peers opa_cases` installs), and REGO_CAPABILITIES its
# capabilities.json. REGO_EVALUATIONS (default: 100000) and REGO_BROKEN (20000) set
# the number of random evaluations and mutated modules, and REGO_SEED (1) seeds them.
#
# Run it after a change of the optimizer, the VM or partial evaluation.
#
# shellcheck shell=bash disable=SC2154 # contrib/bench sets the shared variables.
# shellcheck disable=SC2015 # `A && B || fail` is meant to fail if either command does.

rego_paths() {
	[ -n "${REGO_CASES:-}" ] || "$top/contrib/peers" opa_cases >&2 ||
		fail "cannot install OPA's cases"
	rego_cases=${REGO_CASES:-$(peer_path opa_cases)/cases}
	rego_format=${REGO_FORMAT:-$rego_cases/../format}
	rego_compile=${REGO_COMPILE:-$rego_cases/../compile}
	rego_capabilities=${REGO_CAPABILITIES:-$rego_cases/../capabilities.json}
	rego_seed=${REGO_SEED:-1}
}

# prepare_opa NAME: builds opa_NAME.go as $build/opa_NAME.
prepare_opa() {
	require go
	(cd "$top/tests/bench/go" && go build -mod=readonly \
		-o "$build/opa_$1" "$top/tests/bench/groups/opa_$1.go") >&2 ||
		fail "cannot build opa_$1"
}

# percent PART WHOLE
percent() { awk -v a="$1" -v b="$2" 'BEGIN { printf "%.2f", b ? 100 * a / b : 0 }'; }

# Runs OPA's cases. Each runner ends with the line `N passed, M failed, ...`.
rego_cases_rows() {
	local passed failed
	tests/conformance/rego/conformance "$rego_cases" >cases.log 2>&1
	passed=$(tail -n 1 cases.log | awk '{ print $1 }')
	row rego cases.passed "$passed" cases '>=' 4580
	tests/conformance/rego/conformance --ways "$rego_cases" >ways.log 2>&1
	failed=$(tail -n 1 ways.log | awk '{ print $1 }')
	row rego cases.three_ways_differ "$((passed - failed))" cases '<=' 0
	tests/conformance/rego/format_conformance "$rego_format" >format.log 2>&1
	read -r passed failed < <(tail -n 1 format.log |
		sed 's/.*: //' | awk '{ print $1, $3 }')
	row rego format "$(percent "$passed" $((passed + failed)))" % '>=' 100
	tests/conformance/rego/conformance "$rego_compile" >compile.log 2>&1
	read -r passed failed < <(tail -n 1 compile.log | awk '{ print $1, $3 }')
	row rego compile "$(percent "$passed" $((passed + failed)))" % '>=' 100
}

rego_differences() {
	local key value count=${REGO_EVALUATIONS:-100000}
	prepare_opa evaluate
	python3 "$top/tests/conformance/rego/differ.py" --rows --least 500 \
		--seed "$rego_seed" --count "$count" \
		--capabilities "$rego_capabilities" tests/conformance/rego/eval_driver \
		./opa_evaluate >differ.log
	while read -r key value; do
		case $key in
		evaluations) row rego differ.evaluations "$value" evaluations \
			'>=' "$count" ;;
		different) row rego differ.different "$value" evaluations '<=' 5 0 ;;
		defined) row rego differ.defined "$value" % '>=' 60 ;;
		least) row rego differ.least "$value" evaluations '>=' \
			"$((count / 400))" "$((count / 200))" ;;
		kept) row rego differ.kept "$value" evaluations ;;
		esac
	done < <(grep -E '^(evaluations|different|kept|defined|least) ' differ.log)
	python3 "$top/tests/conformance/rego/differ.py" --rows --family comparisons --seed "$rego_seed" \
		--count "$count" --capabilities "$rego_capabilities" \
		tests/conformance/rego/eval_driver ./opa_evaluate >differ.log
	row rego differ.comparisons "$(median differ.log different)" evaluations '<=' 0
}

rego_mutated_modules() {
	local codes key
	prepare_opa errors
	python3 "$top/tests/conformance/rego/differ_compile_errors.py" make "$rego_cases" \
		"$rego_seed" \
		"${REGO_BROKEN:-20000}" >broken.requests || fail "cannot generate mutated modules"
	tests/conformance/rego/compile_driver <broken.requests >broken.regent &&
		./opa_errors <broken.requests >broken.opa ||
		fail "a compiler crashed on a mutated module"
	python3 "$top/tests/conformance/rego/differ_compile_errors.py" compare broken.requests \
		broken.regent broken.opa >broken.log
	codes=$(awk '/^codes differ/ { print $4 }' broken.log)
	row rego broken.codes_differ "$codes" modules '<=' 10 0
	for key in place text; do
		row rego broken.$key "$(awk -v k=$key '$1 == k {
			printf "%.2f", 100 - 100 * $4 / $6 }' broken.log)" % '>=' 99.5
	done
}

# Counts the recorded command lines whose output differs from opa's. The case tables
# list the intended differences.
rego_command_lines() {
	local passed failed
	builddir=$build "$top/tests/lib/py" "$top/tests/conformance/cli/test_golden.py" \
		-k output_matches_opa >lines.log 2>&1
	passed=$(grep -oE '[0-9]+ passed' lines.log | tail -n 1 | awk '{ print $1 }')
	failed=$(grep -oE '[0-9]+ failed' lines.log | tail -n 1 | awk '{ print $1 }')
	row rego lines.compared "$((${passed:-0} + ${failed:-0}))" lines '>=' 900
	row rego lines.different "${failed:-0}" lines '<=' 0
}

rego_size() {
	local n
	: >rules.1000
	: >rules.10000
	for _ in $(seq $((5 * rounds))); do # The runs are short, so there are more.
		for n in 1000 10000; do
			tests/bench/engine/bench_rego_compile $n >>rules.$n ||
				fail "bench_rego_compile failed"
		done
	done
	for n in 1000 10000; do
		row rego rules.$n.time "$(median rules.$n ms)" ms
		row rego rules.$n.memory "$(median rules.$n kb)" KB
	done
	row rego rules.time "$(ratio "$(median rules.10000 ms)" \
		"$(median rules.1000 ms)")" x '<=' 15 12
	row rego rules.memory "$(ratio "$(median rules.10000 kb)" \
		"$(median rules.1000 kb)")" x '<=' 8
}

rego_hostile() {
	local name verdict got
	tests/conformance/rego/resource_limits >hostile.log 2>&1 # The log has a verdict per case.
	while read -r name verdict got; do
		[[ $verdict == ok || $verdict == wrong ]] || continue
		[ "$verdict" = ok ] || log "$name: $got"
		row rego "hostile.$name" "$([ "$verdict" = ok ] && echo 0 || echo 1)" \
			wrong '<=' 0
	done <hostile.log
}

group_rego() {
	rego_paths
	[ -d "$rego_cases" ] || fail "REGO_CASES is not a folder: $rego_cases"
	prepare regent tests/conformance/rego/conformance \
		tests/conformance/rego/format_conformance tests/conformance/rego/eval_driver \
		tests/conformance/rego/compile_driver tests/conformance/rego/resource_limits \
		tests/bench/engine/bench_rego_compile
	rego_cases_rows
	rego_command_lines
	rego_size
	rego_hostile
	rego_mutated_modules
	rego_differences
}
