/* Startup, graceful shutdown and subcommands (init, join, rejoin, recover) of
 * regentd. This file wires the components together.
 *
 * Components start in dependency order. A start that fails halfway exits the
 * process, because libraft cannot be torn down once it runs. Shutdown exits as
 * soon as the store is idle, or at the deadline in daemon/signals.c. That is safe,
 * because everything acknowledged is already on disk. Work that the next start can
 * do, such as compressing the history, is left to it. */
#include "controller/controller.h"

#include <grp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/log_output.h"
#include "base/redact.h"
#include "base/version.h"
#include "controller/agents/enrollment.h"
#include "controller/agents/gc.h"
#include "controller/agents/lease_service.h"
#include "controller/agents/registry.h"
#include "controller/agents/server.h"
#include "controller/admission/poller.h"
#include "controller/admission/stored_tests.h"
#include "controller/admission/service.h"
#include "controller/config/config.h"
#include "controller/config/user_url.h"
#include "controller/dashboard/dashboard.h"
#include "controller/evaluator/evaluator.h"
#include "controller/handlers/handlers.h"
#include "controller/notify/notifier.h"
#include "controller/preflight.h"
#include "controller/replica/audit_export.h"
#include "controller/replica/peer_health.h"
#include "controller/replica/replica.h"
#include "controller/replica/stateful_set.h"
#include "controller/rollout/backtest.h"
#include "controller/rpc/admin_server.h"
#include "controller/rpc/rpc.h"
#include "controller/runtime/credentials.h"
#include "controller/runtime/oidc.h"
#include "controller/runtime/runtime.h"
#include "controller/server/opa_api.h"
#include "controller/server/server.h"
#include "controller/windows/promql_queries.h"
#include "controller/windows/windows.h"
#include "daemon/cert_files.h"
#include "daemon/confinement.h"
#include "daemon/host_status.h"
#include "daemon/reload.h"
#include "net/io/fd_budget.h"
#include "opa/bundle/bundle.h"

enum {
	STATUS_OK = 0,
	STATUS_FAILED = 1,
	STATUS_USAGE = 2,
	STATUS_REFUSED = 3, /* restarting does not help until an operator acts */
};

enum { OPEN_FILES = 65536 }; /* enough for the connection limits of all listeners */

/* All components, in dependency order. No other file sees this struct. */
struct controller {
	uv_loop_t loop;
	struct controller_config *config;
	struct config_reloader *reloader;
	struct runtime rt;
	struct credentials credentials;
	struct replica *replica;
	struct audit_export *audit_export;
	struct disk_reclaimer *reclaimer;
	struct peer_health *peer_health;
	struct rpc *rpc;
	struct windows *windows;
	struct prometheus *prometheus;
	struct agent_registry *registry;
	struct lease_service *leases;
	struct enrollment *enrollment;
	struct agent_server *agents;
	struct bundle_service *bundles;
	struct source_poller *poller;
	struct test_monitor *test_monitor;
	struct backtester *backtester;
	struct evaluator *evaluator;
	struct health *health;
	struct notifier *notifier;
	struct handlers *handlers;
	struct dashboard *dashboard;
	struct decision_logger *decision_logger; /* NULL if the decision log is disabled */
	struct opa_api *opa_api;
	struct api_server *api;
	struct otlp_exporter *otlp_exporter; /* NULL if OTLP export is disabled */
	struct admin_server *admin;
};

static int
print_error(const struct diag *diag, int status)
{
	char text[DIAG_TEXT_MAX + DIAG_FILE_MAX];

	diag_format(diag, text, sizeof(text));
	redact_urls(text);
	fprintf(stderr, "regentd: %s\n%s", text,
	    status == STATUS_USAGE ? "Try: regentd --help\n" : "");
	return status;
}

/* Removes the temporary data directory of --dev. */
static void
remove_temporary(const struct controller_config *config)
{
	struct diag diag = { 0 };

	if (config->temporary && file_remove_tree(config->data_dir, &diag) != OK)
		log_warn("cannot remove the temporary data directory: error=%s", diag.text);
}

static enum err
init_directory(const struct controller_config *config, struct diag *diag)
{
	struct pki *pki;
	enum err e = credentials_load(config, &pki, diag);

	pki_close(pki);
	if (e == OK)
		e = file_make_dirs(config->data_dir, diag);
	if (e == OK)
		e = cluster_init(config->data_dir, config->id, config->cluster_name,
		    config->members, config->n_members, diag);
	return e;
}

/* Subcommands */

static enum err
run_init(const struct controller_config *config, struct diag *diag)
{
	enum err e = init_directory(config, diag);

	if (e == OK)
		printf("Initialized member %llu in %s.\n", (unsigned long long)config->id,
		    config->data_dir);
	return e;
}

static enum err
run_join(const struct controller_config *config, struct diag *diag)
{
	struct pki *pki;
	enum err e = credentials_load(config, &pki, diag);

	pki_close(pki);
	if (e == OK)
		e = replica_join(config, diag);
	for (size_t i = 0; e == OK && i < config->n_members; i++)
		if (config->members[i].id == config->id)
			printf("Initialized member %llu in %s. Start it, then add it with `regent "
			       "cluster member add %llu %s`.\n",
			    (unsigned long long)config->id, config->data_dir,
			    (unsigned long long)config->id, config->members[i].address);
	return e;
}

static enum err
run_rejoin(const struct controller_config *config, struct diag *diag)
{
	enum err e = replica_rejoin(config, diag);

	if (e != OK)
		return e;
	printf("Member %llu will resynchronize from the leader at its next start, and vote once it "
	       "has caught up. ",
	    (unsigned long long)config->id);
	if (cluster_has_previous_data(config->data_dir))
		printf("Its old data is in %s/before.\n", config->data_dir);
	else
		printf("If all other members are empty too, they form a new cluster.\n");
	return OK;
}

static enum err
run_recover(const struct controller_config *config, struct diag *diag)
{
	enum err e = cluster_force_recovery(config->data_dir, diag);

	if (e == OK)
		printf(
		    "The state of member %llu is now authoritative. Start it, and it leads alone. "
		    "Other members resynchronize from it after `regentd rejoin`, also on a new "
		    "disk. Remove those that will not return with `regent cluster member "
		    "remove`.\n",
		    (unsigned long long)config->id);
	return e;
}

static const struct {
	const char *name;
	enum err (*run)(const struct controller_config *config, struct diag *diag);
} subcommands[] = {
	{ "init", run_init },
	{ "join", run_join },
	{ "rejoin", run_rejoin },
	{ "recover", run_recover },
};

/* Drops root privileges to the owner of the data directory, because the service
 * runs as that user and must be able to read the new files. */
static enum err
become_owner(const char *dir, struct diag *diag)
{
	struct stat st;

	if (geteuid() != 0 || stat(dir, &st) != 0 || st.st_uid == 0)
		return OK;
	return setgroups(0, NULL) == 0 && setgid(st.st_gid) == 0 && setuid(st.st_uid) == 0 ?
	    OK :
	    err_errno(diag, dir);
}

static int
run_subcommand(const char *subcommand, const struct controller_config *config)
{
	struct diag diag = { 0 };

	if (become_owner(config->data_dir, &diag) != OK)
		return print_error(&diag, STATUS_FAILED);
	for (size_t i = 0; i < ARRAY_LEN(subcommands); i++)
		if (strcmp(subcommands[i].name, subcommand) == 0)
			return subcommands[i].run(config, &diag) == OK ?
			    STATUS_OK :
			    print_error(&diag, STATUS_FAILED);
	return STATUS_USAGE;
}

/* Shutdown */

/* Exits once the store is idle. Nothing is lost, and libraft has no orderly
 * shutdown. */
static void
exit_when_idle(void *data)
{
	struct controller *c = data;

	daemon_set_shutdown_step("flush the audit log");
	audit_export_stop(c->audit_export);
	remove_temporary(c->rt.config);
	log_info("stopped");
	daemon_exit(STATUS_OK);
}

/* Stops all components, after leadership was transferred or the transfer timed
 * out. The decision log is flushed early, because only it cannot be recovered. */
static void
on_leadership_transferred(void *data)
{
	struct controller *c = data;

	daemon_set_shutdown_step("stop serving requests");
	c->rt.stopping = true;
	cert_files_unwatch();
	peer_health_stop(c->peer_health);
	health_stop(c->health);
	evaluator_stop(c->evaluator);
	source_poller_stop(c->poller);
	test_monitor_stop(c->test_monitor);
	backtester_stop(c->backtester);
	lease_service_stop(c->leases);
	prometheus_stop(c->prometheus);
	http_client_free(c->rt.http);
	c->rt.http = NULL;
	otlp_exporter_free(c->otlp_exporter);
	admin_server_close(c->admin);
	dashboard_close(c->dashboard);
	api_server_close(c->api);
	c->rt.url = NULL;
	opa_api_close(c->opa_api);
	daemon_set_shutdown_step("flush the decision log");
	decision_log_stop(c->decision_logger);
	daemon_set_shutdown_step("save the metrics");
	windows_flush(c->windows);
	daemon_set_shutdown_step("disconnect the agents");
	agent_server_close(c->agents);
	daemon_set_shutdown_step("apply the committed entries");
	cluster_quiesce(replica_cluster(c->replica), exit_when_idle, c);
}

static void
stop(void *data)
{
	struct controller *c = data;

	daemon_set_shutdown_step("transfer leadership");
	config_reloader_stop(c->reloader);
	cluster_hand_over(replica_cluster(c->replica), on_leadership_transferred, c);
}

/* Startup */

static void
log_startup(const struct controller *c)
{
	log_info("regentd started: version=%s member=%llu path=%s", program_version(),
	    (unsigned long long)c->rt.config->id, c->rt.config->data_dir);
	log_info("listening: admin_socket=%s agent_address=%s http_address=%s",
	    c->rt.config->admin_socket, c->rt.config->agent_address, c->rt.config->http_address);
	if (confinement_find_missing() != NULL)
		log_warn("the bundle sandbox is incomplete on this kernel: missing=%s",
		    confinement_find_missing());
	if (c->rt.config->dev)
		log_info("development mode, connect with regent --socket: path=%s",
		    c->rt.config->admin_socket);
}

static enum err
open_otlp_exporter(struct controller *c, const struct otlp_exporter_config *config,
    struct otlp_exporter **ret, struct diag *diag)
{
	struct buf instance = { 0 };
	enum err e;

	buf_printf(&instance, "%s/%llu", c->rt.config->cluster_name,
	    (unsigned long long)c->rt.config->id);
	e = otlp_exporter_new(&c->loop, config,
	    &(struct otlp_resource){ .service = "regentd", .instance = buf_cstr(&instance) },
	    c->rt.metrics, ret, diag);
	buf_fini(&instance);
	return e;
}

static void
on_credentials_reloaded(void *data)
{
	struct controller *c = data;

	if (c->agents != NULL)
		agent_server_reload_credentials(c->agents);
	if (c->api != NULL)
		api_server_reload_credentials(c->api);
}

/* Starts the components that receive reports and requests from agents. */
static enum err
start_agent_services(struct controller *c, struct diag *diag)
{
	const struct runtime *rt = &c->rt;
	struct node_enrollment *nodes = NULL;

	c->registry = agent_registry_new(rt);
	if (rt->config->node_account.region[0] != '\0' &&
	    node_enrollment_new(rt, c->replica, c->registry, &nodes, diag) != OK)
		return ERR_INVAL;
	c->windows = windows_new(rt, c->replica);
	rpc_register_peer_message(c->rpc, WIRE_GET_BLOCKS, windows_serve_backfill, c->windows);
	c->leases = lease_service_start(rt, c->replica, c->rpc, c->registry);
	c->enrollment = enrollment_new(rt, c->rpc, nodes);
	if (agent_gc_start(rt, c->replica, c->registry, diag) != OK)
		return ERR_INVAL;
	return agent_server_open(rt, c->replica, c->rpc, c->windows, c->registry, &c->agents, diag);
}

/* Starts the components that admit and evaluate policies. */
static enum err
start_policy_services(struct controller *c, struct diag *diag)
{
	const struct runtime *rt = &c->rt;
	struct decision_log_config log = decision_log_daemon_config(&rt->config->log,
	    rt->config->data_dir, rt->metrics);
	struct tick_logger logger = { .get_pool = opa_api_log_pool, .write = opa_api_log_decision };
	enum err e;

	e = decision_log_new(rt->loop, &log, &c->decision_logger, diag);
	if (e != OK)
		return e;
	c->opa_api = opa_api_new(rt, c->replica, c->rpc, c->decision_logger);
	logger.log = c->decision_logger;
	logger.data = c->opa_api;

	c->prometheus = prometheus_new(rt, c->replica);
	c->bundles = bundle_service_new(rt, c->replica, c->rpc, c->windows, c->prometheus);
	c->poller = source_poller_start(c->bundles);
	c->test_monitor = test_monitor_start(c->bundles);
	c->backtester = backtester_start(rt, c->replica, c->windows);
	c->evaluator = evaluator_start(rt, c->replica, c->windows, c->prometheus, &logger);
	return OK;
}

/* Starts the components that serve operators. The admin socket opens last, so a
 * client that can connect finds everything ready. */
static enum err
start_operator_services(struct controller *c, struct diag *diag)
{
	const struct runtime *rt = &c->rt;
	enum err e;

	c->rt.oidc = oidc_start(rt);
	c->health = health_start(&(struct health_sources){ .rt = rt,
				     .replica = c->replica,
				     .reclaimer = c->reclaimer,
				     .prometheus = c->prometheus,
				     .registry = c->registry,
				     .leases = c->leases,
				     .test_monitor = c->test_monitor,
				     .status_cache = evaluator_status_cache(c->evaluator) },
	    c->rpc);
	c->notifier = notifier_start(rt, c->replica, c->rpc, c->health);
	c->handlers = handlers_new(rt, c->replica, c->rpc, c->windows, c->prometheus, c->registry,
	    c->leases, c->enrollment, c->bundles, evaluator_status_cache(c->evaluator), c->health);
	c->dashboard = dashboard_new(rt, c->replica, c->rpc, evaluator_status_cache(c->evaluator),
	    c->registry, c->health, c->windows);
	e = api_server_open(rt, c->replica, c->rpc, c->dashboard, c->enrollment, c->opa_api,
	    c->health, &c->api, diag);
	if (e != OK)
		return e;
	c->rt.url = api_server_url(c->api);
	e = open_otlp_exporter(c, &rt->config->otlp, &c->otlp_exporter, diag);
	if (e != OK)
		return e;
	return admin_server_open(rt, c->replica, c->rpc, &c->admin, diag);
}

/* Raft cannot start on a full disk. */
static void
start_reclaimer(struct replica *replica, void *data)
{
	struct controller *c = data;

	c->reclaimer = disk_reclaimer_start(&c->rt, replica);
}

static void
list_cert_files(struct cert_files *files, const void *data)
{
	const struct controller_config *config = data;
	struct buf issuer = { 0 };

	if (config->pki_dir[0] != '\0')
		buf_printf(&issuer, "%s/" PKI_ISSUER_CERT, config->pki_dir);
	cert_files_add(files, "issuer", buf_cstr(&issuer), CERT_FILE_ISSUER);
	buf_fini(&issuer);
	cert_files_add(files, "front-proxy-ca-file", config->front_proxy, CERT_FILE_CA_AT_START);
	cert_files_add_service(files, "oidc-issuer", str_from_c(config->oidc.issuer));
	cert_files_add_service(files, "otlp-url", str_from_c(config->otlp.url));
	cert_files_add_service(files, "decision-log", str_from_c(config->log.to));
	cert_files_add_service(files, "audit-log", str_from_c(config->audit_log.to));
	for (size_t i = 0; i < config->prometheus.n; i++)
		cert_files_add_service(files, "Prometheus",
		    config->prometheus.items[i].description);
	for (size_t i = 0; i < config->pull_servers.n; i++)
		cert_files_add_service(files, "pull-servers",
		    str_from_c(config->pull_servers.items[i]));
	for (size_t i = 0; i < config->notify_servers.n; i++)
		cert_files_add_service(files, "notify-servers",
		    str_from_c(config->notify_servers.items[i]));
}

static enum err
start(struct controller *c, struct diag *diag)
{
	enum err e = controller_check_libraries(diag);

	if (e == OK)
		e = credentials_open(&c->credentials, &c->rt, on_credentials_reloaded, c, diag);
	if (e == OK)
		e = replica_open(&c->rt, start_reclaimer, c, &c->replica, diag);
	if (e == OK)
		e = audit_export_start(&c->rt, c->replica, &c->audit_export, diag);
	if (e == OK)
		e = stateful_set_start(&c->rt, c->replica, diag);
	if (e != OK)
		return e;
	cert_files_watch(c->rt.loop, list_cert_files, c->rt.config);
	c->rt.disk = host_disk_probe_start(c->rt.loop, c->rt.config->data_dir);
	c->peer_health = peer_health_start(&c->rt, c->replica);
	c->rpc = rpc_new(&c->rt, c->replica);
	e = start_agent_services(c, diag);
	if (e == OK)
		e = start_policy_services(c, diag);
	if (e == OK)
		e = start_operator_services(c, diag);
	return e;
}

/* Configuration */

static enum err
check_keys(struct controller_config *config, struct diag *diag)
{
	enum err e = oidc_config_check(&config->oidc, diag);

	return e == OK ? controller_config_check(config, diag) : e;
}

/* Implements --check. */
static int
run_check(struct controller_config *config)
{
	struct buf summary = { 0 };
	struct diag diag = { 0 };
	int status = STATUS_OK;

	if (check_keys(config, &diag) != OK)
		status = print_error(&diag, STATUS_USAGE);
	else if (controller_preflight(config, &summary, &diag) != OK)
		status = print_error(&diag, STATUS_FAILED);
	else
		printf("Configuration is valid.%s\n", buf_cstr(&summary));
	buf_fini(&summary);
	return status;
}

static enum err
check_reload(void *config, struct diag *diag)
{
	enum err e = check_keys(config, diag);

	return e == OK ? controller_preflight(config, NULL, diag) : e;
}

/* Every member logs in, so that a new leader has its secrets, and a fault shows before that. */
static void
keep_identities(struct controller *c, const struct controller_config *config)
{
	unsigned identities = user_url_identities(config);

	for (size_t i = 0; i < config->prometheus.n; i++)
		identities |= http_service_identity_bit(config->prometheus.items[i].description,
		    PROMETHEUS_SERVICE_FLAGS);
	http_client_keep_identities(c->rt.http, identities);
}

static enum err
apply_reload(void *data, const void *config, struct diag *diag)
{
	const struct controller_config *next = config;
	struct controller *c = data;
	struct otlp_exporter *exporter;
	enum err e = open_otlp_exporter(c, &next->otlp, &exporter, diag);

	if (e != OK)
		return e;
	otlp_exporter_free(c->otlp_exporter);
	c->otlp_exporter = exporter;
	c->config->prometheus = next->prometheus;
	memcpy(c->config->pull_egress, next->pull_egress, sizeof(next->pull_egress));
	memcpy(c->config->notify_egress, next->notify_egress, sizeof(next->notify_egress));
	daemon_configure_log(next->log_format, next->verbose);
	keep_identities(c, next);
	return OK;
}

static void
plan_descriptors(const struct controller_config *config)
{
	fd_budget_init(OPEN_FILES,
	    (const unsigned[FD_CONSUMER__COUNT]){ [FD_AGENT_PORT] = 1,
		[FD_AGENT_PORT_CLOSING] = 1,
		[FD_HTTP_SERVER] = config->http_address[0] != '\0',
		[FD_GRPC_SERVER] = config->grpc_address[0] != '\0',
		[FD_ADMIN_LISTENER] = config->admin_address[0] != '\0' ? 2 : 1,
		[FD_PEER_LISTENER] = 1,
		/* The runtime's, the notifier's, and those for the API server. */
		[FD_HTTP_CLIENT] = 2u + (config->node_account.region[0] != '\0') +
		    (config->stateful_set.name[0] != '\0') });
}

static int
run(struct controller_config *config, struct config_reloader *reloader)
{
	static const struct config_reload_ops reload_ops = { check_reload, apply_reload };
	static struct controller controller; /* lives until _exit() */
	struct controller *c = &controller;
	struct diag diag = { 0 };

	c->config = config;
	c->reloader = reloader;
	log_output_start();
	daemon_watch_stop_signals();
	plan_descriptors(config);
	runtime_init(&c->rt, config, &c->loop);
	if (start(c, &diag) != OK) {
		/* Parts of libraft may be running and cannot be stopped in order. */
		fflush(stdout);
		remove_temporary(config);
		daemon_exit(print_error(&diag,
		    diag.code == ERR_REFUSED ? STATUS_REFUSED : STATUS_FAILED));
	}
	daemon_handle_stop_signals(&c->loop, stop, c);
	config_reloader_start(reloader, &c->loop, c->rt.metrics, &reload_ops, c);
	log_startup(c);
	keep_identities(c, config);
	daemon_notify("READY=1");
	uv_run(&c->loop, UV_RUN_DEFAULT);
	return STATUS_OK;
}

static enum err
prepare(struct arena *arena, struct controller_config *config, struct diag *diag)
{
	enum err e = OK;

	if (config->dev)
		e = controller_config_dev(arena, config, diag);
	if (e == OK)
		e = check_keys(config, diag);
	if (e != OK)
		return e;
	mem_tune_for_daemon();
	daemon_configure_log(config->log_format, config->verbose);
	if (config->dev && !cluster_is_initialized(config->data_dir))
		e = init_directory(config, diag);
	return e;
}

int
controller_main(int argc, char **argv)
{
	static struct controller_config config;
	struct arena *arena = arena_new();
	struct config_reloader *reloader = NULL;
	const char *subcommand = NULL;
	struct diag diag = { 0 };
	int status = STATUS_OK;

	config_reload_catch_signal();
	file_open_standard();
	argv = redact_arguments(arena, argc, argv);
	switch (config_load(&controller_program, argc, argv, arena, &config, &subcommand, &diag)) {
	case CONFIG_SHOWN:
		goto out;
	case CONFIG_INVALID:
		status = print_error(&diag, STATUS_USAGE);
		goto out;
	case CONFIG_CHECK:
		status = run_check(&config);
		goto out;
	case CONFIG_OK:
		break;
	}
	reloader = config_reloader_new(&controller_program, argc, argv, &config, sizeof(config));
	if (prepare(arena, &config, &diag) != OK) {
		remove_temporary(&config);
		status = print_error(&diag, STATUS_USAGE);
	} else {
		config.argv = argv;
		status = subcommand == NULL ? run(&config, reloader) :
					      run_subcommand(subcommand, &config);
	}
out:
	config_reloader_free(reloader);
	arena_free(arena);
	return status;
}
