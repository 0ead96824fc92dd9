/* regent integrate: prints a proxy configuration from a compiled-in template. Values are
 * restricted to characters that need no escaping in any of the proxies' languages. A line that
 * starts with @IF_NAME@ is printed only under that condition. */
#include <ctype.h>
#include <fnmatch.h>

#include "api/row/scaling_spec.h"
#include "base/clock.h"
#include "base/name_validation.h"
#include "base/str_split.h"
#include "cli/core/command.h"
#include "cli/manual/topics.h"
#include "net/net.h"

enum {
	CLIENT_TIMEOUT_MS = 5000, /* Default. */
	CLIENT_TIMEOUT_MIN_MS = 10,
	CLIENT_TIMEOUT_MAX_MS = 3600 * 1000,
	/* The share of that timeout for which a call may wait. In an overload every call waits this
	 * long, and must still be served before its client leaves. */
	QUEUE_PERCENT = 40,
	SERVER_TIMEOUT_MIN_MS = 15000, /* As for a circuit without a timeout. */
	SOCKET_PATH_MAX = 97, /* HAProxy's limit. */
	DNS_LABEL_MAX = 63, /* Kubernetes' limit for a namespace and for a label's value. */
	LABEL_KEY_MAX = 253 + 1 + DNS_LABEL_MAX,
};

#define DEFAULT_LISTEN "127.0.0.1:10000"
#define ISTIO_AGENT "regent-node-agent.regent.svc.cluster.local:7421" /* The chart's Service. */
#define ISTIO_GATEWAY "istio-system/istio=ingressgateway" /* That of `istioctl install`. */

struct integrate_options {
	const char *circuit, *target, *replicas, *listen, *upstream, *agent, *metrics, *gateway;
	bool access_control;
	uint64_t concurrency;
	int64_t client_timeout_ns; /* Negative if it is not given. */
};

#define AT(field) offsetof(struct integrate_options, field)
static const struct option integrate_table[] = {
	{ "circuit", 0, OPTION_TEXT, AT(circuit), "NAME",
	    "Guard requests with this circuit, given by name or key", NULL },
	{ "target", 0, OPTION_TEXT, AT(target), "NAME",
	    "Count arriving calls for this target, given by name or key (HAProxy, or Envoy "
	    "with --circuit)",
	    NULL },
	{ "replicas", 0, OPTION_TEXT, AT(replicas), "NAME:PORT|PATH",
	    "Let HAProxy find the target's replicas under this DNS name, which has an address for "
	    "each, or get them from a pool through this socket",
	    NULL },
	{ "concurrency", 0, OPTION_ORDINAL, AT(concurrency), "N",
	    "Give each replica under that DNS name at most this many calls at once", NULL },
	{ "client-timeout", 0, OPTION_DURATION, AT(client_timeout_ns), "DURATION",
	    "Let a call wait in HAProxy for two fifths of this time (default 5s)", NULL },
	{ "listen", 0, OPTION_TEXT, AT(listen), "IP:PORT",
	    "Accept requests on this address (default " DEFAULT_LISTEN ")", NULL },
	{ "upstream", 0, OPTION_TEXT, AT(upstream), "HOST:PORT",
	    "Forward requests to this service (default 127.0.0.1:8080), or to this first "
	    "replica of a pool (default 127.0.0.1:8001)",
	    NULL },
	{ "metrics", 0, OPTION_TEXT, AT(metrics), "IP:PORT",
	    "Serve the target's counters to the agent on this address (default 127.0.0.1:8405)",
	    NULL },
	{ "agent", 0, OPTION_TEXT, AT(agent), "HOST:PORT",
	    "Use this grpc-address of the agent for Envoy (default 127.0.0.1:7421), this "
	    "Service for Istio (default " ISTIO_AGENT "), or this "
	    "http-address for the others (default 127.0.0.1:7420)",
	    NULL },
	{ "gateway", 0, OPTION_TEXT, AT(gateway), "NAMESPACE/LABEL=VALUE",
	    "Add Regent to the Istio gateway whose pods have this label (default " ISTIO_GATEWAY
	    ")",
	    NULL },
	{ "access-control", 0, OPTION_FLAG, AT(access_control), NULL,
	    "Let that gateway reject all requests while its agent is down, and send their bodies "
	    "to the agent's access policy",
	    NULL },
	{ 0 },
};
#undef AT

/* Matches the content types of streams, like proxy_is_stream_type(), and those of gRPC. */
#define STREAM_TYPES \
	"(text/event-stream|application/(x-)?(grpc|ndjson|jsonl|json-seq|stream[+]json))"

enum host_rule { HOST_ANY, HOST_IP, HOST_LOOPBACK, HOST_REPLICAS, HOST_SERVICE };

static const struct proxy {
	const char *name, *template, *agent;
	enum host_rule agent_rule, metrics_rule;
	bool counts_arrivals;
	const char *queue_template; /* NULL if calls cannot wait in this proxy. */
	bool is_gateway; /* Its configuration adds to an existing one, which has the routes. */
} proxies[] = {
	/* Envoy's counters are on its admin interface, which can also stop it. */
	{ "envoy", "envoy.yaml.in", "127.0.0.1:7421", HOST_ANY, HOST_LOOPBACK, true, NULL, false },
	{ "istio", "istio.yaml.in", ISTIO_AGENT, HOST_SERVICE, HOST_IP, false, NULL, true },
	{ "nginx", "nginx.conf.in", "127.0.0.1:7420", HOST_LOOPBACK, HOST_IP, false, NULL, false },
	{ "haproxy", "haproxy.cfg.in", "127.0.0.1:7420", HOST_ANY, HOST_IP, true,
	    "haproxy_target.cfg.in", false },
};

/* Returns true if `text` has up to `max` lowercase letters, digits and characters of `others`, and
 * starts and ends with a letter or a digit. Uppercase letters count if `others` has an A. */
static bool
is_kubernetes_name(struct str text, size_t max, const char *others)
{
	for (size_t i = 0; i < text.len; i++) {
		unsigned char c = (unsigned char)text.p[i];

		if (!islower(c) && !isdigit(c) && strchr(others, isupper(c) ? 'A' : c) == NULL)
			return false;
	}
	return text.len != 0 && text.len <= max && isalnum((unsigned char)text.p[0]) &&
	    isalnum((unsigned char)text.p[text.len - 1]);
}

static enum err
substitute_address(struct buf *text, const char *name, const char *flag, const char *value,
    enum host_rule rule, struct diag *diag)
{
	struct net_address address;
	const char *colon = strrchr(value, ':');
	struct str host;
	uint64_t port;

	if (colon == NULL || !str_to_u64(str_from_c(colon + 1), &port) || colon[1] == '0' ||
	    net_address_parse_remote(value, &address, NULL) != OK || net_address_is_unix(&address))
		return err_set(diag, ERR_INVAL,
		    "invalid %s \"%.200s\": expected HOST:PORT, such as 127.0.0.1:8080 or "
		    "[::1]:8080",
		    flag, value);
	if (rule == HOST_IP && address.is_name)
		return err_set(diag, ERR_INVAL, "%s needs an IP address, not a name", flag);
	if (rule == HOST_LOOPBACK && (address.is_name || !net_address_is_local(&address)))
		return err_set(diag, ERR_INVAL,
		    "%s must be a loopback address, because it is used without "
		    "authentication: run an agent on the proxy's host",
		    flag);
	if (rule == HOST_REPLICAS && (!address.is_name || net_address_is_local(&address)))
		return err_set(diag, ERR_INVAL,
		    "%s needs a DNS name with an address for each replica, because a limit on "
		    "one address would apply to the whole service",
		    flag);
	host = str_from(value, (size_t)(colon - value));
	if (rule == HOST_SERVICE &&
	    (strstr(value, ".svc.") == NULL || !is_kubernetes_name(host, host.len, ".-")))
		return err_set(diag, ERR_INVAL,
		    "%s needs the full name of a Service, by which Istio knows it, such as %s",
		    flag, ISTIO_AGENT);
	if (!address.is_name)
		net_address_format((const struct sockaddr *)&address.sockaddr, address.text);
	host = str_from(address.text, strlen(address.text) - strlen(colon));
	if (host.p[0] == '[')
		host = str_from(host.p + 1, host.len - 2);
	template_substitute(text, name, "", str_from_c(address.text));
	template_substitute(text, name, "_HOST", host);
	template_substitute(text, name, "_PORT", str_from_c(colon + 1));
	template_substitute(text, name, "_DISCOVERY",
	    address.is_name ? STR("STRICT_DNS") : STR("STATIC"));
	return OK;
}

/* Validates an object's key, or a suffix of it. */
static enum err
check_key(const char *flag, const char *name, struct diag *diag)
{
	enum { KEY_SEGMENTS = 4 };

	for (unsigned i = 0; i < KEY_SEGMENTS; i++) {
		size_t len = strcspn(name, "/");
		enum err e = name_check(NAME_ID, str_from(name, len), flag, diag);

		if (e != OK || name[len] == '\0')
			return e;
		name += len + 1;
	}
	return err_set(diag, ERR_INVAL, "%s must be NAME or REGION/NAMESPACE/KIND/NAME", flag);
}

/* Returns the path of a pool's state file, which the agent writes. It is beside the socket, unless
 * that is in /run or a folder of the packaged HAProxy, which the packaged agent cannot write to. */
static const char *
state_path(struct arena *arena, const char *socket, const char *backend)
{
	static const struct {
		const char *pattern;
		int flags;
	} folders[] = { { "/run/*", FNM_PATHNAME }, { "/var/run/*", FNM_PATHNAME },
		{ "/run/haproxy*" }, { "/var/run/haproxy*" }, { "/var/lib/haproxy*" } };

	for (size_t i = 0; i < ARRAY_LEN(folders); i++)
		if (fnmatch(folders[i].pattern, socket, folders[i].flags) == 0)
			return arena_printf(arena, "/run/regent-agent/haproxy/%s.state", backend);
	return arena_printf(arena, "%s.%s.state", socket, backend);
}

static bool
has_pool(const struct integrate_options *o)
{
	return o->replicas != NULL && o->replicas[0] == '/';
}

static bool
is_socket_path(const char *path)
{
	for (const char *c = path; *c != '\0'; c++)
		if (!isalnum((unsigned char)*c) && strchr("/._-", *c) == NULL)
			return false;
	return strlen(path) <= SOCKET_PATH_MAX;
}

static bool
is_remote(const char *text)
{
	struct net_address address;

	return net_address_parse_remote(text, &address, NULL) == OK &&
	    !net_address_is_local(&address);
}

/* Returns what is wrong with the flags of a target's queue, or NULL. */
static const char *
queue_error(const struct integrate_options *o)
{
	int64_t timeout_ms = o->client_timeout_ns / NS_PER_MS;

	if (o->replicas == NULL)
		return "--target requires --replicas: a DNS name and a port, or a pool's socket";
	if (o->client_timeout_ns >= 0 &&
	    (timeout_ms < CLIENT_TIMEOUT_MIN_MS || timeout_ms > CLIENT_TIMEOUT_MAX_MS))
		return "--client-timeout must be between 10ms and 1h";
	if (has_pool(o) && !is_socket_path(o->replicas))
		return "the path in --replicas may have 97 letters, digits and characters of /._-";
	if (has_pool(o))
		return o->concurrency == 0 ?
		    NULL :
		    "omit --concurrency, because a pool takes it from its target";
	if (o->upstream != NULL)
		return "omit --upstream, because --replicas names the servers";
	if (o->concurrency == 0 || o->concurrency > SPEC_CONCURRENCY_MAX)
		return "a DNS name in --replicas requires the target's --concurrency, from 1 to "
		       "1000000";
	return NULL;
}

/* Returns what is wrong with the flags of a gateway, or NULL. */
static const char *
gateway_error(const struct integrate_options *o)
{
	if (o->circuit != NULL)
		return "omit --circuit: on a gateway, the agents' authz-routes select the circuit";
	if (o->target != NULL || o->replicas != NULL || o->listen != NULL || o->upstream != NULL ||
	    o->metrics != NULL || o->concurrency != 0 || o->client_timeout_ns >= 0)
		return "istio takes only --gateway, --agent and --access-control";
	if (o->access_control && o->gateway == NULL)
		return "--access-control requires --gateway, because a filter that selects no pod "
		       "protects nothing";
	return NULL;
}

/* Returns what is wrong with the combination of flags, or NULL. */
static const char *
flags_error(const struct proxy *proxy, const struct integrate_options *o)
{
	if (proxy->is_gateway)
		return gateway_error(o);
	if (o->gateway != NULL || o->access_control)
		return "--gateway and --access-control require istio";
	if (o->target != NULL && proxy->queue_template != NULL)
		return queue_error(o);
	if (o->replicas != NULL || o->concurrency != 0 || o->client_timeout_ns >= 0)
		return "--replicas, --concurrency and --client-timeout require haproxy and "
		       "--target";
	if (o->target != NULL && !proxy->counts_arrivals)
		return "--target requires haproxy or envoy, which count calls when they arrive";
	if (o->target == NULL && o->metrics != NULL)
		return "--metrics requires --target";
	if (o->circuit == NULL)
		return proxy->queue_template != NULL ? "--circuit or --target is required" :
						       "--circuit is required";
	return NULL;
}

static struct integrate_options
with_defaults(const struct proxy *proxy, struct integrate_options o)
{
	if (o.listen == NULL)
		o.listen = DEFAULT_LISTEN;
	if (o.gateway == NULL)
		o.gateway = ISTIO_GATEWAY;
	if (o.upstream == NULL && has_pool(&o))
		o.upstream = "127.0.0.1:8001";
	if (o.upstream == NULL)
		o.upstream = o.replicas != NULL ? o.replicas : "127.0.0.1:8080";
	if (o.agent == NULL)
		o.agent = proxy->agent;
	if (o.metrics == NULL)
		o.metrics = "127.0.0.1:8405";
	if (o.client_timeout_ns < 0)
		o.client_timeout_ns = CLIENT_TIMEOUT_MS * NS_PER_MS;
	return o;
}

/* Removes `marker` from the lines that start with it, or else removes those lines. */
static void
select_lines(struct buf *text, struct str marker, bool keep)
{
	struct buf out = { 0 };

	for (struct str rest = buf_str(text); rest.len != 0;) {
		struct str line = str_take_until(&rest, "\n");
		size_t skip = str_starts_with(line, marker) ? marker.len : 0;

		if (skip == 0 || keep) {
			buf_add(&out, line.p + skip, line.len - skip);
			buf_add_byte(&out, '\n');
		}
	}
	buf_fini(text);
	*text = out;
}

static void
substitute(struct buf *text, const char *name, const char *value)
{
	template_substitute(text, name, "", str_from_c(value));
}

/* Replaces a marker that has its own line by the lines of a file, with the marker's indentation. */
static void
include_indented(struct buf *text, const char *marker, const char *file)
{
	struct buf out = { 0 };

	for (struct str rest = buf_str(text); rest.len != 0;) {
		struct str line = str_take_until(&rest, "\n"), lines = topic_file_text(file);
		int indent = (int)(line.len - str_trim(line).len);

		if (!str_eq_c(str_trim(line), marker)) {
			buf_printf(&out, STR_FMT "\n", STR_ARG(line));
			continue;
		}
		while (lines.len != 0) {
			struct str each = str_take_until(&lines, "\n");
			size_t skip = str_starts_with(each, STR("@IF_")) ?
			    (size_t)str_find(each, STR("@"), 1) + 1 :
			    0;

			buf_add(&out, each.p, skip);
			buf_printf(&out, "%*s", indent, "");
			buf_add(&out, each.p + skip, each.len - skip);
			buf_add_byte(&out, '\n');
		}
	}
	buf_fini(text);
	*text = out;
}

/* Fills in the check and the access log, which Envoy's own configuration and Istio's share. */
static void
include_envoy_filters(struct buf *text, const struct proxy *proxy, bool fails_closed)
{
	include_indented(text, "@ENVOY_CHECK@", "envoy_check.yaml.in");
	include_indented(text, "@ENVOY_LOG@", "envoy_log.yaml.in");
	select_lines(text, STR("@IF_OPEN@"), !fails_closed);
	select_lines(text, STR("@IF_CLOSED@"), fails_closed);
	/* Istio's own cluster has the mesh's mutual TLS, but its name is no valid authority. */
	substitute(text, "AGENT_CLUSTER",
	    proxy->is_gateway ? "{cluster_name: \"outbound|@AGENT_PORT@||@AGENT_HOST@\", "
				"authority: \"@AGENT_HOST@\"}" :
				"{cluster_name: regent+agent}");
}

static enum err
substitute_gateway(struct buf *text, const char *gateway, struct diag *diag)
{
	struct str value = str_from_c(gateway), namespace = str_take_until(&value, "/");
	struct str label = str_take_until(&value, "=");
	char name[DNS_LABEL_MAX];

	if (!is_kubernetes_name(namespace, DNS_LABEL_MAX, "-") ||
	    !is_kubernetes_name(label, LABEL_KEY_MAX, "A._-/") ||
	    !is_kubernetes_name(value, DNS_LABEL_MAX, "A._-"))
		return err_set(diag, ERR_INVAL,
		    "invalid --gateway \"%.200s\": expected NAMESPACE/LABEL=VALUE, such as %s",
		    gateway, ISTIO_GATEWAY);
	/* With one name, the filter of a second gateway would replace that of the first. */
	for (size_t i = 0; i < value.len; i++)
		name[i] = isalnum((unsigned char)value.p[i]) ?
		    (char)tolower((unsigned char)value.p[i]) :
		    '-';
	template_substitute(text, "GATEWAY", "_NAME", str_from(name, value.len));
	template_substitute(text, "GATEWAY", "_NAMESPACE", namespace);
	template_substitute(text, "GATEWAY", "_LABEL", label);
	template_substitute(text, "GATEWAY", "_VALUE", value);
	return OK;
}

/* Appends the target's part. A circuit's part calls it through an abstract socket, because a front
 * end has only one log line. The target thus never counts a call that the circuit rejects. */
static enum err
add_queue(struct arena *arena, const struct proxy *proxy, const struct integrate_options *o,
    struct buf *text, struct diag *diag)
{
	const char *slash = strrchr(o->target, '/'), *ingress = "@LISTEN@";
	const char *backend = slash != NULL ? slash + 1 : o->target;
	int timeout_ms = (int)(o->client_timeout_ns / NS_PER_MS);

	if (o->circuit != NULL) {
		ingress = "abns@regent-@LISTEN@";
		substitute(text, "UPSTREAM", ingress);
		buf_add_byte(text, '\n');
	}
	buf_add_str(text, topic_file_text(proxy->queue_template));
	select_lines(text, STR("@IF_POOL@"), has_pool(o));
	select_lines(text, STR("@IF_DNS@"), !has_pool(o));
	substitute(text, "INGRESS", ingress);
	substitute(text, "BACKEND", backend);
	substitute(text, "CONCURRENCY", arena_printf(arena, "%u", (unsigned)o->concurrency));
	substitute(text, "QUEUE_TIMEOUT",
	    arena_printf(arena, "%dms", timeout_ms * QUEUE_PERCENT / 100));
	substitute(text, "SERVER_TIMEOUT",
	    arena_printf(arena, "%dms", MAX(timeout_ms, (int)SERVER_TIMEOUT_MIN_MS)));
	if (!has_pool(o))
		return substitute_address(text, "REPLICAS", "--replicas", o->replicas,
		    HOST_REPLICAS, diag);
	substitute(text, "REPLICAS", o->replicas);
	substitute(text, "STATE", state_path(arena, o->replicas, backend));
	return OK;
}

static enum err
generate(struct arena *arena, const struct proxy *proxy, const struct integrate_options *o,
    struct buf *text, struct diag *diag)
{
	struct str forwarded = topic_file_text("haproxy_forwarded.cfg.in");
	enum err e = OK;

	if (o->circuit != NULL || proxy->is_gateway)
		buf_add_str(text, topic_file_text(proxy->template));
	include_envoy_filters(text, proxy, o->access_control);
	if (proxy->is_gateway)
		e = substitute_gateway(text, o->gateway, diag);
	if (o->circuit != NULL) {
		e = check_key("--circuit", o->circuit, diag);
		substitute(text, "CIRCUIT", o->circuit);
		template_substitute(text, "FORWARDED", "", forwarded);
	}
	if (e == OK && o->replicas != NULL)
		e = add_queue(arena, proxy, o, text, diag);
	/* Behind a circuit, the target's part does not see the client's address. */
	template_substitute(text, "FORWARDED", "", o->circuit == NULL ? forwarded : STR(""));
	if (e == OK && o->target != NULL) {
		e = check_key("--target", o->target, diag);
		substitute(text, "TARGET", o->target);
	}
	select_lines(text, STR("@IF_TARGET@"), o->target != NULL);
	select_lines(text, STR("@IF_REMOTE@"), is_remote(o->agent));
	template_substitute(text, "READ_BODY", "", topic_file_text("haproxy_body.cfg.in"));
	substitute(text, "STREAM_TYPES", STREAM_TYPES);
	if (e == OK)
		e = substitute_address(text, "LISTEN", "--listen", o->listen, HOST_IP, diag);
	if (e == OK)
		e = substitute_address(text, "UPSTREAM", "--upstream", o->upstream, HOST_ANY, diag);
	if (e == OK)
		e = substitute_address(text, "AGENT", "--agent", o->agent, proxy->agent_rule, diag);
	if (e == OK)
		e = substitute_address(text, "METRICS", "--metrics", o->metrics,
		    proxy->metrics_rule, diag);
	return e;
}

static enum exit_code
integrate_run(const struct call *call)
{
	const struct integrate_options *given = call->options;
	const struct proxy *proxy = NULL;
	struct integrate_options o;
	struct diag diag = { 0 };
	struct buf text = { 0 };
	const char *error;
	enum err e;

	for (size_t i = 0; i < ARRAY_LEN(proxies); i++)
		if (strcmp(call->args[0], proxies[i].name) == 0)
			proxy = &proxies[i];
	if (proxy == NULL)
		return command_usage(call->command, "unknown proxy \"%s\": expected %s",
		    call->args[0], call->command->arguments);
	error = flags_error(proxy, given);
	if (error != NULL)
		return command_usage(call->command, "%s", error);
	o = with_defaults(proxy, *given);
	if (strcmp(o.listen, o.upstream) == 0)
		return command_usage(call->command,
		    "--listen and --upstream are both %s, so the proxy would forward to itself",
		    o.listen);
	e = generate(call->arena, proxy, &o, &text, &diag);
	if (e == OK)
		command_print(&text);
	buf_fini(&text);
	return e == OK ? EXIT_OK : command_usage(call->command, "%s", diag.text);
}

const struct command command_integrate = {
	.name = "integrate",
	.arguments = "envoy|nginx|haproxy|istio",
	.args_min = 1,
	.args_max = 1,
	.summary = "Print a proxy configuration for a circuit or a target",
	.about =
	    "With --circuit, the proxy returns 503 with Retry-After while the circuit is open, "
	    "reports outcomes to the agent, and allows all requests if the agent is down. With "
	    "--target, it counts calls when they arrive, and HAProxy lets them wait until a "
	    "replica has room. For istio, it prints an EnvoyFilter that adds the circuits to a "
	    "gateway. The command needs no controller. See regent help proxies.",
	.options = integrate_table,
	.defaults = &(const struct integrate_options){ .client_timeout_ns = -1 },
	.options_size = sizeof(struct integrate_options),
	.run = integrate_run,
};
