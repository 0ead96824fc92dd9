/* The parts of --check that both daemons share. Nothing here binds, locks or writes. */
#pragma once

#include "daemon/daemon.h"
#include "net/http/http.h"

struct preflight_listener {
	const char *key;
	const char *address; /* "" if the listener is disabled. */
};

/* Prefixes the error in `diag` with the key that caused it, unless `e` is OK. Returns `e`. */
[[nodiscard]] enum err preflight_for_key(const char *key, enum err e, struct diag *diag);

/* Validates the keys http-address, grpc-address and http-tokens. `config` has the HTTP
 * address and the credentials. */
[[nodiscard]] enum err preflight_http(struct http_listener_config config, const char *grpc_address,
    struct diag *diag);

/* Returns ERR_INVAL if two listeners would bind the same TCP port. Appends a sentence
 * with the ports to `summary`, which may be NULL. */
[[nodiscard]] enum err preflight_ports(const struct preflight_listener listeners[], size_t n,
    struct buf *summary, struct diag *diag);

/* Returns ERR_INVAL unless the certificate is valid now, and appends a sentence with its
 * expiry. Does nothing if `pki` or `summary` is NULL. */
[[nodiscard]] enum err preflight_expiry(const struct pki *pki, struct buf *summary,
    struct diag *diag);

/* Returns ERR_INVAL unless the command is empty or execvp() would find its program. */
[[nodiscard]] enum err preflight_command(const char *key, const struct config_list *command,
    struct diag *diag);

/* Returns ERR_INVAL if a file is in the way of the directory, which need not exist. */
[[nodiscard]] enum err preflight_directory(const char *key, const char *path, struct diag *diag);
