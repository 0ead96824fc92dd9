/* regentd's configuration, checked. */
#pragma once

#include "storage/raft/node.h"
#include "daemon/daemon.h"
#include "daemon/otlp_exporter.h"
#include "net/http/http.h"
#include "opa/decision_log/logger.h"

struct controller_config {
	/* As written. */
	uint64_t id;
	const char *directory;
	const char *cluster_name;
	struct config_texts peers; /* "ID=HOST:PORT" */
	const char *peer_address; /* NULL = this member's in `peers` */
	const char *admin_socket;
	const char *operator_address; /* "" = none */
	const char *feed_address; /* nng URLs, for agents */
	const char *ask_address;
	const char *report_address;
	const char *http_address; /* "" = none */
	const char *grpc_address; /* "" = none */
	const char *http_tokens; /* "" = none */
	struct config_texts http_hosts;
	const char *front_proxy; /* a file; "" = none */
	const char *front_proxy_name;
	bool authorization; /* data.system.authz.allow judges the REST API */
	bool http_data; /* for everybody on this machine */
	const char *prometheus_url; /* "" = none */
	struct config_texts pull_networks; /* none = all but the special ones */
	struct config_texts pull_tokens; /* "URL FILE" */
	struct ledger_config log; /* as written */
	struct export_config otlp;
	bool log_ticks;
	const char *log_format;
	const char *pki; /* "" = none */
	bool insecure;
	bool dev;
	bool verbose;
	uint64_t map_mib, slots_mib, history_mib;
	uint64_t snapshot_entries;
	uint64_t election_ms;
	uint64_t circuit_ms, scale_ms; /* ticks */
	uint64_t forget_s; /* agents that are gone; 0 = never */
	/* Made of it. */
	struct cluster_peer members[CLUSTER_MEMBERS_MAX];
	size_t n_members;
	struct reach pull_reach;
	bool temporary; /* the directory was made for --dev */
	char **argv; /* of this process, to be started with again */
};

extern const struct config_program controller_program;

/* Checks what the table cannot, and fills members. */
MUST_CHECK enum err controller_config_check(struct controller_config *config,
    struct diag *diag);
/* The token that a server of documents or bundles wants, from the first of pull_tokens
 * whose URL begins the one that is asked; NULL = none. Files are read each time, for
 * tokens change. */
MUST_CHECK enum err pull_token(const struct controller_config *config,
    const char *url, struct arena *arena, const char **ret, struct diag *diag);
/* What --dev means: one member, a temporary directory, free ports. */
MUST_CHECK enum err controller_config_dev(struct arena *arena,
    struct controller_config *config, struct diag *diag);
