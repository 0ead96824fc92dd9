/* Watches the expiry of the certificate files that a daemon uses besides its own
 * certificate. A process has one watcher. Call all functions on the event loop. */
#pragma once

#include "net/io/background_task.h"
#include "value/value.h"

enum cert_file_kind {
	CERT_FILE_ISSUER,
	CERT_FILE_CLIENT, /* a client certificate */
	CERT_FILE_CA,
	CERT_FILE_CA_AT_START, /* a CA that the daemon does not read again */
};

struct cert_files;

/* Adds the file of the configuration key `key`, a static string. Ignores an empty path. */
void cert_files_add(struct cert_files *files, const char *key, const char *path,
    enum cert_file_kind kind);

/* Adds the CA and the client certificate that a server's description names, if any. */
void cert_files_add_service(struct cert_files *files, const char *key, struct str description);

/* Adds the files of `config`. It is called for every poll, since a reload can change them. */
typedef void cert_files_list_fn(struct cert_files *files, const void *config);

/* Reads the files, and then polls them in the background. `config` must outlive the watcher. */
void cert_files_watch(uv_loop_t *loop, cert_files_list_fn *list, const void *config);

/* Stops the watcher, if there is one. */
void cert_files_unwatch(void);

/* Returns the files that have expired or expire soon, as an array of NODE_CERTIFICATE
 * (api/node_status.h) in `arena`. A file that is missing or invalid is not listed. */
struct value cert_files_describe(int64_t wall_ns, struct arena *arena);
