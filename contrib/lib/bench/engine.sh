# The engine beside OPA's and regorus', in all that it does: decisions of a dozen
# policies, joins, many rules, threads, compiling, and tests of public libraries. Group
# `engine`. Times are the processor's; results are the same before anything is timed.
ENGINE_POLICIES=(scaling api keys firewall storage machine records sharing roles hours layers)

prepare_rust() {
	command -v cargo >/dev/null || install cargo
	say "building peer regorus"
	CARGO_TARGET_DIR=$build/rust cargo build -q --release --locked --manifest-path \
		"$top/tests/bench/rust/Cargo.toml" >&2 || fail "cannot build peer regorus"
	cp "$build/rust/release/regent-bench" "$build/peer_regorus"
}

# spent NAME COMMAND...: adds `NAME.ms` and `NAME.kb` to engine.out, what it took of the
# processor and at most of memory; its output is in NAME.log. Its status is left.
spent() {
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

# as_opa POLICY QUERY INPUTS [DATA]: both say the same.
as_opa() {
	tests/bench/bench_eval --results "$@" >results.regent &&
		./peer_opa --results "$@" >results.opa || fail "$1: an evaluation failed"
	cmp results.regent results.opa >&2 || fail "$1: the results differ"
}

# alike POLICY QUERY INPUTS [DATA]: all engines say the same. Regorus counts with doubles,
# so that one result in a hundred may be another number.
alike() {
	as_opa "$@"
	./peer_regorus --results "$@" >results.regorus || fail "$1: an evaluation failed"
	[ "$(diff results.opa results.regorus | grep -c '^<')" -le \
		$(($(wc -l <results.opa) / 100)) ] || fail "$1: the results differ"
}

# figure NAME PROGRAM WORDS...: adds `NAME.decoded` and `NAME.json` to engine.out.
figure() {
	"${@:2}" >figure.out || fail "$1: an evaluation failed"
	awk -v name="$1" '{ print name "." $1, $2 }' figure.out >>engine.out
}

# engine_policy NAME FILE INPUTS [DATA]: into engine.out.
engine_policy() {
	local name=$1
	shift
	alike "$@"
	for _ in $(seq "$rounds"); do
		figure "$name.regent" tests/bench/bench_eval "$@"
		figure "$name.opa" ./peer_opa "$@"
		figure "$name.regorus" ./peer_regorus "$@"
	done
}

# times_faster NAME KIND PEER
times_faster() {
	ratio "$(median engine.out "$1.$3.$2")" "$(median engine.out "$1.regent.$2")"
}

engine_decisions() {
	local name kind peer bar all ratio data
	tests/bench/bench_eval --inputs >proto.ndjson || fail "no inputs"
	engine_policy proto "$top/tests/bench/proto.rego" data.proto.out proto.ndjson
	for name in "${ENGINE_POLICIES[@]}"; do
		data=()
		[ ! -e "engine/$name.json" ] || data=("engine/$name.json")
		engine_policy "$name" "$top/tests/bench/engine/$name.rego" \
			"data.$name.decision" "engine/$name.ndjson" "${data[@]}"
	done
	while read -r kind peer bar all; do
		row engine "proto.$kind.$peer" "$(times_faster proto "$kind" "$peer")" \
			x '>=' "$bar"
		for name in "${ENGINE_POLICIES[@]}"; do
			times_faster "$name" "$kind" "$peer"
			echo
		done >ratios.out
		paste -d ' ' <(printf '%s\n' "${ENGINE_POLICIES[@]}") ratios.out |
			while read -r name ratio; do
				row engine "$name.$kind.$peer" "$ratio" x
			done
		row engine "mean.$kind.$peer" "$(awk '{ n += log($1) }
			END { printf "%.2f", exp(n / NR) }' ratios.out)" x '>=' "$all"
	done <<-END
		json opa 100 30
		json regorus 12 8
		decoded opa 300 60
		decoded regorus 30 10
	END
	for peer in opa regorus; do # whose decoded inputs are whole ones
		row engine "proto.tree.$peer" "$(ratio "$(median engine.out "proto.$peer.decoded")" \
			"$(median engine.out proto.regent.tree)")" x
	done
}

# OPA compares each pair of rows where it joins: a thousand of both are enough for it.
engine_rows() {
	local policy=$top/tests/bench/rows.rego what n of_opa
	for what in joined:1000 grouped:10000; do
		of_opa=${what#*:} what=${what%:*}
		as_opa "$policy" "data.rows.$what" "engine/rows-$of_opa.ndjson"
		for _ in $(seq "$rounds"); do
			for n in 1000 10000; do
				figure "$what.$n" tests/bench/bench_eval "$policy" \
					"data.rows.$what" "engine/rows-$n.ndjson"
			done
			figure "$what.opa" ./peer_opa "$policy" "data.rows.$what" \
				"engine/rows-$of_opa.ndjson"
		done
		row engine "$what.opa" "$(ratio "$(median engine.out "$what.opa.decoded")" \
			"$(median engine.out "$what.$of_opa.decoded")")" x '>=' 10
		row engine "$what.growth" "$(ratio \
			"$(median engine.out "$what.10000.decoded")" \
			"$(median engine.out "$what.1000.decoded")")" x '<=' 15
	done
}

# Of the rules of each kind, whose conditions an index knows.
engine_index() {
	local kind n times sizes=(10 100 1000 10000)
	local crowd=(engine/crowd.rego data.rules.decision engine/crowd.ndjson)
	for kind in equality prefix glob range; do
		times=()
		as_opa "engine/$kind-100.rego" data.rules.decision "engine/$kind-100.ndjson"
		for _ in $(seq $((STEADY_ROUNDS * rounds))); do
			for n in "${sizes[@]}"; do
				figure "$kind.$n" tests/bench/bench_eval \
					"engine/$kind-$n.rego" data.rules.decision \
					"engine/$kind-$n.ndjson"
			done
		done
		for n in "${sizes[@]}"; do
			times+=("$(least engine.out "$kind.$n.decoded")")
		done
		row engine "index.$kind" "$(printf '%s\n' "${times[@]}" | sort -g |
			awk 'NR == 1 { first = $1 } END { printf "%.2f", $1 / first }')" \
			x '<=' 1.5
	done
	as_opa "${crowd[@]}"
	figure crowd.regent tests/bench/bench_eval "${crowd[@]}"
	figure crowd.opa ./peer_opa "${crowd[@]}"
	row engine index.crowd.opa "$(times_faster crowd decoded opa)" x
}

engine_threads() {
	for _ in $(seq "$rounds"); do
		figure threads tests/bench/bench_eval --threads "$top/tests/bench/proto.rego" \
			data.proto.out proto.ndjson
	done
	row engine threads "$(median engine.out threads.times)" x '>=' 1.9
}

engine_compile() {
	local unit
	for _ in $(seq "$rounds"); do
		spent compile.regent ./regent check engine/modules &&
			spent compile.opa "$opa" check engine/modules ||
			fail "modules do not compile"
	done
	for unit in ms:0.2 kb:0.25; do
		row engine "compile.${unit%:*}" "$(ratio \
			"$(median engine.out "compile.regent.${unit%:*}")" \
			"$(median engine.out "compile.opa.${unit%:*}")")" x '<=' "${unit#*:}"
	done
}

# library NAME MODULE@VERSION PATH...: copies these of a Go module to libraries/NAME. What
# functions that only its own program has are called there, own.rego has.
library() {
	local folder=libraries/$1 from
	from=$("${GO[@]}" mod download -json "$2" | sed -n 's/^\t"Dir": "\(.*\)",\?$/\1/p')
	[ -n "$from" ] || fail "cannot fetch $2"
	rm -rf "$folder" && mkdir -p "$folder" &&
		(cd "$from" && tar c "${@:3}") | tar x -C "$folder" &&
		chmod -R u+w "$folder" || fail "cannot copy $2"
	cp "$top/tests/bench/engine/own.rego" "$folder/"
	find "$folder" -name '*.rego' ! -name own.rego -exec sed -i -E \
		-e 's/\b(regal|result)\.(last|parse_module|is_formatted|new)\(/data.own.\2(/g' \
		-e 's/\bcidr\.(is_public|count_addresses)\(/data.own.\1(/g' \
		-e 's/\bisManaged\(/data.own.is_managed(/g' {} +
}

engine_tests() {
	local checks=github.com/aquasecurity/trivy-checks@v1.12.2-0.20251219190323-79d27547baf5
	local name peer sums
	library regal github.com/open-policy-agent/regal@v0.42.0 bundle/regal
	library kubernetes $checks lib/kubernetes lib/test lib/cloud/metadata.rego \
		checks/kubernetes
	library google $checks lib/cloud lib/test checks/cloud/google
	library opa github.com/open-policy-agent/opa@v1.23.2 build/policy
	library conftest github.com/open-policy-agent/conftest@v0.71.1 \
		examples/kubernetes/policy
	rm -rf libraries/policies && cp -r "$top/policies" libraries/policies &&
		find libraries/policies -name '*_pipeline_test.rego' -delete
	for name in policies regal kubernetes google opa conftest; do
		# Runs are short, so there are more. Some tests fail, of both alike.
		for _ in $(seq $((STEADY_ROUNDS * rounds))); do
			spent "$name.regent" ./regent test --ignore '*.yaml' --ignore '*.json' \
				"libraries/$name"
			spent "$name.opa" "$opa" test --ignore '*.yaml' --ignore '*.json' \
				"libraries/$name"
		done
		cmp <(tail -n 1 "$name.regent.log") <(tail -n 1 "$name.opa.log") >&2 &&
			grep -q '^PASS: ' "$name.regent.log" || fail "$name: other results"
		row engine "tests.$name" "$(times_faster "$name" ms opa)" x
	done
	for peer in regent opa; do
		sums+=" $(for name in policies regal kubernetes google opa conftest; do
			median engine.out "$name.$peer.ms"
		done | awk '{ n += $1 } END { print n }')"
	done
	row engine tests "$(awk '{ printf "%.2f", $2 / $1 }' <<<"$sums")" x '>=' 20
}

# What a tick takes for the policy of so many targets, beyond what one that says a
# constant takes.
engine_tick() {
	rounds=$((STEADY_ROUNDS * rounds)) measure_ticks
	row engine tick.10000 "$(awk -v all="$(least pipeline.regent target_tick)" \
		-v rest="$(least pipeline.regent target_guards)" \
		'BEGIN { printf "%.2f", 10 * (all - rest) }')" ms '<=' 10
}

engine_json() {
	prepare tests/bench/bench_value
	for _ in $(seq "$rounds"); do
		tests/bench/bench_value --rows || fail "bench_value failed"
	done >value.regent
	row engine json_in "$(median value.regent json_in)" MB/s '>=' 1000
}

group_engine() {
	local opa
	PEERS=$build/peers "$top/contrib/peers" opa >&2 || fail "no opa"
	opa=$(ls -t "$build"/peers/opa-* | head -n 1)
	prepare regent tests/bench/bench_eval
	prepare_go opa
	prepare_rust
	mkdir -p engine && : >engine.out &&
		python3 "$top/tests/bench/engine/inputs.py" engine &&
		python3 "$top/tests/bench/engine/rules.py" engine || fail "no inputs"
	engine_decisions
	engine_rows
	engine_index
	engine_threads
	engine_compile
	engine_tests
	engine_tick
	engine_json
}
