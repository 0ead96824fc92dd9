/* One-time global initialization of libcurl, shared by the HTTP client and by
 * Rego's http.send. */
#pragma once

#include <curl/curl.h>

#include "base/macros.h"

/* Calls curl_global_init() once per process and returns whether it succeeded.
 * Call this before any other libcurl function. Thread-safe. */
[[nodiscard]] bool libcurl_init(void);

/* Replaces the system's CAs by the file in SSL_CERT_FILE, if that is set, for servers and for
 * HTTPS proxies. The program curl reads that variable, but its library does not. */
void libcurl_apply_ssl_cert_file(CURL *easy);
