/* regent integrate: prints a proxy configuration from a compiled-in template. Values are
 * restricted to characters that need no escaping in any of the proxies' languages. */
#include "base/name_validation.h"
#include "cli/core/command.h"
#include "cli/manual/topics.h"
#include "net/net.h"

struct integrate_options {
	const char *circuit, *listen, *upstream, *agent;
};

#define AT(field) offsetof(struct integrate_options, field)
static const struct option integrate_table[] = {
	{ "circuit", 0, OPTION_TEXT, AT(circuit), "NAME",
	    "Guard requests with this circuit, given by name or key (required)", NULL },
	{ "listen", 0, OPTION_TEXT, AT(listen), "IP:PORT",
	    "Accept requests on this address (default 127.0.0.1:10000)", NULL },
	{ "upstream", 0, OPTION_TEXT, AT(upstream), "HOST:PORT",
	    "Forward requests to this service (default 127.0.0.1:8080)", NULL },
	{ "agent", 0, OPTION_TEXT, AT(agent), "HOST:PORT",
	    "Use this grpc-address of the agent for Envoy (default 127.0.0.1:7421), or this "
	    "http-address for the others (default 127.0.0.1:7420)",
	    NULL },
	{ 0 },
};
#undef AT

/* Matches the content types of streams, like proxy_is_stream_type(), and those of gRPC. */
#define STREAM_TYPES \
	"(text/event-stream|application/(x-)?(grpc|ndjson|jsonl|json-seq|stream[+]json))"

enum host_rule { HOST_ANY, HOST_IP, HOST_LOOPBACK };

static const struct proxy {
	const char *name, *template, *agent;
	enum host_rule agent_rule;
} proxies[] = {
	{ "envoy", "envoy.yaml.in", "127.0.0.1:7421", HOST_ANY },
	{ "nginx", "nginx.conf.in", "127.0.0.1:7420", HOST_LOOPBACK },
	{ "haproxy", "haproxy.cfg.in", "127.0.0.1:7420", HOST_LOOPBACK },
};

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
		    "%s must be a loopback address, because this proxy reports without "
		    "authentication: run an agent on its host",
		    flag);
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

/* Validates a circuit's key, or a suffix of it. */
static enum err
check_circuit(const char *name, struct diag *diag)
{
	enum { KEY_SEGMENTS = 4 };

	for (unsigned i = 0; i < KEY_SEGMENTS; i++) {
		size_t len = strcspn(name, "/");
		enum err e = name_check(NAME_ID, str_from(name, len), "--circuit", diag);

		if (e != OK || name[len] == '\0')
			return e;
		name += len + 1;
	}
	return err_set(diag, ERR_INVAL, "--circuit must be NAME or REGION/NAMESPACE/circuit/NAME");
}

static enum exit_code
integrate_run(const struct call *call)
{
	const struct integrate_options *o = call->options;
	const struct proxy *proxy = NULL;
	struct diag diag = { 0 };
	struct buf text = { 0 };
	enum err e;

	for (size_t i = 0; i < ARRAY_LEN(proxies); i++)
		if (strcmp(call->args[0], proxies[i].name) == 0)
			proxy = &proxies[i];
	if (proxy == NULL)
		return command_usage(call->command, "unknown proxy \"%s\": expected %s",
		    call->args[0], call->command->arguments);
	if (o->circuit == NULL)
		return command_usage(call->command, "--circuit is required");
	if (strcmp(o->listen, o->upstream) == 0)
		return command_usage(call->command,
		    "--listen and --upstream are both %s, so the proxy would forward to itself",
		    o->listen);
	buf_add_str(&text, topic_file_text(proxy->template));
	e = check_circuit(o->circuit, &diag);
	if (e == OK)
		e = substitute_address(&text, "LISTEN", "--listen", o->listen, HOST_IP, &diag);
	if (e == OK)
		e = substitute_address(&text, "UPSTREAM", "--upstream", o->upstream, HOST_ANY,
		    &diag);
	if (e == OK)
		e = substitute_address(&text, "AGENT", "--agent",
		    o->agent != NULL ? o->agent : proxy->agent, proxy->agent_rule, &diag);
	if (e == OK) {
		template_substitute(&text, "CIRCUIT", "", str_from_c(o->circuit));
		template_substitute(&text, "STREAM_TYPES", "", STR(STREAM_TYPES));
		command_print(&text);
	}
	buf_fini(&text);
	return e == OK ? EXIT_OK : command_usage(call->command, "%s", diag.text);
}

const struct command command_integrate = {
	.name = "integrate",
	.arguments = "envoy|nginx|haproxy",
	.args_min = 1,
	.args_max = 1,
	.summary = "Print a proxy configuration for a circuit",
	.about =
	    "The proxy returns 503 with Retry-After while the circuit is open, reports outcomes to "
	    "the agent, and allows all requests if the agent is down. The command needs no "
	    "controller. See regent help proxies.",
	.options = integrate_table,
	.defaults = &(const struct integrate_options){ .listen = "127.0.0.1:10000",
	    .upstream = "127.0.0.1:8080" },
	.options_size = sizeof(struct integrate_options),
	.run = integrate_run,
};
