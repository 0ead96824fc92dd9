/* regent-agent's configuration: one table, which the file, the command line,
 * the help and the manual page are made of. */
#include "agent/config/config.h"
#include "base/name_validation.h"
#include "regent/circuit.h"
#include "metrics/collect/collect.h"

#define KUBE_FILES "/var/run/secrets/kubernetes.io/serviceaccount/"

#define KEY(name, type, field, fallback, min, max, unit, help) \
	{ name, CONFIG_##type, offsetof(struct agent_config, field), \
	    fallback, min, max, unit, help }

/* What has no default, with an example. */
#define KEY_LIKE(name, type, field, min, max, example, help) \
	{ name, CONFIG_##type, offsetof(struct agent_config, field), \
	    NULL, min, max, "", help, example }

static const struct config_key agent_keys[] = {
	KEY_LIKE("id", TEXT, id, 0, 0, "node-1",
	    "This agent's name, unlike that of any other."),
	KEY_LIKE("region", TEXT, region, 0, 0, "eu",
	    "The region whose decisions it obeys."),
	KEY("data-dir", TEXT, directory, "/var/lib/regent-agent", 0, 0, "",
	    "Where the last good state is kept; empty for nowhere."),
	KEY_LIKE("controllers", TEXTS, controllers, 0, 0,
	    "'tcp://127.0.0.1:7410,tcp://127.0.0.1:7411,tcp://127.0.0.1:7412'",
	    "Each as FEED,ASK,REPORT: three nng URLs."),
	KEY("http-address", TEXT, http_address, "127.0.0.1:7420", 0, 0, "",
	    "Where applications ask and report; empty for nowhere. Beyond "
	    "loopback over TLS, with pki."),
	KEY("grpc-address", TEXT, grpc_address, "", 0, 0, "",
	    "Where proxies ask by gRPC, and OpenTelemetry sends metrics, as "
	    "127.0.0.1:7421; empty for nowhere. "
	    "Who may is said by the same keys as for http-address."),
	KEY_LIKE("authz-routes", TEXTS, authz_routes, 0, 0,
	    "/pay=payments, shop.example/cart=cart",
	    "Which circuit a proxy's request is for, where the proxy does not "
	    "say: HOST/PREFIX=CIRCUIT; without HOST any."),
	KEY_LIKE("envoy-clusters", TEXTS, envoy_clusters, 0, 0,
	    "payments_v2=payments",
	    "Envoy's names of services that are not called as their circuits "
	    "are: CLUSTER=CIRCUIT."),
	KEY("envoy-runtime-file", TEXT, envoy_runtime_file, "", 0, 0, "",
	    "Where Envoys read which requests to turn away, if they do not ask "
	    "by gRPC; empty for nowhere."),
	KEY("authz-decision", TEXT, authz_decision, "", 0, 0, "",
	    "What the region's policy says of each such request, as OPA's "
	    "plugin for Envoy has it: envoy/authz/allow; empty for nothing."),
	KEY("authorization", BOOL, authorization, "false", 0, 0, "",
	    "The bundle's data.system.authz.allow judges each request to OPA's "
	    "REST API, as with OPA's --authorization=basic; a bearer token is "
	    "input.identity. Without a bundle none is answered."),
	KEY("http-tokens", TEXT, http_tokens, "", 0, 0, "",
	    "The file with tokens for applications on other machines, ROLE "
	    "TOKEN in each line: a viewer looks, a caller asks and reports; "
	    "empty for none."),
	KEY_LIKE("http-hosts", TEXTS, http_hosts, 0, 0, "node-1.example",
	    "Names by which others ask there, besides this machine's and its "
	    "certificate's."),
	KEY("socket", TEXT, socket, "", 0, 0, "",
	    "The same as HTTP over a Unix socket at this path, for all users."),
	KEY("shm-dir", TEXT, circuit_dir, REGENT_CIRCUIT_DIR, 0, 0, "",
	    "Where libregent finds circuits; empty for nowhere."),
	KEY("circuit-users", TEXTS, circuit_users, NULL, 0, 0, "",
	    "Users, besides its own, whose applications report there."),
	KEY_LIKE("labels", TEXTS, labels, 0, 0, "zone=a, role=scaler",
	    "NAME=VALUE; actuators choose agents by them; zone=NAME: its zone."),
	KEY_LIKE("scale-command", WORDS, on_scale, 0, 0, "/usr/local/bin/scale",
	    "Program and arguments that set a target's size."),
	KEY("scale-directory", TEXT, scale_directory, "", 0, 0, "",
	    "Where REGION/NAMESPACE/KIND/NAME.json says what is wanted of each "
	    "target."),
	KEY_LIKE("observe-command", WORDS, observe, 0, 0, "/usr/local/bin/count-replicas",
	    "Program and arguments that print {\"replicas\":N}, or "
	    "{\"replicas\":N,\"ready\":M}."),
	KEY("kubernetes", BOOL, kubernetes, "false", 0, 0, "",
	    "Set and observe targets by the /scale of a Kubernetes cluster, with "
	    "no program: REGION/NAMESPACE/deployment/NAME, or statefulset, or "
	    "replicaset."),
	KEY("kubernetes-url", TEXT, kubernetes_url, "", 0, 0, "",
	    "Its API server; empty in a pod."),
	KEY("kubernetes-token-file", TEXT, kubernetes_token,
	    KUBE_FILES "token", 0, 0, "",
	    "Read for each request, so that it may be exchanged; empty for "
	    "none."),
	KEY("kubernetes-ca-file", TEXT, kubernetes_ca, KUBE_FILES "ca.crt", 0, 0,
	    "", "Who signs that server's certificate; empty for the system's "
	    "authorities."),
	KEY("observe-interval", DURATION, observe_ms, "5s", 100, 600000, "ms",
	    "How often a target is observed."),
	KEY("hook-timeout", DURATION, hook_ms, "30s", 100, 600000, "ms",
	    "When a program that hangs is killed."),
	KEY("controller-timeout", DURATION, silence_ms, "3s", 500, 600000, "ms",
	    "Without ticks, or the leader's, for this long: next controller."),
	KEY("on-disconnect", TEXT, on_loss, "hold", 0, 0, "",
	    "Circuits without any controller: hold, closed, or local."),
	KEY("policy-timeout", DURATION, ask_us, "1ms", 100, 1000000, "us",
	    "For the policy to judge a request; then the circuit's answer "
	    "stands."),
	KEY("disconnect-grace-period", DURATION, grace_ms, "10s", 0, 3600000, "ms",
	    "Held open so long after its time, without any controller."),
	{ .name = "sources", .type = CONFIG_TREE,
	    .offset = offsetof(struct agent_config, sources), .unit = "",
	    .help = "Signals besides HTTP: statsd, scrape, remote_write, otlp, "
		"cgroup, process, machine.", .example = sources_example },
#include "opa/decision_log/keys.def"
#include "net/http/keys.def"
	KEY("pki-dir", TEXT, pki, "", 0, 0, "",
	    "The folder with this agent's certificate, see regent pki issue; "
	    "empty for none: whoever is at a controller's port is believed."),
	KEY("join-token", TEXT, enrol, "", 0, 0, "",
	    "A token of regent agent token, to get the certificate with at the "
	    "first start; then it is in pki, or in the folder pki of directory."),
	KEY("insecure", BOOL, insecure, "false", 0, 0, "",
	    "Listen on other than loopback addresses, in the clear."),
	KEY("log-format", TEXT, log_format, "text", 0, 0, "",
	    "text or json, on standard error."),
	KEY("verbose", BOOL, verbose, "false", 0, 0, "",
	    "Log what only a developer wants to read."),
	{ 0 },
};

static const struct config_section agent_sections[] = {
	{ "PROXIES",
	    "Envoy asks at grpc-address before it lets a request pass, by its "
	    "filter ext_authz, and no application changes. "
	    "contrib/integrations/envoy/envoy.yaml is a whole configuration of it. Which circuit "
	    "a request is for says the route there (context_extensions: "
	    "{circuit: payments}), or else authz-routes here.\n\n"
	    "Where the circuit is open the client gets 503 with retry-after, "
	    "and the reason; where it is half open a probe or a share passes. "
	    "A request that passes takes along what the policy's settings "
	    "for callers say: timeout_ms and retries become "
	    "x-envoy-upstream-rq-timeout-ms and x-envoy-max-retries. A "
	    "circuit that is not there denies nothing, and is told in the "
	    "log.\n\n"
	    "Envoy's access log says how the requests ended: see access_log "
	    "there. Each is an outcome of the circuit that was asked, or that "
	    "the log's custom tag \"circuit\" names, or authz-routes, or of "
	    "that with the name of the cluster (envoy-clusters has other "
	    "names). 5xx, time-outs, resets and missing connections are "
	    "failures, and so is the status of gRPC where it is logged; what "
	    "Envoy turned away itself is none.\n\n"
	    "An Envoy need not ask: contrib/integrations/envoy/envoy-runtime.yaml is one that "
	    "follows the agent's word as a layer of its runtime (rtds_layer). "
	    "It answers an open circuit's requests itself (503, maintenance "
	    "mode), and lets a share or one in ten pass where it is half "
	    "open; where the policy's settings say retries: 0 it makes none. "
	    "Five seconds after the agent has gone all requests pass again. "
	    "envoy-runtime-file has the same in a file, for a layer called "
	    "regent with a path_config_source; an agent that is killed takes "
	    "nothing back there.\n\n"
	    "With authz-decision the region's policy judges each request first. "
	    "It sees and says what policies for OPA's plugin for Envoy do "
	    "(input.attributes, parsed_path, parsed_query, parsed_body of JSON "
	    "and forms; a boolean, or an object with allowed, http_status, "
	    "headers, body and so on). Where it fails, Envoy's "
	    "failure_mode_allow says what becomes of the request.\n\n"
	    "The same by HTTP, for proxies without gRPC: path_prefix "
	    "/v1/authz at http-address, and the header x-regent-circuit, or "
	    "authz-routes. The proxy sets that header or removes it: clients "
	    "could choose another circuit. A denial is 429 there instead of "
	    "a 5xx, which Envoy takes for a fault of the agent, and 403 "
	    "instead of a 2xx.",
	    "grpc-address: 127.0.0.1:7421\n"
	    "authz-routes: [/pay=payments, shop.example/cart=cart]\n"
	    "authz-decision: envoy/authz/allow\n" },
	{ "METRICS OF APPLICATIONS",
	    "SDKs of OpenTelemetry and its Collector send metrics by gRPC to "
	    "grpc-address, or by HTTP to /v1/metrics at http-address. The rules "
	    "of otlp in sources say which of them are signals, and of which "
	    "target or circuit; all else is passed over. Who sends too much at "
	    "once is told to come again (UNAVAILABLE, 503). Where points cannot "
	    "be read the answer says how many.",
	    "grpc-address: 127.0.0.1:7421\n"
	    "sources:\n"
	    "  otlp:\n"
	    "    rules:\n"
	    "    - {match: http.server.request.duration, signal: calls,\n"
	    "       target: '${service.name}', slow_ms: 500}\n" },
	{ "DECISION LOG", LEDGER_MANUAL, LEDGER_EXAMPLE },
	{ "METRICS FOR A COLLECTOR", EXPORT_MANUAL, EXPORT_EXAMPLE },
	{ 0 },
};

const struct config_program agent_program = {
	.name = "regent-agent",
	.summary = "obeys and reports, on every node",
	.about = "It follows one controller's decisions for its region and "
	    "keeps the last good state on disk, so that it starts and answers "
	    "with no controller at all. Applications ask it whether to call "
	    "(GET /v1/circuits/NAME) and tell it how calls ended (POST "
	    "/v1/outcomes) and how busy they are (POST /v1/signals); it "
	    "reports that to every controller each second. Targets that name "
	    "it are set by the program of --scale-command, which gets a JSON "
	    "document on its standard input (target, desired, previous, observed, "
	    "ready, revision, generation, token, reason, time) and must be "
	    "idempotent; revision grows with each decision, token with each "
	    "change of the actuator, so that what is set can be fenced (or the "
	    "same document is written to a file below --scale-directory, "
	    "whole or not at all), and are counted by that of --observe-command, "
	    "which prints {\"replicas\":N}, and where it knows how many of these "
	    "are ready {\"replicas\":N,\"ready\":M}. With --kubernetes it needs no "
	    "program: the target eu/shop/deployment/web is the Deployment web in "
	    "the namespace shop, whose /scale it reads and patches; in a pod its "
	    "service account needs the verbs get and patch for deployments/scale, "
	    "and get for deployments. A target may choose by labels instead of "
	    "by name: then one of the agents that have them and a hook or a "
	    "directory holds its lease. "
	    "Applications made for OPA ask the region's policy by OPA's REST API "
	    "(/v1/data/PATH, /v1/query), which changes nothing here. "
	    "Applications that link libregent (regent_circuit(3)) ask and "
	    "tell the same through shared memory in --shm-dir; its own "
	    "user has a ring there for outcomes, others need --circuit-users "
	    "and CAP_CHOWN.",
	.keys = agent_keys,
	.aliases = DEPRECATED_AGENT_KEY,
	.sections = agent_sections,
};

/* The region is part of a file's name, and the id of messages and keys. */
static enum err
check_name(const char *key, const char *text, struct diag *diag)
{
	if (text == NULL || text[0] == '\0')
		return err_set(diag, ERR_INVAL, "%s: missing: an agent needs "
		    "its id, region and controllers", key);
	return name_check(NAME_ID, str_from_c(text), key, diag);
}

enum err
agent_route_read(const char *text, struct str *ret_host, struct str *ret_prefix,
    struct str *ret_circuit, struct diag *diag)
{
	const char *slash = strchr(text, '/');
	const char *equals = slash == NULL ? NULL : strchr(slash, '=');

	if (equals == NULL || equals[1] == '\0' ||
	    strpbrk(equals + 1, "=, ") != NULL)
		return err_set(diag, ERR_INVAL, "authz-routes: %s is not "
		    "HOST/PREFIX=CIRCUIT, such as shop.example/pay=payments or "
		    "/pay=payments", text);
	*ret_host = str_from(text, (size_t)(slash - text));
	*ret_prefix = str_from(slash, (size_t)(equals - slash));
	*ret_circuit = str_from_c(equals + 1);
	return OK;
}

enum err
agent_cluster_read(const char *text, struct str *ret_cluster,
    struct str *ret_circuit, struct diag *diag)
{
	const char *equals = strrchr(text, '=');

	if (equals == NULL || equals == text || equals[1] == '\0')
		return err_set(diag, ERR_INVAL, "envoy-clusters: %s is not "
		    "CLUSTER=CIRCUIT, such as payments_v2=payments", text);
	*ret_cluster = str_from(text, (size_t)(equals - text));
	*ret_circuit = str_from_c(equals + 1);
	return OK;
}

enum err
agent_config_check(const struct agent_config *config, struct diag *diag)
{
	enum log_format format;
	enum err e = check_name("id", config->id, diag);

	if (e == OK)
		e = check_name("region", config->region, diag);
	if (e == OK && config->controllers.n == 0)
		e = check_name("controllers", NULL, diag);
	if (e != OK)
		return e;
	if (!log_format_parse(config->log_format, &format))
		return err_set(diag, ERR_INVAL,
		    "log-format: %s is neither text nor json",
		    config->log_format);
	if (config->kubernetes && (config->on_scale.n != 0 ||
	    config->observe.n != 0))
		return err_set(diag, ERR_INVAL, "kubernetes: it sets and "
		    "observes targets: scale-command and observe are another "
		    "agent's");
	for (size_t i = 0; i < config->labels.n; i++) {
		const char *equals = strchr(config->labels.items[i], '=');

		if (equals == NULL || equals == config->labels.items[i])
			return err_set(diag, ERR_INVAL,
			    "labels: %s is not NAME=VALUE",
			    config->labels.items[i]);
		if (strlen(equals + 1) > SIGNAL_ZONE_MAX)
			return err_set(diag, ERR_LIMIT,
			    "labels: %s: a value has at most %d bytes",
			    config->labels.items[i], SIGNAL_ZONE_MAX);
	}
	for (size_t i = 0; i < config->authz_routes.n; i++) {
		struct str host, prefix, circuit;

		e = agent_route_read(config->authz_routes.items[i], &host,
		    &prefix, &circuit, diag);
		if (e != OK)
			return e;
	}
	for (size_t i = 0; i < config->envoy_clusters.n; i++) {
		struct str cluster, circuit;

		e = agent_cluster_read(config->envoy_clusters.items[i],
		    &cluster, &circuit, diag);
		if (e != OK)
			return e;
	}
	if (strcmp(config->on_loss, "hold") != 0 &&
	    strcmp(config->on_loss, "local") != 0 &&
	    strcmp(config->on_loss, "closed") != 0)
		return err_set(diag, ERR_INVAL,
		    "on-disconnect: %s is none of hold, closed, local",
		    config->on_loss);
	return OK;
}

struct str
agent_cluster_circuit(const struct agent_config *config, struct str cluster)
{
	const struct config_texts *clusters = &config->envoy_clusters;
	struct str name, circuit;

	for (size_t i = 0; i < clusters->n; i++)
		if (agent_cluster_read(clusters->items[i], &name, &circuit,
		    NULL) == OK && str_eq(name, cluster))
			return circuit;
	return cluster;
}

const char *
agent_zone(const struct agent_config *config)
{
	static const char name[] = "zone=";
	const struct config_texts *labels = &config->labels;

	for (size_t i = 0; i < labels->n; i++)
		if (strncmp(labels->items[i], name, strlen(name)) == 0 &&
		    labels->items[i][strlen(name)] != '\0')
			return labels->items[i] + strlen(name);
	return NULL;
}
