/* regentd's configuration: one table, which the file, the command line, the
 * help and the manual page are made of.
 *
 * What would show only when a member is needed, such as one that is not among
 * its own peers, is refused here, before anything is opened. */
#include "controller/config/config.h"

#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

enum { PULL_TOKEN_MAX = 8 << 10 }; /* bytes of its file */

#define KEY(name, type, field, fallback, min, max, unit, help) \
	{ name, CONFIG_##type, offsetof(struct controller_config, field), \
	    fallback, min, max, unit, help }

/* What has no default, with an example. */
#define KEY_LIKE(name, type, field, min, max, example, help) \
	{ name, CONFIG_##type, offsetof(struct controller_config, field), \
	    NULL, min, max, "", help, example }

static const struct config_key controller_keys[] = {
	KEY_LIKE("id", NUMBER, id, 1, UINT32_MAX, "1",
	    "This member's number; whoever replaces it has the same."),
	KEY("data-dir", TEXT, directory, "/var/lib/regentd", 0, 0, "",
	    "Where state and log are kept."),
	KEY("cluster", TEXT, cluster_name, "regent", 0, 0, "",
	    "The cluster's name, the same at all members."),
	KEY_LIKE("peers", TEXTS, peers, 0, 0,
	    "1=127.0.0.1:7414, 2=127.0.0.1:7424, 3=127.0.0.1:7434",
	    "The members to begin with, this one too: ID=HOST:PORT. Who they "
	    "are later, says the cluster."),
	KEY("peer-address", TEXT, peer_address, NULL, 0, 0, "",
	    "Where to listen for members, if not as in peers."),
	KEY("admin-socket", TEXT, admin_socket, "/run/regentd/admin.sock", 0, 0,
	    "", "The Unix socket that `regent` talks to."),
	KEY("admin-address", TEXT, operator_address, "", 0, 0, "",
	    "Where operators on other machines are heard, with regent "
	    "--server: HOST:PORT, needs pki; empty for nowhere."),
	KEY("feed-address", TEXT, feed_address, "tcp://127.0.0.1:7410", 0, 0,
	    "", "Where agents subscribe."),
	KEY("ask-address", TEXT, ask_address, "tcp://127.0.0.1:7411", 0, 0, "",
	    "Where agents ask."),
	KEY("report-address", TEXT, report_address, "tcp://127.0.0.1:7412", 0,
	    0, "", "Where agents report."),
	KEY("http-address", TEXT, http_address, "127.0.0.1:7413", 0, 0, "",
	    "Where a browser finds the page that shows how all stands, and "
	    "others /metrics, /health and /v1/regent/overview; empty for nowhere. "
	    "Beyond loopback over TLS, with pki: all but /health takes a "
	    "certificate or a token. Agents enrol there, see regent agent "
	    "token."),
	KEY("grpc-address", TEXT, grpc_address, "", 0, 0, "",
	    "Where others ask by gRPC, as 127.0.0.1:7416; empty for nowhere. "
	    "Who may is said by the same keys as for http-address."),
	KEY("http-tokens", TEXT, http_tokens, "", 0, 0, "",
	    "The file with tokens for that, ROLE TOKEN in each line, where the "
	    "role is viewer; empty for none."),
	KEY_LIKE("http-hosts", TEXTS, http_hosts, 0, 0, "regent.example",
	    "Names by which others ask there, besides this machine's and its "
	    "certificate's."),
	KEY("front-proxy", TEXT, front_proxy, "", 0, 0, "",
	    "The authority of Kubernetes' front proxy, in PEM, so that its API "
	    "server may ask http-address for external metrics; empty for none. "
	    "It is requestheader-client-ca-file of the ConfigMap "
	    "extension-apiserver-authentication in kube-system."),
	KEY("front-proxy-name", TEXT, front_proxy_name, "front-proxy-client", 0,
	    0, "", "The common name of its certificate: that of "
	    "requestheader-allowed-names."),
	KEY("anonymous-data-api", BOOL, http_data, "false", 0, 0, "",
	    "Let everybody on this machine read the policies and documents of "
	    "all regions there, by OPA's REST API, as --dev does. Else that "
	    "takes a certificate or user with a role, or a token."),
	KEY("authorization", BOOL, authorization, "false", 0, 0, "",
	    "The bundle's data.system.authz.allow judges each request to OPA's "
	    "REST API, as with OPA's --authorization=basic; a bearer token is "
	    "input.identity. Roles are asked first, and alone for "
	    "writes of documents."),
	KEY("prometheus-url", TEXT, prometheus_url, "", 0, 0, "",
	    "The server that the queries of targets are asked of: "
	    "http://HOST:PORT; empty for none."),
	KEY_LIKE("pull-allowlist", TEXTS, pull_networks, 0, 0,
	    "10.1.0.0/16, 192.0.2.7",
	    "What data pull and bundle pull may reach, and nothing else; "
	    "without it all but this machine, link-local addresses and those "
	    "where clouds keep secrets."),
	KEY_LIKE("pull-tokens", TEXTS, pull_tokens, 0, 0,
	    "https://bundles.example/ /etc/regent/bundles.token",
	    "Bearer tokens for these: URL FILE. Whatever begins with the URL, "
	    "which ends with a slash, is asked with the token in the file."),
	KEY("pki-dir", TEXT, pki, "", 0, 0, "",
	    "The folder with this member's certificate, see regent pki issue; "
	    "empty for none: all members must be on this machine, and agents "
	    "are who they say."),
	KEY("insecure", BOOL, insecure, "false", 0, 0, "",
	    "Let HTTP, and agents where there are no certificates, come from "
	    "other machines, in the clear."),
#include "opa/decision_log/keys.def"
#include "net/http/keys.def"
	KEY("decision-log-ticks", BOOL, log_ticks, "false", 0, 0, "",
	    "Log what each tick decided of each target and circuit, not only "
	    "what changed one."),
	KEY("log-format", TEXT, log_format, "text", 0, 0, "",
	    "text or json, on standard error."),
	KEY("verbose", BOOL, verbose, "false", 0, 0, "",
	    "Log what only a developer wants to read."),
	KEY("db-max-size", NUMBER, map_mib, "1024", 16, 1 << 20, "MiB",
	    "The most that the state may hold; allocated on disk."),
	KEY("metrics-retention-size", NUMBER, slots_mib, "4096", 0, 1 << 20, "MiB",
	    "The most that closed slots of signals may take on disk, for 7 "
	    "days; 0 for none."),
	KEY("history-retention-size", NUMBER, history_mib, "1024", 0, 1 << 20, "MiB",
	    "The most that decisions of the last 7 days may take on disk, with "
	    "what they were made of; 0 for none."),
	KEY("snapshot-entries", NUMBER, snapshot_entries, "8192", 128,
	    1 << 20, "", "Entries of the log after which a snapshot takes their "
	    "place; 32 MiB of them are enough in any case."),
	KEY("election-timeout", DURATION, election_ms, "1s", 100, 60000, "ms",
	    "Silence of the leader after which another is elected."),
	KEY("agent-ttl", DURATION, forget_s, "7d", 0, 31536000, "s",
	    "Agents that were gone for so long are forgotten; 0 for never."),
	KEY("circuit-interval", DURATION, circuit_ms, "1s", 1000, 60000, "ms",
	    "How often circuits are evaluated."),
	KEY("scaling-interval", DURATION, scale_ms, "10s", 1000, 600000, "ms",
	    "How often targets are evaluated."),
	KEY("dev", BOOL, dev, "false", 0, 0, "",
	    "One member with temporary state, to play with."),
	{ 0 },
};

static const char *const controller_words[] = { "init", "join", "rejoin",
	"recover", NULL };

static const struct config_section controller_sections[] = {
	{ "DECISION LOG",
	    "With --decision-log the controller that leads logs what it "
	    "decides of targets and circuits: path is the package that was "
	    "asked, input what that saw, result the decision. " LEDGER_MANUAL,
	    LEDGER_EXAMPLE },
	{ "METRICS FOR A COLLECTOR", EXPORT_MANUAL, EXPORT_EXAMPLE },
	{ 0 },
};

const struct config_program controller_program = {
	.name = "regentd",
	.summary = "a controller of Regent",
	.about = "A member of a cluster of controllers: it keeps bundles, "
	    "targets and circuits in a replicated state, evaluates the "
	    "policies of each region over the reports of agents while it "
	    "leads, and publishes what was decided. regentd init creates a "
	    "member's directory once; a directory that was never initialised "
	    "does not start. regentd join does so for a member that a running "
	    "cluster lets in, with regent cluster add. regentd rejoin has a "
	    "member whose disk is damaged begin anew from the others; what it "
	    "had is kept in the folder `before` of its directory. Where a "
	    "majority is lost for good, regent cluster recover on a member "
	    "that is left, or regentd recover while that is stopped, makes its "
	    "state the one that counts: it leads alone, and others begin anew "
	    "from it. A browser at --http-address shows what needs a person, what "
	    "was decided and why, and what was changed just before. Clients of "
	    "OPA's REST API ask --http-address for the "
	    "policy of a region: POST /v1/data/PATH?region=NAME; PUT and "
	    "DELETE of /v1/data/external/PATH write documents, for operators "
	    "with a certificate. Kubernetes' HorizontalPodAutoscaler and KEDA "
	    "follow a target there: the first by the external metric "
	    "regent_desired_replicas, whose labels region, kind and target say "
	    "which, KEDA by its scaler metrics-api and GET "
	    "/v1/keda/REGION/NAMESPACE/KIND/NAME, or by its scalers external "
	    "and external-push at --grpc-address; deploy/kubernetes-hpa has the "
	    "manifests. They get an error, and no number, where it is not known "
	    "what is decided. An OPA that still runs has a region's active "
	    "bundle from there, with resource: bundles/REGION.tar.gz in its "
	    "configuration. A storage error ends the process on purpose: "
	    "have it restarted.",
	.words = controller_words,
	.keys = controller_keys,
	.aliases = DEPRECATED_CONTROLLER_KEY,
	.sections = controller_sections,
	.limits = true,
};

/* A URL that only ended with a host would give the token to whoever owns a name that
 * begins so: https://bundles.example.net. */
static enum err
check_pull_token(const char *text, struct diag *diag)
{
	const char *space = strchr(text, ' ');
	const char *host = strstr(text, "://");

	if (space != NULL && host != NULL && host < space && space[-1] == '/' &&
	    memchr(host + 3, '/', (size_t)(space - host) - 3) != NULL &&
	    space[1] == '/')
		return OK;
	return err_set(diag, ERR_INVAL, "pull-tokens: %s is not URL FILE, such "
	    "as https://bundles.example/ /etc/regent/bundles.token", text);
}

/* Could it lead out of the folder that it begins with? */
static bool
climbs(const char *url)
{
	return strstr(url, "/..") != NULL || strstr(url, "%2e") != NULL ||
	    strstr(url, "%2E") != NULL;
}

enum err
pull_token(const struct controller_config *config, const char *url,
    struct arena *arena, const char **ret, struct diag *diag)
{
	struct buf text = { 0 };
	const char *file = NULL;
	enum err e;

	for (size_t i = 0; file == NULL && i < config->pull_tokens.n; i++) {
		const char *row = config->pull_tokens.items[i];
		size_t len = strcspn(row, " ");

		if (strncmp(row, url, len) == 0)
			file = row + len + 1;
	}
	*ret = NULL;
	if (file == NULL)
		return OK;
	if (climbs(url))
		return err_set(diag, ERR_INVAL, "%s: a path with .. gets no "
		    "token of pull-tokens", url);
	e = file_read(file, PULL_TOKEN_MAX, &text, diag);
	while (text.len > 0 && strchr("\r\n", text.data[text.len - 1]) != NULL)
		text.len--;
	for (size_t i = 0; e == OK && i < MAX(text.len, (size_t)1); i++)
		if (text.len == 0 || text.data[i] <= ' ' || text.data[i] > '~')
			e = err_set(diag, ERR_INVAL, "%s: one token is due",
			    file);
	if (e == OK)
		*ret = arena_strndup(arena, text.data, text.len);
	buf_fini(&text);
	return e;
}

static enum err
parse_peer(const char *text, struct cluster_peer *peer, struct diag *diag)
{
	const char *equals = strchr(text, '=');
	char *end;
	unsigned long long id = strtoull(text, &end, 10);

	if (equals == NULL || end != equals || *text < '0' || *text > '9' ||
	    id == 0 || strlen(equals + 1) >= sizeof(peer->address))
		return err_set(diag, ERR_INVAL, "peers: %s is not ID=HOST:PORT",
		    text);
	peer->id = id;
	IGNORE_RESULT(snprintf(peer->address, sizeof(peer->address), "%s",
	    equals + 1));
	return OK;
}

static enum err
parse_members(struct controller_config *config, struct diag *diag)
{
	bool self = false;
	size_t i, k;
	enum err e;

	if (config->peers.n == 0 || config->peers.n > CLUSTER_MEMBERS_MAX)
		return err_set(diag, ERR_INVAL,
		    "peers: name 1 to %d members, this one too",
		    CLUSTER_MEMBERS_MAX);
	for (i = 0; i < config->peers.n; i++) {
		e = parse_peer(config->peers.items[i], &config->members[i],
		    diag);
		if (e != OK)
			return e;
		for (k = 0; k < i; k++)
			if (config->members[k].id == config->members[i].id)
				return err_set(diag, ERR_INVAL,
				    "peers: member %llu is there twice",
				    (unsigned long long)config->members[i].id);
		self |= config->members[i].id == config->id;
	}
	if (!self)
		return err_set(diag, ERR_INVAL, "peers: member %llu (id) is "
		    "not among them", (unsigned long long)config->id);
	config->n_members = config->peers.n;
	return OK;
}

enum err
controller_config_check(struct controller_config *config, struct diag *diag)
{
	enum log_format format;
	struct diag inner = { 0 };

	if (!log_format_parse(config->log_format, &format))
		return err_set(diag, ERR_INVAL,
		    "log-format: %s is neither text nor json",
		    config->log_format);
	if (config->prometheus_url[0] != '\0' &&
	    ((strncmp(config->prometheus_url, "http://", 7) != 0 &&
	    strncmp(config->prometheus_url, "https://", 8) != 0) ||
	    str_ends_with(str_from_c(config->prometheus_url), STR("/"))))
		return err_set(diag, ERR_INVAL, "prometheus-url: %s is not "
		    "http://HOST:PORT without a slash at its end",
		    config->prometheus_url);
	if (config->operator_address[0] != '\0' && config->pki[0] == '\0')
		return err_set(diag, ERR_INVAL, "admin-address: only those "
		    "with a certificate are heard there, so --pki-dir is due");
	for (size_t i = 0; i < config->pull_networks.n; i++)
		if (reach_add(&config->pull_reach,
		    config->pull_networks.items[i], &inner) != OK)
			return err_set(diag, ERR_INVAL, "pull-allowlist: %s",
			    inner.text);
	for (size_t i = 0; i < config->pull_tokens.n; i++)
		if (check_pull_token(config->pull_tokens.items[i], diag) != OK)
			return ERR_INVAL;
	if (config->id == 0)
		return err_set(diag, ERR_INVAL,
		    "id: missing: a member needs its id and peers");
	if (config->scale_ms % 1000 != 0 || config->circuit_ms % 1000 != 0)
		return err_set(diag, ERR_INVAL, "intervals are whole seconds");
	return parse_members(config, diag);
}

enum err
controller_config_dev(struct arena *arena, struct controller_config *config,
    struct diag *diag)
{
	static const char *peer = "1=127.0.0.1:1"; /* nobody asks there */
	static const char *anywhere = "::/0";
	const char *parent = getenv("TMPDIR");
	char *dir = arena_printf(arena, "%s/regentd-dev-XXXXXX",
	    parent == NULL || parent[0] == '\0' ? "/tmp" : parent);

	if (mkdtemp(dir) == NULL)
		return err_errno(diag, dir);
	config->directory = dir;
	config->temporary = true;
	config->http_data = true;
	/* Each is a cluster of its own, which agents of an earlier one know. */
	if (strcmp(config->cluster_name, "regent") == 0)
		config->cluster_name = strrchr(dir, '/') + 1;
	config->id = 1;
	config->map_mib = 64;
	if (config->pull_networks.n == 0) /* on this machine is what one plays with */
		config->pull_networks = (struct config_texts){ &anywhere, 1 };
	/* One member has nobody to listen to: any port that is free will do. */
	config->peers = (struct config_texts){ &peer, 1 };
	if (config->peer_address == NULL)
		config->peer_address = "127.0.0.1:0";
	if (strcmp(config->admin_socket, "/run/regentd/admin.sock") == 0)
		config->admin_socket = arena_printf(arena, "%s/admin.sock",
		    dir);
	return OK;
}
