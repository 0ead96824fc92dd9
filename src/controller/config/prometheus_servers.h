/* The Prometheus servers that targets may query, and their credentials. All
 * functions are thread-safe. */
#pragma once

#include "net/http/client.h"

enum { PROMETHEUS_SERVERS_MAX = 256 };

/* The strings borrow from the configuration. Unset ones are empty. */
struct prometheus_server {
	struct str name, url;
	struct str headers, token, pki; /* Paths. */
	struct str allow; /* "REGION/NAMESPACE,...", in which "*" is any. */
};

struct prometheus_servers {
	struct prometheus_server items[PROMETHEUS_SERVERS_MAX];
	size_t n;
};

struct prometheus_credentials {
	const char *headers[HTTP_HEADERS_MAX + 1];
	const char *ca, *certificate, *key; /* Paths, or NULL. */
};

/* Parses "NAME URL [OPTION=VALUE]...". Returns ERR_INVAL without quoting the entry. */
MUST_CHECK enum err prometheus_server_parse(struct str entry, struct prometheus_server *ret,
    struct diag *diag);

/* Appends a server, after checking its URL and that its credentials can be read. */
MUST_CHECK enum err prometheus_servers_add(struct prometheus_servers *servers,
    const struct prometheus_server *server, struct diag *diag);

/* Finds the first server called `name` (empty for "default") that the target `key`
 * may use. Returns ERR_NOTFOUND, with a message for the target's author. */
MUST_CHECK enum err prometheus_servers_find(const struct prometheus_servers *servers,
    struct str name, struct str key, const struct prometheus_server **ret, struct diag *diag);

/* Reads the server's current credentials from its files into `arena`. */
MUST_CHECK enum err prometheus_credentials_read(const struct prometheus_server *server,
    struct arena *arena, struct prometheus_credentials *ret, struct diag *diag);

/* Returns a deep copy in `arena`, which stays valid across a configuration reload. */
const struct prometheus_servers *prometheus_servers_copy(struct arena *arena,
    const struct prometheus_servers *servers);
