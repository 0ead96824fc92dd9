/* Creates the admin command handlers and registers their tables. */
#include "controller/handlers/handlers.h"

#include "controller/handlers/internal.h"

static const struct rpc_command *const tables[] = {
	agent_commands,
	audit_commands,
	backup_commands,
	bundle_commands,
	circuit_commands,
	data_commands,
	explain_commands,
	history_commands,
	membership_commands,
	region_commands,
	replay_commands,
	resource_commands,
	revocation_commands,
	role_commands,
	rollout_commands,
	signing_key_commands,
	status_commands,
	target_commands,
	watch_commands,
};

struct handlers *
handlers_new(const struct runtime *rt, struct replica *replica, struct rpc *rpc,
    struct windows *windows, struct prometheus *prometheus, const struct agent_registry *registry,
    const struct lease_service *leases, const struct enrollment *enrollment,
    struct bundle_service *bundles, struct status_cache *status_cache, struct health *health)
{
	struct handlers *handlers = mem_alloc(sizeof(*handlers));
	const struct replica_subscriber subscriber = { .on_member_change = membership_on_change,
		.data = handlers };

	*handlers = (struct handlers){ .rt = rt,
		.replica = replica,
		.windows = windows,
		.prometheus = prometheus,
		.registry = registry,
		.leases = leases,
		.enrollment = enrollment,
		.status_cache = status_cache,
		.health = health,
		.bundles = bundles };
	for (size_t i = 0; i < ARRAY_LEN(tables); i++)
		rpc_register(rpc, tables[i], handlers);
	replica_subscribe(replica, &subscriber);
	revocation_start(handlers);
	return handlers;
}
