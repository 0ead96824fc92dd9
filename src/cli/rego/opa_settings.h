/* The validated settings of an OPA configuration, for `regent run --server`.
 * opa/server/config_keys.def lists the keys. */
#pragma once

#include "cli/rego/opa_config.h"
#include "cli/rego/signing_options.h"
#include "opa/server/opa.h"

enum { OPA_BUNDLES_MAX = 100 };

/* An entry of `bundles`. */
struct bundle_source {
	const char *name;
	const char *path; /* the local path of a file:// resource, or NULL */
	const struct http_service *service; /* NULL if there is a `path` */
	const char *url;
	const char *saved_in; /* the directory of the saved copy, or NULL */
	uint64_t delay_min_ms, delay_max_ms;
	unsigned long_poll_s; /* 0 without long polling */
	bool periodic;
	VEC(struct signing_options) keys; /* any of them may have signed it */
	bool must_be_signed;
};

struct envoy_settings {
	const char *address; /* NULL if the plugin is not configured */
	const char *decision;
	bool dry_run, skip_body;
};

struct status_settings {
	bool console;
	const struct http_service *service; /* may be NULL */
	const char *url;
};

struct opa_settings {
	struct value document; /* the configuration without its secrets */
	const char *decision; /* default_decision, or NULL */
	size_t cache_bytes; /* for http.send; 0 selects the default */
	VEC(struct bundle_source) bundles;
	struct opa_log log; /* without its loggers */
	struct decision_log_config console, upload; /* disabled if `to` is NULL */
	struct status_settings status;
	struct envoy_settings envoy;
};

/* Reads and validates the configuration into `arena`. Returns a file error, or
 * ERR_INVAL and names the key that is invalid or unsupported. */
[[nodiscard]] enum err opa_settings_read(struct arena *arena,
    const struct opa_config_options *options, struct opa_settings *ret, struct diag *diag);
