# Benchmark group `integrations`: Envoy's ext_authz checks and OPA's REST API, each
# against OPA, and the latency from a scaling decision to Kubernetes. CPU time comes
# from the scheduler's statistics, so other load on the machine barely affects it.
#
# shellcheck shell=bash disable=SC2154 # contrib/bench sets the shared variables.

# cpu_ns PID: prints the CPU time of all threads of a process, in nanoseconds.
cpu_ns() { cat "/proc/$1"/task/*/schedstat | awk '{ n += $1 } END { printf "%.0f", n }'; }

# load FILE NAME PID ARGUMENT...: runs http_load_generator and appends its results to FILE as
# NAME.KEY. NAME.cpu is the CPU time of PID per request, in microseconds.
load() {
	local file=$1 name=$2 pid=$3 before
	before=$(cpu_ns "$pid")
	tests/bench/integrations/http_load_generator "${@:4}" >load.out ||
		fail "$name: the load failed"
	awk -v name="$name" -v ns=$(($(cpu_ns "$pid") - before)) '
		$1 == "requests" { printf "%s.cpu %.2f\n", name, ns / $2 / 1000; next }
		{ print name "." $1, $2 }' load.out >>"$file"
}

# listener PORT [CLUSTER]: prints an Envoy listener that returns 200, after an
# ext_authz check against CLUSTER if one is given.
listener() {
	local type=type.googleapis.com/envoy.extensions.filters authz=
	[ $# -eq 1 ] || authz="{name: authz, typed_config: {
    '@type': $type.http.ext_authz.v3.ExtAuthz, transport_api_version: V3,
    grpc_service: {envoy_grpc: {cluster_name: $2}, timeout: 5s}}},"
	cat <<-END
		  - address: {socket_address: {address: 127.0.0.1, port_value: $1}}
		    filter_chains: [{filters: [{name: http, typed_config: {
		      '@type': $type.network.http_connection_manager.v3.HttpConnectionManager,
		      stat_prefix: p$1, http_filters: [$authz {name: router, typed_config: {
		      '@type': $type.http.router.v3.Router}}],
		      route_config: {virtual_hosts: [{name: all, domains: ['*'], routes: [{
		      match: {prefix: /}, direct_response: {status: 200, body: {inline_string: ok}}}]}]}}}]}]
	END
}

# cluster NAME PORT: prints an Envoy cluster for a gRPC server.
cluster() {
	local type=type.googleapis.com/envoy.extensions.upstreams.http.v3.HttpProtocolOptions
	cat <<-END
		  - name: $1
		    typed_extension_protocol_options: {envoy.extensions.upstreams.http.v3.HttpProtocolOptions: {
		      '@type': $type, explicit_http_config: {http2_protocol_options: {}}}}
		    load_assignment: {cluster_name: $1, endpoints: [{lb_endpoints: [{endpoint: {
		      address: {socket_address: {address: 127.0.0.1, port_value: $2}}}}]}]}
	END
}

# The ext_authz back end of each listener; `alone` has none. The listeners' ports
# start at $first_port, and the back ends' ports follow them.
BACKENDS=(alone regent policy opa noop)

start_envoy() {
	local i
	{
		echo 'static_resources:'
		echo '  listeners:'
		listener "$first_port"
		for i in 1 2 3 4; do listener $((first_port + i)) "${BACKENDS[i]}"; done
		echo '  clusters:'
		for i in 1 2 3 4; do cluster "${BACKENDS[i]}" $((first_port + 4 + i)); done
	} >"$data/envoy.yaml"
	start "$data/envoy.log" "$(peer_path envoy)" --concurrency 1 \
		--disable-hot-restart -l warn -c "$data/envoy.yaml"
	envoy=$!
	for i in "${!BACKENDS[@]}"; do
		until_ok 60 "Envoy and ${BACKENDS[i]}" \
			tests/bench/integrations/http_load_generator $((first_port + i)) /pay 1 10 1
	done
}

# Measures Regent with a circuit (`regent`) and with the policy that OPA's library
# evaluates (`policy`). `noop` is a server that does no work; it shows that most of
# the added latency is Envoy's own gRPC call and extra wakeup.
integrations_authz() {
	local i name pids ports before=()
	start_regent
	first_port=$(free_ports) || exit 2
	push_policy "$top/tests/bench/integrations/envoy_authz.rego" \
		"$top"/policies/scaling/scaling.rego
	echo '{"service": "payments"}' | ./regent circuit put \
		eu/shop/circuit/payments - --socket "$(leader_socket)" >/dev/null ||
		fail "cannot create the circuit"
	start_agent 1 --grpc-address "127.0.0.1:$((first_port + 5))" --authz-routes /=payments
	pids=(- "$!")
	start_agent 2 --grpc-address "127.0.0.1:$((first_port + 6))" \
		--authz-decision envoy/authz/allow
	pids+=("$!")
	start "$data/opa.log" ./peer_authz "127.0.0.1:$((first_port + 7))" \
		"$top/tests/bench/integrations/envoy_authz.rego" data.envoy.authz.allow
	pids+=("$!")
	start "$data/noop.log" tests/bench/integrations/allow_all_authz_server $((first_port + 8))
	pids+=("$!")
	start_envoy
	pids[0]=$envoy ports=$(seq -s , "$first_port" $((first_port + 4)))
	for i in "${!BACKENDS[@]}"; do before[i]=$(cpu_ns "${pids[i]}"); done
	tests/bench/integrations/http_load_generator "$ports" /pay 16 0 $((rounds * seconds)) \
		>load.out || fail "the load failed"
	for i in "${!BACKENDS[@]}"; do
		echo "${BACKENDS[i]}.cpu $(ratio $(($(cpu_ns "${pids[i]}") - before[i])) \
			$((1000 * $(median load.out "$i.requests"))))"
	done >authz.out
	tests/bench/integrations/http_load_generator "$ports" /pay 16 200 $((rounds * seconds)) \
		>load.out || fail "the steady load failed"
	for i in "${!BACKENDS[@]}"; do
		sed -n "s/^$i\./${BACKENDS[i]}.steady./p" load.out
	done >>authz.out
	stop_all
	for name in "${BACKENDS[@]:1}"; do
		row integrations "authz.$name.cpu" "$(median authz.out "$name.cpu")" \
			'us/request'
	done
	row integrations authz.cpu.over_opa "$(ratio "$(median authz.out regent.cpu)" \
		"$(median authz.out opa.cpu)")" x '<=' 0.13 0.1
	row integrations authz.policy.cpu.over_opa "$(ratio \
		"$(median authz.out policy.cpu)" "$(median authz.out opa.cpu)")" x
	for name in "${BACKENDS[@]}"; do
		for i in p50 p99; do
			row integrations "authz.$name.$i" \
				"$(median authz.out "$name.steady.$i")" ms
		done
	done
	row integrations authz.p50.added "$(added regent p50)" ms '<=' 0.9 0.3
	row integrations authz.p99.added "$(added regent p99)" ms '<=' 2 1
	row integrations authz.noop.p50.added "$(added noop p50)" ms
	row integrations authz.noop.p99.added "$(added noop p99)" ms
}

# added NAME KEY: prints the latency that a back end adds to Envoy alone.
added() {
	awk -v a="$(median authz.out "$1.steady.$2")" \
		-v b="$(median authz.out "alone.steady.$2")" \
		'BEGIN { printf "%.3f", a - b }'
}

# Sends identical Data API requests to an agent (0), to `opa run -s` (1) and to
# `regent run -s` (2).
integrations_data() {
	local body key name pids ports
	body='{"input": {"attributes": {"request": {"http": {"method": "POST"}}}, '
	body+='"parsed_path": ["pay", "orders"]}}'
	start_regent
	first_port=$(free_ports) || exit 2
	push_policy "$top/tests/bench/integrations/envoy_authz.rego" \
		"$top"/policies/scaling/scaling.rego
	start_agent 1
	pids=("$!") ports=("$agent_port" "$first_port")
	start "$data/opa.log" "$(peer_path opa)" run -s --disable-telemetry \
		--log-level error --addr "127.0.0.1:$first_port" \
		"$top/tests/bench/integrations/envoy_authz.rego"
	pids+=("$!")
	ports+=($((first_port + 1)))
	start "$data/server.log" ./regent run -s --addr "127.0.0.1:${ports[2]}" \
		"$top/tests/bench/integrations/envoy_authz.rego"
	pids+=("$!")
	: >data.out
	for name in "${!ports[@]}"; do
		until_ok 30 "a policy" policy_allows "${ports[name]}" "$body"
	done
	for _ in $(seq "$rounds"); do
		for name in "${!ports[@]}"; do
			load data.out "$name" "${pids[name]}" "${ports[name]}" \
				/v1/data/envoy/authz/allow 16 0 "$seconds" "$body"
		done
	done
	stop_all
	for key in rate p50 p99 cpu; do
		row integrations "data.$key" "$(median data.out 0.$key)" "$(unit_for_key $key)"
		row integrations "data.$key.opa" "$(median data.out 1.$key)" \
			"$(unit_for_key $key)"
	done
	row integrations data.rate.over_opa "$(ratio "$(median data.out 0.rate)" \
		"$(median data.out 1.rate)")" x '>=' 2 3
	row integrations data.p99.over_opa "$(ratio "$(median data.out 0.p99)" \
		"$(median data.out 1.p99)")" x '<=' 0.25
	row integrations data.cpu.over_opa "$(ratio "$(median data.out 0.cpu)" \
		"$(median data.out 1.cpu)")" x '<=' 0.33 0.2
	row integrations server.rate.over_opa "$(ratio "$(median data.out 2.rate)" \
		"$(median data.out 1.rate)")" x '>=' 2
	for key in p99 cpu; do
		row integrations "server.$key.over_opa" "$(ratio "$(median data.out 2.$key)" \
			"$(median data.out 1.$key)")" x
	done
}

unit_for_key() {
	case $1 in
	rate) echo /s ;;
	cpu) echo 'us/request' ;;
	*) echo ms ;;
	esac
}

# policy_allows PORT BODY: succeeds if the server's policy allows the request.
policy_allows() {
	python3 -c 'import sys, urllib.request
url = f"http://127.0.0.1:{sys.argv[1]}/v1/data/envoy/authz/allow"
response = urllib.request.urlopen(url, sys.argv[2].encode()).read()
sys.exit(b"true" not in response)' "$@"
}

integrations_scale() {
	"$top/contrib/peers" kubernetes || fail "cannot install Kubernetes"
	builddir=$build python3 "$top/tests/bench/integrations/bench_scale_latency.py" \
		100 >scale.out ||
		fail "bench_scale_latency.py failed"
	row integrations scale.p50 "$(median scale.out scale.p50)" ms
	row integrations scale.p99 "$(median scale.out scale.p99)" ms '<=' 200
}

group_rest() {
	local first_port
	"$top/contrib/peers" opa >&2 || fail "cannot install opa"
	prepare regent regentd regent-agent tests/bench/cluster/bench_commits \
		tests/bench/integrations/http_load_generator
	integrations_data
}

group_integrations() {
	local first_port envoy
	"$top/contrib/peers" envoy opa || fail "cannot install Envoy and opa"
	prepare regent regentd regent-agent tests/bench/cluster/bench_commits \
		tests/bench/integrations/http_load_generator \
		tests/bench/integrations/allow_all_authz_server
	prepare_go authz
	integrations_authz
	integrations_data
	integrations_scale
}

# The rows have no floors, because tests/integration/peers/test_balancing.py asserts the bound.
# Run it after a change of how a proxy's configuration balances or checks replicas.
group_balancing() {
	local fields
	"$top/contrib/peers" envoy proxies >&2 || fail "cannot install the proxies"
	prepare regent regentd regent-agent
	builddir=$build python3 "$top/tests/bench/integrations/bench_balancing.py" \
		--seed "${SEED:-1}" >balancing.out || fail "bench_balancing.py failed"
	while read -r -a fields; do
		row balancing "${fields[@]}"
	done <balancing.out
}
