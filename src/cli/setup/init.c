/* regent init: writes a project, with a target for each service that Prometheus knows. */
#include <ctype.h>
#include <stdlib.h>

#include "base/name_validation.h"
#include "base/redact.h"
#include "cli/client/client.h"
#include "cli/setup/discovery.h"
#include "cli/setup/plugin_discovery.h"
#include "cli/setup/scaffold.h"

enum {
	NAME_BYTES = NAME_ID_BYTES - 4, /* leaves room for a number */
	INSTANCES_MAX = 25000, /* four times this is the largest valid `max` */
};

struct init_options {
	const char *region, *space, *agent;
	struct discovery_source prometheus;
	struct option_list plugins;
};

#define AT(field) offsetof(struct init_options, field)
static const struct option init_table[] = {
	{ "prometheus", 0, OPTION_TEXT, AT(prometheus.url), "URL",
	    "Propose a target for each request histogram and job queue on this server", NULL },
	{ "prometheus-headers", 0, OPTION_TEXT, AT(prometheus.headers), "FILE",
	    "Send the Name: value lines of this file as headers", NULL },
	{ "prometheus-pki", 0, OPTION_TEXT, AT(prometheus.pki), "DIR",
	    "Use ca.pem, cert.pem and key.pem in this directory for TLS", NULL },
	{ "plugin", 0, OPTION_LIST, AT(plugins), "COMMAND",
	    "Propose a target for each resource that this plugin can scale", NULL },
	{ "region", 'r', OPTION_TEXT, AT(region), "REGION",
	    "Put the objects into this region (default local)", NULL },
	{ "namespace", 'n', OPTION_TEXT, AT(space), "NAME",
	    "Use this namespace for services that have none (default: the name of DIR)", NULL },
	{ "agent", 0, OPTION_TEXT, AT(agent), "ID",
	    "Let this agent scale the targets (default node-1)", NULL },
	{ 0 },
};
#undef AT

struct project {
	struct arena *arena;
	struct init_options options;
	const char *dir;
	const char *first; /* the name of the first target */
	struct map keys;
	struct plugin_proposals *proposals;
	struct buf targets, circuits, config, report;
	struct buf pools; /* commented entries for the workers of queues */
};

/* Turns the last segment of a path or a job, such as "shop/checkout", into a valid name. */
static const char *
to_name(struct arena *arena, const char *text)
{
	const char *last = strrchr(text, '/') == NULL ? text : strrchr(text, '/') + 1;
	char *name = arena_printf(arena, "%.*s", NAME_BYTES, last);

	for (char *c = name; *c != '\0'; c++)
		if (!isalnum((unsigned char)*c) && *c != '_' && *c != '.')
			*c = '-';
	name += strspn(name, "-_.");
	return name[0] == '\0' ? "default" : name;
}

/* Returns a common bucket boundary of at least twice the measured latency. */
static unsigned
propose_slo_ms(double p99_ms)
{
	static const unsigned steps[] = { 100, 250, 500, 1000, 2500, 5000, 10000, 30000, 60000,
		120000, 300000, 600000 };
	size_t i = 0;

	while (i + 1 < ARRAY_LEN(steps) && steps[i] < 2 * p99_ms)
		i++;
	return p99_ms > 0 ? steps[i] : 500;
}

/* Returns a name that no other target under `prefix` has. */
static const char *
claim_name(struct project *p, const char *prefix, const char *text)
{
	const char *base = to_name(p->arena, text), *name = base;

	for (unsigned n = 2;
	     map_put(&p->keys, str_from_c(arena_printf(p->arena, "%s/%s", prefix, name)), p) !=
	     NULL;
	     n++)
		name = arena_printf(p->arena, "%s-%u", base, n);
	if (p->first == NULL)
		p->first = name;
	return name;
}

static void
add_proposal(struct project *p, struct plugin_proposal *proposal, const char *prefix,
    const char *name)
{
	proposal->is_used = true;
	buf_printf(&p->targets, "  %s/%s/%s:\n%s", prefix, to_name(p->arena, proposal->kind), name,
	    proposal->spec);
	buf_printf(&p->report, "Found %s\n", proposal->summary);
}

static void
add_service(struct project *p, const struct service *service)
{
	struct arena *arena = p->arena;
	const char *prefix = arena_printf(arena, "%s/%s", p->options.region,
	    service->space == NULL ? p->options.space : to_name(arena, service->space));
	const char *name = claim_name(p, prefix, service->name);
	/* A plugin serves only the project's namespace. */
	struct plugin_proposal *proposal = service->space == NULL ||
		strcmp(service->space, p->options.space) == 0 ?
	    plugin_proposals_find(p->proposals, name) :
	    NULL;
	unsigned instances = (unsigned)MIN(MAX(service->instances, 1.0), (double)INSTANCES_MAX);

	buf_printf(&p->circuits, "  %s/circuit/%s: {service: %s, mode: observe}\n", prefix, name,
	    scaffold_quote(arena, name));
	if (proposal != NULL)
		add_proposal(p, proposal, prefix, name);
	else
		buf_printf(&p->targets,
		    "  %s/deployment/%s:\n    mode: observe\n    min: %u\n"
		    "    max: %u\n    actuator: {agent: %s}\n",
		    prefix, name, MIN(instances, 2u), MAX(4 * instances, 10u),
		    scaffold_quote(arena, p->options.agent));
	/* A plugin's metrics end its proposal, so that their list continues here. */
	if (service->error_query != NULL)
		buf_printf(&p->targets, "%s    - name: error_rate\n      query: %s\n",
		    proposal != NULL && proposal->has_metrics ? "" : "    metrics:\n",
		    scaffold_quote(arena, service->error_query));
	if (service->rate_query != NULL)
		buf_printf(&p->targets, "    - name: request_rate\n      query: %s\n",
		    scaffold_quote(arena, service->rate_query));
	buf_printf(&p->targets, "    slo: {p99_latency: %ums}\n", propose_slo_ms(service->p99_ms));
	if (service->histogram == NULL)
		return;
	buf_printf(&p->targets, "    histogram: %s\n", scaffold_quote(arena, service->histogram));
	buf_printf(&p->report, "Found %s: %u instance%s, %.1f requests/s", name, instances,
	    instances == 1 ? "" : "s", service->rate);
	if (service->p99_ms > 0)
		buf_printf(&p->report, ", p99 %.0f ms", service->p99_ms);
	if (service->proxy != NULL)
		buf_printf(&p->report, "; using the metrics of %s", service->proxy);
	buf_add_c(&p->report,
	    service->has_errors ?
		"\n" :
		"; its metrics have no status label, so errors are not counted\n");
}

/* Adds the plugins' resources that no service in Prometheus is named after. */
static void
add_other_proposals(struct project *p)
{
	const char *prefix = arena_printf(p->arena, "%s/%s", p->options.region, p->options.space);
	struct plugin_proposals *found = p->proposals;

	for (struct plugin_proposal *item = found->items; item < found->items + found->n; item++) {
		const char *name;

		if (item->is_used)
			continue;
		name = claim_name(p, prefix, item->name);
		add_proposal(p, item, prefix, name);
		if (item->has_metrics)
			continue;
		buf_add_c(&p->targets, "    #metrics: [{name: request_rate, per_replica: 50}]\n");
		buf_printf(&p->report,
		    "  The target %s has no metric. Add `metrics` or `histogram`: see regent help "
		    "metric-sources.\n",
		    name);
	}
	if (found->omitted != 0)
		buf_printf(&p->report,
		    "Omitted %zu resources above the limit of %d, or without a name. Add them to "
		    "targets.yaml by hand.\n",
		    found->omitted, PLUGIN_PROPOSALS_MAX);
	if (found->config != NULL && found->n == 0)
		buf_printf(&p->report,
		    "The plugins found nothing to scale. Check their permissions and options.%s\n",
		    p->first == NULL ? " The target checkout is an example." : "");
}

static void
add_path_key(struct project *p, const char *key, const char *path)
{
	char absolute[PATH_MAX];

	if (path[0] != '\0' && realpath(path, absolute) != NULL)
		buf_printf(&p->config, "%s: %s\n", key, scaffold_quote(p->arena, absolute));
}

static void
add_queue(struct project *p, const struct job_queue *queue)
{
	const char *prefix = arena_printf(p->arena, "%s/%s", p->options.region,
	    queue->space == NULL ? p->options.space : to_name(p->arena, queue->space));
	const char *name = claim_name(p, prefix, queue->name);
	const char *key = arena_printf(p->arena, "%s/worker/%s", prefix, name);

	queue_write_target(p->arena, queue, key, p->options.agent, &p->targets);
	queue_write_pool(p->arena, queue, key, name, &p->pools);
	buf_printf(&p->report, "Found %s: a queue of %s. %s\n", name, queue->exporter->title,
	    queue->exporter->advice);
}

static enum exit_code
add_discovered(struct project *p)
{
	struct services *found = arena_alloc(p->arena, sizeof(*found));
	struct discovery_source source = p->options.prometheus;
	struct diag diag = { 0 };

	if (redact_urls(arena_strdup(p->arena, source.url)))
		return client_error(EXIT_USAGE,
		    "--prometheus contains credentials, which would be stored in the project: use "
		    "--prometheus-headers");
	source.url = scaffold_prometheus_url(p->arena, source.url);
	if (source.url == NULL)
		return client_error(EXIT_USAGE, PROMETHEUS_URL_ERROR);
	if (discover_services(p->arena, &source, found, &diag) != OK)
		return client_error(EXIT_FAILED,
		    "cannot query Prometheus at %s: %s%s%s; nothing was written", source.url,
		    diag.file, diag.file[0] == '\0' ? "" : ": ", diag.text);
	for (size_t i = 0; i < found->n; i++)
		add_service(p, &found->items[i]);
	for (size_t i = 0; i < found->n_queues; i++)
		add_queue(p, &found->queues[i]);
	if (found->omitted != 0)
		buf_printf(&p->report,
		    "Omitted %zu services or queues above the limit of %d, or with very long "
		    "labels. Add them to targets.yaml by hand.\n",
		    found->omitted, DISCOVERY_SERVICES_MAX);
	if (found->n + found->n_queues == 0 && p->proposals->n == 0)
		buf_add_c(&p->report,
		    "Prometheus has no histogram of request durations, so the target is an "
		    "example. For other metrics, see regent help metric-sources.\n");
	buf_printf(&p->config, "prometheus-url: %s\n", scaffold_quote(p->arena, source.url));
	add_path_key(p, "prometheus-headers", source.headers);
	add_path_key(p, "prometheus-pki", source.pki);
	return EXIT_OK;
}

static const char *
server_pool(const struct project *p)
{
	return arena_printf(p->arena,
	    "\n# Processes behind HAProxy. For systemd units or nginx: regent help process-pools\n"
	    "#pools:\n#- target: %s\n#  command: /usr/local/bin/%s --port {port}\n"
	    "#  port: 8001\n#  haproxy: /run/haproxy/admin.sock\n",
	    p->first, p->first);
}

static enum exit_code
write_project(struct project *p)
{
	const char *dir = p->dir;
	bool only_queues = p->pools.len != 0 && p->circuits.len == 0; /* A service has a circuit. */
	struct diag diag = { 0 };

	add_other_proposals(p);
	if (p->first == NULL)
		add_service(p, &(struct service){ .name = "checkout", .instances = 2 });
	if (scaffold_write(p->arena, "project.in", dir,
		(struct scaffold_value[]){ { "POOLS", buf_cstr(&p->pools) },
		    { "REGION", p->options.region }, { "AGENT", p->options.agent },
		    { "SERVER_POOL", only_queues ? "" : server_pool(p) },
		    { "PROMETHEUS", buf_cstr(&p->config) }, { "CIRCUITS", buf_cstr(&p->circuits) },
		    { "PLUGINS", p->proposals->config == NULL ? "" : p->proposals->config },
		    { "TARGETS", buf_cstr(&p->targets) }, { NULL, NULL } },
		&diag) != OK)
		return client_error_diag(EXIT_FAILED, &diag);
	buf_printf(&p->report,
	    "Created %s with targets, circuits, a policy with tests and a CI workflow.\n\nCheck %s "
	    "in %s/targets.yaml, and choose how to scale in "
	    "%s/regent-agent.yaml. Then run:\n\n",
	    dir, only_queues ? "min and max" : "min, max and slo", dir, dir);
	buf_printf(&p->report,
	    "  regentd --config %s/regentd.yaml &\n"
	    "  regent-agent --config %s/regent-agent.yaml &\n"
	    "  regent apply -f %s -s %s/admin.sock\n"
	    "  regent explain target %s -s %s/admin.sock\n\n"
	    "The targets only observe. To scale, set mode: enforce and apply again. See regent "
	    "help %s.\n",
	    dir, dir, dir, dir, p->first, dir, only_queues ? "queue-workers" : "first-service");
	command_print(&p->report);
	return EXIT_OK;
}

static enum exit_code
init_run(const struct call *call)
{
	struct project p = { .arena = call->arena,
		.options = *(const struct init_options *)call->options,
		.dir = without_trailing_slashes(call->arena, call->args[0]) };
	enum exit_code code = EXIT_OK;
	struct diag diag = { 0 };

	if (p.options.space == NULL)
		p.options.space = to_name(p.arena, p.dir);
	if (name_check(NAME_ID, str_from_c(p.options.region), "--region", &diag) != OK ||
	    name_check(NAME_ID, str_from_c(p.options.space), "--namespace", &diag) != OK ||
	    name_check(NAME_ID, str_from_c(p.options.agent), "--agent", &diag) != OK)
		return command_usage(call->command, "%s", diag.text);
	p.proposals = arena_alloc(p.arena, sizeof(*p.proposals));
	*p.proposals = (struct plugin_proposals){
		.arena = p.arena, .agent = p.options.agent, .space = p.options.space
	};
	if (plugins_discover(p.proposals, p.options.plugins.items, p.options.plugins.n, &diag) !=
	    OK)
		return client_error(EXIT_FAILED, "%s; nothing was written", diag.text);
	if (p.options.prometheus.url != NULL)
		code = add_discovered(&p);
	else
		buf_add_c(&p.config, "#prometheus-url: http://127.0.0.1:9090\n");
	if (code == EXIT_OK)
		code = write_project(&p);
	map_fini(&p.keys);
	buf_fini(&p.targets);
	buf_fini(&p.circuits);
	buf_fini(&p.config);
	buf_fini(&p.report);
	buf_fini(&p.pools);
	return code;
}

const struct command command_init = {
	.name = "init",
	.arguments = "DIR",
	.args_min = 1,
	.args_max = 1,
	.summary = "Create a project, with targets for the services that it finds",
	.about =
	    "Writes targets and circuits in observe mode, a policy with tests, a CI workflow, and "
	    "the configuration of a controller and an agent on this machine. It needs no "
	    "controller and overwrites no file. See regent help first-service.",
	.options = init_table,
	.defaults = &(const struct init_options){ .region = "local",
	    .agent = "node-1",
	    .prometheus = { .headers = "", .pki = "" } },
	.options_size = sizeof(struct init_options),
	.run = init_run,
};
