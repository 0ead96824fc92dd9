/* Entry point of regent-agent: loads the configuration, enrolls if necessary,
 * and runs the agent. */
#include <stdio.h>

#include "agent/actuator/actuator.h"
#include "agent/agent.h"
#include "agent/plugin/plugin.h"
#include "agent/preflight.h"
#include "agent/sync/sync.h"
#include "base/invariant.h"
#include "base/log_output.h"
#include "base/redact.h"
#include "net/http/service.h"
#include "net/net.h"

enum { STATUS_OK = 0, STATUS_FAILED = 1, STATUS_USAGE = 2 };

static int
print_error(const struct diag *diag, int status)
{
	char text[DIAG_TEXT_MAX + DIAG_FILE_MAX];

	diag_format(diag, text, sizeof(text));
	redact_urls(text);
	fprintf(stderr, "regent-agent: %s\n%s", text,
	    status == STATUS_USAGE ? "Try: regent-agent --help\n" : "");
	return status;
}

/* Implements --check. */
static int
run_check(const struct agent_config *config)
{
	struct buf summary = { 0 };
	struct diag diag = { 0 };
	int status = STATUS_OK;

	if (agent_config_check(config, &diag) != OK)
		status = print_error(&diag, STATUS_USAGE);
	else if (agent_preflight(config, &summary, &diag) != OK ||
	    actuator_check_pools(config, NULL, &diag) != OK || plugins_check(config, &diag) != OK)
		status = print_error(&diag, STATUS_FAILED);
	else
		printf("Configuration is valid.%s\n", buf_cstr(&summary));
	buf_fini(&summary);
	return status;
}

static int
run(const struct agent_config *config, struct config_reloader *reloader)
{
	struct diag diag = { 0 };

	return sp_check_library(&diag) == OK && agent_run(config, reloader, &diag) == OK ?
	    STATUS_OK :
	    print_error(&diag, STATUS_FAILED);
}

static int
setup_pools(const struct agent_config *config)
{
	struct buf output = { 0 };
	struct diag diag = { 0 };
	enum err e = actuator_check_pools(config, &output, &diag);

	printf("%s", buf_cstr(&output));
	buf_fini(&output);
	return e == OK ? STATUS_OK : print_error(&diag, STATUS_FAILED);
}

int
main(int argc, char **argv)
{
	static struct agent_config config;
	struct arena *arena = arena_new();
	struct config_reloader *reloader = NULL;
	const char *subcommand;
	struct diag diag = { 0 };
	int status;

	invariants_disable_in_production();
	config_reload_catch_signal();
	file_open_standard();
	egress_route_exempt_local_hosts();
	argv = redact_arguments(arena, argc, argv);
	switch (config_load(&agent_program, argc, argv, arena, &config, &subcommand, &diag)) {
	case CONFIG_SHOWN:
		status = STATUS_OK;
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
	if (agent_config_check(&config, &diag) != OK) {
		status = print_error(&diag, STATUS_USAGE);
		goto out;
	}
	if (subcommand != NULL) {
		status = setup_pools(&config);
		goto out;
	}
	mem_tune_for_daemon();
	daemon_configure_log(config.log_format, config.verbose);
	log_output_start();
	daemon_watch_stop_signals();
	reloader = config_reloader_new(&agent_program, argc, argv, &config, sizeof(config));
	status = agent_enroll(arena, &config, &diag) == OK ? run(&config, reloader) :
							     print_error(&diag, STATUS_FAILED);
out:
	config_reloader_free(reloader);
	arena_free(arena);
	return status;
}
