/* The agent's `ingress-proxies` key: the pods at which agent/polled_metrics counts calls. */
#pragma once

#include "agent/config/config.h"
#include "api/row/dialect.h"

enum { INGRESS_PROXIES_MAX = 32 }; /* Entries of the key. Each may select many pods. */

struct ingress_proxy {
	const struct ingress_dialect *dialect;
	const char *namespace, *selector;
	unsigned port;
};

struct ingress_proxies {
	struct ingress_proxy items[INGRESS_PROXIES_MAX];
	size_t n;
};

/* Validates and parses the proxies. The result borrows only from `arena`. Returns ERR_INVAL or
 * ERR_LIMIT with the entry and its field. */
[[nodiscard]] enum err ingress_proxies_parse(struct arena *arena, const struct agent_config *config,
    struct ingress_proxies *ret, struct diag *diag);

/* Returns a copy of `namespaces`, which are separated by commas, with those of the proxies in a
 * valid configuration. The empty list stands for all, and stays empty. Free it with mem_free(). */
char *ingress_proxies_add_namespaces(const struct agent_config *config, const char *namespaces);
