# Benchmark group `peers`: runs ten scripted call sequences through Regent, gobreaker
# and resilience4j, and compares when each breaker opens and how many calls it admits
# while half-open.
#
# shellcheck shell=bash disable=SC2154 # contrib/bench sets the shared variables.
# shellcheck disable=SC2015 # `A && B || fail` is meant to fail if either command does.

prepare_java() {
	require java maven
	mkdir -p java && cp "$top/tests/bench/circuits/java/pom.xml" java/ ||
		fail "cannot create java/"
	(cd java && mvn -q -B dependency:copy-dependencies -DoutputDirectory=lib) \
		>&2 || fail "Maven cannot fetch resilience4j"
	javac -cp 'java/lib/*' -d java "$top/tests/bench/circuits/java/Sequences.java" ||
		fail "javac failed"
}

group_peers() {
	local file=$top/tests/bench/circuits/breaker_sequences.txt peer names name key value
	prepare tests/bench/circuits/bench_breaker_sequences
	prepare_java
	require go
	(cd "$top/tests/bench/go" && go test -c \
		-o "$build/peer_sequences" ./sequences) >&2 ||
		fail "cannot build peer sequences"
	log "gobreaker $(awk '$1 ~ /gobreaker/ { print $2 }' \
		"$top/tests/bench/go/go.mod"), resilience4j $(
		sed -n 's|.*circuitbreaker-\(.*\)\.jar|\1|p' < <(ls java/lib))"
	tests/bench/circuits/bench_breaker_sequences "$top/policies" "$file" >sequences.regent ||
		fail "Regent's sequences failed"
	SEQUENCES=$file ./peer_sequences -test.run Sequences >sequences.gobreaker ||
		fail "gobreaker's sequences failed"
	java -cp 'java:java/lib/*' Sequences "$file" >sequences.resilience4j ||
		fail "resilience4j's sequences failed"
	mapfile -t names < <(awk '/^[a-z]/ { print $1 }' "$file")
	for name in "${names[@]}"; do
		for key in opened probes bad rejected; do
			for peer in regent gobreaker resilience4j; do
				value=$(awk -v n="$name" -v k="$key" '$1 == n {
					for (i = 2; i < NF; i += 2)
						if ($i == k) print $(i + 1) }' \
					"sequences.$peer")
				row peers "$name.$key.$peer" "$value" \
					"$([ $key = opened ] && echo s || echo calls)"
			done
		done
	done
}
