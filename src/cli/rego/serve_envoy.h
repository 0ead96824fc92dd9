/* The envoy_ext_authz_grpc plugin of `regent run --server`. Event loop thread only. */
#pragma once

#include "cli/rego/opa_settings.h"

struct envoy_plugin;

/* Serves Envoy's ext_authz protocol in plaintext at `address`, with `n_threads`
 * workers. The pointers must outlive the plugin. Fails like grpc_server_new(). */
[[nodiscard]] enum err envoy_plugin_new(uv_loop_t *loop, const char *address,
    const struct envoy_settings *settings, struct opa *opa, unsigned n_threads,
    struct envoy_plugin **ret, struct diag *diag);

/* Cancels all calls and frees the plugin. Accepts NULL. */
void envoy_plugin_free(struct envoy_plugin *plugin);
