/* regent run --server: policies and data over HTTP. */
#pragma once

#include "cli/rego/opa_config.h"
#include "cli/rego/loader.h"
#include "cli/rego/file_watch.h"

struct serve_options {
	bool on;
	struct option_list addresses;
	const char *pki, *tokens;
	struct option_list hosts;
	bool insecure, decision_ids;
	struct configuration_options config;
	unsigned authentication, authorization;
};

extern const char *const serve_authentications[];
extern const char *const serve_authorizations[];

/* The rows of run's table for the member `field` of its `type`. */
#define SERVE_OPTIONS(type, field) \
	{ "server", 's', OPTION_FLAG, offsetof(type, field.on), NULL, \
	    "answers OPA's REST API over HTTP instead", NULL }, \
	{ "addr", 'a', OPTION_LIST, offsetof(type, field.addresses), \
	    "ADDRESS", "where the server listens (localhost:8181): HOST:PORT or " \
	    "unix://PATH; may be repeated", NULL }, \
	{ "authentication", 0, OPTION_CHOICE, \
	    offsetof(type, field.authentication), "SCHEME", \
	    "token: policies see the bearer token as input.identity", \
	    serve_authentications }, \
	{ "authorization", 0, OPTION_CHOICE, \
	    offsetof(type, field.authorization), "SCHEME", \
	    "basic: data.system.authz.allow says which requests are answered", \
	    serve_authorizations }, \
	{ "decision-ids", 0, OPTION_FLAG, offsetof(type, field.decision_ids), \
	    NULL, "gives each answer of the server a decision_id", NULL }, \
	CONFIGURATION_OPTIONS(type, field.config, \
	    "where the server's decision_logs go, and its caching", \
	    "decision_logs.console=true"), \
	{ "pki", 0, OPTION_TEXT, offsetof(type, field.pki), "FOLDER", \
	    "certificate and key, with which other machines are served", NULL }, \
	{ "http-tokens", 0, OPTION_TEXT, offsetof(type, field.tokens), "FILE", \
	    "tokens that other machines may show", NULL }, \
	{ "http-hosts", 0, OPTION_WORDS, offsetof(type, field.hosts), \
	    "NAME,...", "names by which others ask for this server", NULL }, \
	{ "insecure", 0, OPTION_FLAG, offsetof(type, field.insecure), NULL, \
	    "serves other machines in the clear", NULL }

/* How the command line's paths are read. */
typedef enum err serve_read_fn(const struct call *call, struct arena *arena,
    struct policy_bundles *bundles, struct load *ret,
    struct rego_errors *errors);

/* Serves until it is told to stop. With `*watch` (or NULL) files that have changed are
 * read again; it may be another one at the end. */
enum exit_code serve_run(const struct call *call,
    const struct serve_options *options, enum rego_version version,
    serve_read_fn *read, struct watch **watch);
