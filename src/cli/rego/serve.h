/* regent run --server: a standalone server for OPA's REST API. */
#pragma once

#include "cli/rego/opa_config.h"
#include "cli/rego/loader.h"
#include "cli/rego/file_watch.h"

struct serve_options {
	bool on;
	struct option_list addresses, diagnostic_addresses;
	const char *tls_cert, *tls_key, *tls_ca;
	unsigned tls_version;
	uint64_t ready_s, shutdown_wait_s, shutdown_grace_s;
	const char *pki, *tokens;
	struct option_list hosts;
	bool insecure, decision_ids;
	struct opa_config_options config;
	unsigned authentication, authorization;
};

enum { SERVE_GRACE_S = 10 }; /* the default of shutdown_grace_s */

extern const char *const serve_tls_versions[];
extern const char *const serve_authentications[];
extern const char *const serve_authorizations[];

/* clang-format off */
/* Option table rows for the member `field` of the options struct `type`. */
#define SERVE_OPTIONS(type, field) \
	{ "server", 's', OPTION_FLAG, offsetof(type, field.on), NULL, \
	    "Serve OPA's REST API (required)", NULL }, \
	{ "addr", 'a', OPTION_COMMA_LIST, offsetof(type, field.addresses), \
	    "ADDRESS", "Listen on [http[s]://]HOST:PORT or unix://PATH (repeatable, " \
	    "default localhost:8181)", NULL }, \
	{ "authentication", 0, OPTION_CHOICE, \
	    offsetof(type, field.authentication), "SCHEME", \
	    "Set the authentication scheme (input.identity is the bearer " \
	    "token, or the subject of the client certificate)", \
	    serve_authentications }, \
	{ "authorization", 0, OPTION_CHOICE, \
	    offsetof(type, field.authorization), "SCHEME", \
	    "Set the authorization scheme (basic checks each request with " \
	    "data.system.authz.allow)", \
	    serve_authorizations }, \
	{ "decision-ids", 0, OPTION_FLAG, offsetof(type, field.decision_ids), \
	    NULL, "Add a decision_id to each response", NULL }, \
	OPA_CONFIG_OPTIONS(type, field.config, \
	    "bundles, decision logs and Envoy", \
	    "decision_logs.console=true"), \
	{ "diagnostic-addr", 0, OPTION_COMMA_LIST, \
	    offsetof(type, field.diagnostic_addresses), "ADDRESS", \
	    "Serve only /health and /metrics on this address (repeatable)", NULL }, \
	{ "tls-cert-file", 0, OPTION_TEXT, \
	    offsetof(type, field.tls_cert), "FILE", \
	    "Serve HTTPS with this PEM certificate", NULL }, \
	{ "tls-private-key-file", 0, OPTION_TEXT, \
	    offsetof(type, field.tls_key), "FILE", \
	    "Read the certificate's key from this PEM file", NULL }, \
	{ "tls-ca-cert-file", 0, OPTION_TEXT, \
	    offsetof(type, field.tls_ca), "FILE", \
	    "Trust these CAs for --authentication=tls", NULL }, \
	{ "min-tls-version", 0, OPTION_CHOICE, \
	    offsetof(type, field.tls_version), "VERSION", \
	    "Set the oldest TLS version for --tls-cert-file", serve_tls_versions }, \
	{ "ready-timeout", 0, OPTION_NUMBER, \
	    offsetof(type, field.ready_s), "SECONDS", \
	    "Listen only once all bundles are active, and fail after this " \
	    "time", NULL }, \
	{ "shutdown-wait-period", 0, OPTION_NUMBER, \
	    offsetof(type, field.shutdown_wait_s), "SECONDS", \
	    "Keep serving for this time after a stop signal", NULL }, \
	{ "shutdown-grace-period", 0, OPTION_NUMBER, \
	    offsetof(type, field.shutdown_grace_s), "SECONDS", \
	    "Limit the final upload of decision logs (default 10)", NULL }, \
	{ "pki-dir", 0, OPTION_TEXT, offsetof(type, field.pki), "DIR", \
	    "Serve remote clients over TLS with the certificate and key in " \
	    "this directory", NULL }, \
	{ "http-tokens", 0, OPTION_TEXT, offsetof(type, field.tokens), "FILE", \
	    "Accept the bearer tokens in this file from remote clients", NULL }, \
	{ "http-hosts", 0, OPTION_COMMA_LIST, offsetof(type, field.hosts), \
	    "NAME,...", "Accept these names in the Host header", NULL }, \
	{ "insecure", 0, OPTION_FLAG, offsetof(type, field.insecure), NULL, \
	    "Serve remote clients without TLS or authentication", NULL }
/* clang-format on */

/* Loads the paths on the command line into `arena`. With --watch it is also
 * called on a worker thread. */
typedef enum err serve_read_fn(const struct call *call, struct arena *arena,
    struct policy_bundles *bundles, struct load *ret, struct rego_errors *errors);

/* Serves until SIGINT or SIGTERM. If `*watch` is not NULL, reloads the files
 * when they change and may replace `*watch`; the caller frees it. */
enum exit_code serve_run(const struct call *call, const struct serve_options *options,
    const struct policy_options *policy, serve_read_fn *read, struct watch **watch);
