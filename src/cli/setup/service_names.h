/* Recognizes a service under the names that platforms, proxies and scrape jobs give it. */
#pragma once

#include "base/base.h"

struct service_name {
	const char *name;
	const char *scope; /* Its Compose project, Swarm stack or namespace. */
	bool is_scope_assumed; /* Neither a platform nor a label has stated the scope. */
};

/* Returns 0 if `text` is not a name of the service, and otherwise a rank that is higher for a
 * more certain match. Case and the choice of separators do not matter. */
unsigned service_name_match(struct service_name service, const char *text);

/* Returns an upstream's name without Traefik's additions, in `arena`: "web" for "web-shop@docker"
 * in the scope "shop". */
const char *service_name_of_upstream(struct arena *arena, const char *upstream, const char *scope);

/* Returns true if `name` is that of a proxy, a monitoring server or an exporter. */
bool service_name_is_infrastructure(const char *name);
