# Benchmark group `engine`: the Rego engine against OPA and regorus, on a dozen
# policies, joins, rule indexing, threads, compilation and the test suites of public
# policy libraries. It measures CPU time, after checking that the results agree.
#
# shellcheck shell=bash disable=SC2154 # contrib/bench sets the shared variables.
# shellcheck disable=SC2015 # `A && B || fail` is meant to fail if either command does.

ENGINE_POLICIES=(scaling api_access secret_access firewall storage_config vm_config
	record_access resource_sharing role_check deploy_hours image_layers)

prepare_rust() {
	require rust
	log "building peer regorus"
	CARGO_TARGET_DIR=$PEERS/rust cargo build -q --release --locked --manifest-path \
		"$top/tests/bench/engine/rust/Cargo.toml" >&2 || fail "cannot build peer regorus"
	cp "$PEERS/rust/release/regent-bench" "$build/peer_regorus"
}

# record_usage NAME COMMAND...: appends the command's CPU time (NAME.ms) and peak
# memory (NAME.kb) to engine.out. Writes its output to NAME.log and returns its
# status.
record_usage() {
	python3 - "$@" <<-'END' >>engine.out
		import os, sys
		name, *command = sys.argv[1:]
		log = [(os.POSIX_SPAWN_OPEN, fd, name + ".log", os.O_CREAT | os.O_WRONLY |
		        os.O_APPEND, 0o644) for fd in (1, 2)]
		open(name + ".log", "w").close()
		pid = os.posix_spawnp(command[0], command, os.environ, file_actions=log)
		_, status, used = os.wait4(pid, 0)
		print(f"{name}.ms {1000 * (used.ru_utime + used.ru_stime):.1f}")
		print(f"{name}.kb {used.ru_maxrss}")
		sys.exit(os.waitstatus_to_exitcode(status))
	END
}

# assert_matches_opa POLICY QUERY INPUTS [DATA]: fails unless the results equal
# OPA's.
assert_matches_opa() {
	tests/bench/engine/bench_eval --results "$@" >results.regent &&
		./peer_opa --results "$@" >results.opa || fail "$1: an evaluation failed"
	cmp results.regent results.opa >&2 || fail "$1: the results differ"
}

# assert_engines_agree POLICY QUERY INPUTS [DATA]: also compares with regorus. It
# computes with doubles, so 1% of its results may differ.
assert_engines_agree() {
	assert_matches_opa "$@"
	./peer_regorus --results "$@" >results.regorus || fail "$1: an evaluation failed"
	[ "$(diff results.opa results.regorus | grep -c '^<')" -le \
		$(($(wc -l <results.opa) / 100)) ] || fail "$1: the results differ"
}

# record_times NAME PROGRAM ARGUMENT...: appends NAME.decoded and NAME.json to
# engine.out.
record_times() {
	"${@:2}" >times.out || fail "$1: an evaluation failed"
	awk -v name="$1" '{ print name "." $1, $2 }' times.out >>engine.out
}

# engine_policy NAME FILE QUERY INPUTS [DATA]: times one policy in all three engines.
engine_policy() {
	local name=$1
	shift
	assert_engines_agree "$@"
	for _ in $(seq "$rounds"); do
		record_times "$name.regent" tests/bench/engine/bench_eval "$@"
		record_times "$name.opa" ./peer_opa "$@"
		record_times "$name.regorus" ./peer_regorus "$@"
	done
}

# times_faster NAME KIND PEER: prints Regent's speedup over the peer. KIND is `json` for
# inputs and results as text, or `decoded` for values, as in the daemons.
times_faster() {
	ratio "$(median engine.out "$1.$3.$2")" "$(median engine.out "$1.regent.$2")"
}

engine_decisions() {
	local name kind peer proto_floor mean_floor ratio data
	tests/bench/engine/bench_eval --inputs >proto.ndjson || fail "cannot generate the inputs"
	rounds=$((STEADY_ROUNDS * rounds)) engine_policy proto \
		"$top/tests/bench/engine/reference_policy.rego" data.proto.out proto.ndjson
	for name in "${ENGINE_POLICIES[@]}"; do
		data=()
		[ ! -e "engine/$name.json" ] || data=("engine/$name.json")
		engine_policy "$name" "$top/tests/bench/engine/$name.rego" \
			"data.$name.decision" "engine/$name.ndjson" "${data[@]}"
	done
	while read -r kind peer mean_floor proto_floor; do
		row engine "proto.$kind.$peer" "$(times_faster proto "$kind" "$peer")" \
			x ${proto_floor:+'>=' "$proto_floor"}
		for name in "${ENGINE_POLICIES[@]}"; do
			times_faster "$name" "$kind" "$peer"
			echo
		done >ratios.out
		paste -d ' ' <(printf '%s\n' "${ENGINE_POLICIES[@]}") ratios.out |
			while read -r name ratio; do
				row engine "$name.$kind.$peer" "$ratio" x
			done
		row engine "mean.$kind.$peer" "$(awk '{ n += log($1) }
			END { printf "%.2f", exp(n / NR) }' ratios.out)" \
			x ${mean_floor:+'>=' "$mean_floor"}
	done <<-END
		json opa 80 130
		json regorus 13 16
		decoded opa 95 280
		decoded regorus 14 27
	END
}

# instructions POLICY QUERY INPUTS: prints the instructions of the evaluations.
instructions() {
	valgrind -q --tool=callgrind --toggle-collect=rego_eval_value \
		--callgrind-out-file=callgrind.out tests/bench/engine/bench_eval --results "$@" \
		>/dev/null && sed -n 's/^summary: //p' callgrind.out | grep '^[1-9]' ||
		fail "$2: cannot count the instructions"
}

# Measures joins and grouping. OPA joins with nested loops, so it gets only 1,000
# rows. Growth is judged in instructions: 1,000 rows fit into an L2 cache and 10,000 do
# not, so the growth of the time depends on the machine's memory.
engine_rows() {
	local policy=$top/tests/bench/engine/joins.rego query n opa_rows floor goal small large
	command -v valgrind >/dev/null || install valgrind
	for query in joined grouped; do
		case $query in
		joined) opa_rows=1000 floor=1100 goal= ;;
		grouped) opa_rows=10000 floor=6 goal=10 ;;
		esac
		assert_matches_opa "$policy" "data.rows.$query" "engine/rows-$opa_rows.ndjson"
		for _ in $(seq "$rounds"); do
			for n in 1000 10000; do
				record_times "$query.$n" tests/bench/engine/bench_eval "$policy" \
					"data.rows.$query" "engine/rows-$n.ndjson"
			done
			record_times "$query.opa" ./peer_opa "$policy" "data.rows.$query" \
				"engine/rows-$opa_rows.ndjson"
		done
		row engine "$query.opa" "$(ratio "$(median engine.out "$query.opa.decoded")" \
			"$(median engine.out "$query.$opa_rows.decoded")")" x '>=' "$floor" "$goal"
		row engine "$query.growth.time" "$(ratio \
			"$(median engine.out "$query.10000.decoded")" \
			"$(median engine.out "$query.1000.decoded")")" x
		small=$(instructions "$policy" "data.rows.$query" engine/rows-1000.ndjson) || exit 2
		large=$(instructions "$policy" "data.rows.$query" engine/rows-10000.ndjson) ||
			exit 2
		row engine "$query.growth" "$(ratio "$large" "$small")" x '<=' 15
	done
}

# Checks that evaluation time does not grow with the number of indexed rules.
engine_index() {
	local kind n times sizes=(10 100 1000 10000)
	local multi_key=(engine/multi_key.rego data.rules.decision engine/multi_key.ndjson)
	for kind in equality prefix glob range; do
		times=()
		assert_matches_opa "engine/$kind-100.rego" data.rules.decision "engine/$kind-100.ndjson"
		for _ in $(seq $((STEADY_ROUNDS * rounds))); do
			for n in "${sizes[@]}"; do
				record_times "$kind.$n" tests/bench/engine/bench_eval \
					"engine/$kind-$n.rego" data.rules.decision \
					"engine/$kind-$n.ndjson"
			done
		done
		for n in "${sizes[@]}"; do
			times+=("$(minimum engine.out "$kind.$n.decoded")")
		done
		row engine "index.$kind" "$(printf '%s\n' "${times[@]}" | sort -g |
			awk 'NR == 1 { first = $1 } END { printf "%.2f", $1 / first }')" \
			x '<=' 2.2 1.5
	done
	assert_matches_opa "${multi_key[@]}"
	record_times multi_key.regent tests/bench/engine/bench_eval "${multi_key[@]}"
	record_times multi_key.opa ./peer_opa "${multi_key[@]}"
	row engine index.multi_key.opa "$(times_faster multi_key decoded opa)" x
}

engine_threads() {
	for _ in $(seq "$rounds"); do
		record_times threads tests/bench/engine/bench_eval --threads \
			"$top/tests/bench/engine/reference_policy.rego" data.proto.out proto.ndjson
	done
	row engine threads "$(median engine.out threads.times)" x '>=' 1.4 1.9
}

engine_compile() {
	local unit floor goal
	for _ in $(seq "$rounds"); do
		record_usage compile.regent ./regent check engine/modules &&
			record_usage compile.opa "$opa" check engine/modules ||
			fail "modules do not compile"
	done
	while read -r unit floor goal; do
		row engine "compile.$unit" "$(ratio \
			"$(median engine.out "compile.regent.$unit")" \
			"$(median engine.out "compile.opa.$unit")")" x '<=' "$floor" ${goal:+"$goal"}
	done <<-END
		ms 0.13
		kb 0.29 0.25
	END
}

# library NAME MODULE@VERSION PATH...: copies paths of a Go module to libraries/NAME.
# Calls to the library's custom built-in functions are redirected to the stubs in
# builtin_stubs.rego.
library() {
	local folder=libraries/$1 from
	from=$(go mod download -json "$2" | sed -n 's/^\t"Dir": "\(.*\)",\?$/\1/p')
	[ -n "$from" ] || fail "cannot fetch $2"
	rm -rf "$folder" && mkdir -p "$folder" &&
		(cd "$from" && tar c "${@:3}") | tar x -C "$folder" &&
		chmod -R u+w "$folder" || fail "cannot copy $2"
	cp "$top/tests/bench/engine/builtin_stubs.rego" "$folder/"
	find "$folder" -name '*.rego' ! -name builtin_stubs.rego -exec sed -i -E \
		-e 's/\b(regal|result)\.(last|parse_module|is_formatted|new)\(/data.stubs.\2(/g' \
		-e 's/\bcidr\.(is_public|count_addresses)\(/data.stubs.\1(/g' \
		-e 's/\bisManaged\(/data.stubs.is_managed(/g' {} +
}

engine_tests() {
	local checks=github.com/aquasecurity/trivy-checks@v1.12.2-0.20251219190323-79d27547baf5
	local name peer sums
	library regal github.com/open-policy-agent/regal@v0.42.0 bundle/regal
	library kubernetes $checks lib/kubernetes lib/test lib/cloud/metadata.rego \
		checks/kubernetes
	library google $checks lib/cloud lib/test checks/cloud/google
	library opa github.com/open-policy-agent/opa@v1.23.3 build/policy
	library conftest github.com/open-policy-agent/conftest@v0.71.1 \
		examples/kubernetes/policy
	rm -rf libraries/policies && cp -r "$top/policies" libraries/policies &&
		find libraries/policies -name '*_pipeline_test.rego' -delete
	for _ in $(seq $((STEADY_ROUNDS * rounds))); do
		record_usage start.regent ./regent version &&
			record_usage start.opa "$opa" version || fail "cannot print the versions"
	done
	row engine tests.start "$(median engine.out start.regent.ms)" ms
	for name in policies regal kubernetes google opa conftest; do
		# The runs are short, so there are more of them. Some tests fail in
		# both engines.
		for _ in $(seq $((STEADY_ROUNDS * rounds))); do
			record_usage "$name.regent" ./regent test --ignore '*.yaml' --ignore '*.json' \
				"libraries/$name"
			record_usage "$name.opa" "$opa" test --ignore '*.yaml' --ignore '*.json' \
				"libraries/$name"
		done
		cmp <(tail -n 1 "$name.regent.log") <(tail -n 1 "$name.opa.log") >&2 &&
			grep -q '^PASS: ' "$name.regent.log" || fail "$name: the results differ"
		row engine "tests.$name" "$(times_faster "$name" ms opa)" x
	done
	# The total leaves out the start of both programs. Loading the shared libraries of its
	# other commands takes `regent` a quarter of these runs, and is not the engine's work.
	for peer in regent opa; do
		sums+=" $(for name in policies regal kubernetes google opa conftest; do
			median engine.out "$name.$peer.ms"
		done | awk -v start="$(median engine.out "start.$peer.ms")" \
			'{ n += $1 - start } END { print n }')"
	done
	row engine tests "$(awk '{ printf "%.2f", $2 / $1 }' <<<"$sums")" x '>=' 13 20
}

# Measures the default policy's share of a target's tick: the time beyond that of a
# constant policy. The budget is 1% of a core for 10,000 targets at the default interval
# of 10 s. That is 10 us for each, or two calibration loops on the reference processor.
# `make bench-smoke` tells a slower engine from a larger policy.
engine_tick() {
	local all rest
	measure_ticks
	all=$(median pipeline.regent target_tick) && rest=$(median pipeline.regent target_guards) ||
		exit 2
	row engine tick.10000 "$(awk "BEGIN { print 10 * ($all - $rest) }")" ms
	all=$(median pipeline.regent target_tick.loops) &&
		rest=$(median pipeline.regent target_guards.loops) || exit 2
	row engine tick.policy "$(awk "BEGIN { print $all - $rest }")" loops '<=' 1.5
}

# Measures JSON decoding like the evaluations: distinct inputs, and the least CPU time.
engine_json() {
	prepare tests/bench/engine/bench_value_codecs
	for _ in $(seq "$rounds"); do
		tests/bench/engine/bench_value_codecs --texts proto.ndjson ||
			fail "bench_value_codecs failed"
	done >value.regent
	row engine json_in "$(median value.regent in)" MB/s '>=' 380 1000
}

group_policies() {
	prepare regent tests/bench/engine/bench_eval
	prepare_go opa
	prepare_rust
	mkdir -p engine && : >engine.out &&
		python3 "$top/tests/bench/engine/generate_inputs.py" engine &&
		python3 "$top/tests/bench/engine/generate_rules.py" engine ||
		fail "cannot generate the inputs"
	engine_decisions
}

group_engine() {
	local opa
	"$top/contrib/peers" opa >&2 || fail "cannot install opa"
	opa=$(peer_path opa)
	group_policies
	engine_rows
	engine_index
	engine_threads
	engine_compile
	engine_tests
	engine_tick
	engine_json
}
