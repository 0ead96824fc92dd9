/* One-time global initialization of libcurl, shared by the HTTP client and by
 * Rego's http.send. */
#pragma once

#include <curl/curl.h>
#include <stdbool.h>

#include "base/macros.h"

/* Calls curl_global_init() once per process and returns whether it succeeded.
 * Call this before any other libcurl function. Thread-safe. */
MUST_CHECK bool libcurl_init(void);
