/* Program lookup, port reservation and configuration files for the demo's daemons. */
#include "cli/demo/daemons.h"

#include <inttypes.h>
#include <limits.h>
#include <netinet/in.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <unistd.h>

#include "cli/client/client.h"
#include "cli/demo/shop.h"
#include "cli/demo/supervisor.h"

enum {
	LOG_BYTES_MAX = 16 << 20,
	LOG_TAIL_BYTES = 800, /* quoted in an error */
};

/* Prefers the programs that were built or installed with this one. The sbin directories are
 * usually not in the PATH of an ordinary user. */
static enum err
find_program(const struct demo_daemons *d, const char *name, const char **ret, struct diag *diag)
{
	struct str own = str_from(d->cli, (size_t)(strrchr(d->cli, '/') - d->cli));
	const char *path = getenv("PATH"), *dir;
	char *dirs = arena_printf(d->arena,
	    STR_FMT ":" STR_FMT "/../sbin:%s:/usr/local/sbin:/usr/sbin", STR_ARG(own), STR_ARG(own),
	    path == NULL ? "" : path);

	while ((dir = strsep(&dirs, ":")) != NULL) {
		const char *file = arena_printf(d->arena, "%s/%s", dir, name);

		if (dir[0] == '/' && access(file, X_OK) == 0) {
			*ret = file;
			return OK;
		}
	}
	return err_set(diag, ERR_NOTFOUND,
	    "cannot find %s beside %s, in sbin or in PATH; install the packages regentd and "
	    "regent-agent (see `regent help install`)",
	    name, d->cli);
}

/* Binds a socket and keeps it until the process ends. Returns its descriptor, or -1. */
static int
hold_address(const struct sockaddr *address, socklen_t len)
{
	int fd = socket(address->sa_family, SOCK_STREAM | SOCK_CLOEXEC, 0), one = 1;

	if (fd < 0 ||
	    (setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &one, sizeof(one)) == 0 &&
		bind(fd, address, len) == 0))
		return fd;
	close(fd);
	return -1;
}

/* Reserves `port`, or any port if it is 0. The socket does not listen, so a daemon can bind
 * the port too, but the kernel assigns it to nobody else, even while the daemon is down. */
static enum err
reserve_port(unsigned port, unsigned *ret, struct diag *diag)
{
	struct sockaddr_in address = { .sin_family = AF_INET,
		.sin_port = htons((uint16_t)port),
		.sin_addr.s_addr = htonl(INADDR_LOOPBACK) };
	socklen_t len = sizeof(address);
	int fd = hold_address((struct sockaddr *)&address, len);

	if (fd < 0 || getsockname(fd, (struct sockaddr *)&address, &len) != 0)
		return err_errno(diag, "cannot reserve a port on 127.0.0.1");
	*ret = ntohs(address.sin_port);
	return OK;
}

/* An abstract socket is the lock between demos that start at the same time. */
static enum err
reserve_preferred_port(unsigned port, unsigned *ret, struct diag *diag)
{
	struct sockaddr_un lock = { .sun_family = AF_UNIX };

	snprintf(lock.sun_path + 1, sizeof(lock.sun_path) - 1, "regent-demo-%u", port);
	if (port != 0 && hold_address((struct sockaddr *)&lock, sizeof(lock)) >= 0 &&
	    reserve_port(port, ret, NULL) == OK)
		return OK;
	return reserve_port(0, ret, diag);
}

static enum err
exit_error(const char *name, int status, const char *log, struct diag *diag)
{
	struct buf text = { 0 };
	const char *tail, *newline;

	(void)file_read(log, LOG_BYTES_MAX, &text, NULL);
	if (str_ends_with(buf_str(&text), STR("\n")))
		text.len--;
	tail = buf_cstr(&text);
	if (text.len > LOG_TAIL_BYTES) {
		tail += text.len - LOG_TAIL_BYTES;
		if ((newline = strchr(tail, '\n')) != NULL)
			tail = newline + 1;
	}
	err_set(diag, ERR_IO, "%s %s %d%s%s", name,
	    WIFEXITED(status) ? "exited with status" : "was ended by signal",
	    WIFEXITED(status) ? WEXITSTATUS(status) : WTERMSIG(status),
	    text.len == 0 ? "" : "; its last output:\n", tail);
	buf_fini(&text);
	return ERR_IO;
}

enum err
demo_run_program(const char *const argv[], struct diag *diag)
{
	static const char log[] = "command.log";
	char name[NAME_MAX];
	pid_t pid = 0;
	int status;

	if (supervisor_spawn(argv, log, &pid, diag) != OK)
		return diag->code;
	if (waitpid(pid, &status, 0) < 0)
		return err_errno(diag, "waitpid");
	snprintf(name, sizeof(name), "`%.64s %.64s`", basename(argv[0]), argv[1]);
	return status == 0 ? OK : exit_error(name, status, log, diag);
}

enum err
demo_daemon_start(struct demo_daemon *daemon, struct diag *diag)
{
	const char *argv[] = { daemon->program, "--config", daemon->config, NULL };

	return supervisor_spawn(argv, daemon->log, &daemon->pid, diag);
}

void
demo_daemon_kill(struct demo_daemon *daemon)
{
	MUST(daemon->pid > 0 && kill(daemon->pid, SIGKILL) == 0);
	(void)waitpid(daemon->pid, NULL, 0);
	daemon->pid = 0;
}

/* Writes a daemon's configuration: the keys that both programs have, and `keys`. The container
 * image sets REGENT_DEMO_HOST, which takes the dashboard off loopback. It then needs the token. */
static enum err
configure(struct demo_daemons *d, struct demo_daemon *daemon, unsigned port, const char *keys,
    struct diag *diag)
{
	const char *host = daemon == &d->controllers[0] ? getenv("REGENT_DEMO_HOST") : NULL;
	const char *text;

	if (reserve_preferred_port(port, &daemon->http_port, diag) != OK)
		return diag->code;
	if (host == NULL || host[0] == '\0')
		host = "127.0.0.1";
	else
		keys = arena_printf(d->arena, "insecure: true\n%s", keys);
	daemon->config = arena_printf(d->arena, "%s/%s.yaml", d->dir, daemon->name);
	daemon->log = arena_printf(d->arena, "%s.log", daemon->name);
	text = arena_printf(d->arena, "data-dir: %s\nhttp-address: %s:%u\n%s", daemon->name, host,
	    daemon->http_port, keys);
	return file_write(daemon->config, text, strlen(text), diag);
}

static enum err
start_agent(struct demo_daemons *d, const char *controllers, struct diag *diag)
{
	d->agent.name = "agent";
	if (symlink(d->cli, SHOP_SCALE_HOOK) != 0 || symlink(d->cli, SHOP_OBSERVE_HOOK) != 0)
		return err_errno(diag, "cannot create the demo's hooks");
	if (configure(d, &d->agent, 0,
		arena_printf(d->arena,
		    "id: " DEMO_AGENT "\n"
		    "region: " DEMO_REGION "\n"
		    "scale-command: [./" SHOP_SCALE_HOOK "]\n"
		    "observe-command: [./" SHOP_OBSERVE_HOOK "]\n"
		    "controllers:\n%s",
		    controllers),
		diag) != OK)
		return diag->code;
	return demo_daemon_start(&d->agent, diag);
}

static enum err
create_token(struct demo_daemons *d, struct diag *diag)
{
	const char *line;

	d->token = arena_printf(d->arena, "%016" PRIx64 "%016" PRIx64, rng_os_u64(), rng_os_u64());
	line = arena_printf(d->arena, "user %s " DEMO_USER "\n", d->token);
	return file_write_atomic("tokens", line, strlen(line), diag);
}

enum err
demo_daemons_start(struct demo_daemons *d, unsigned port, struct diag *diag)
{
	const char *regentd = NULL, *peers = "", *addresses = "";
	char self[PATH_MAX];
	unsigned reserved = 0;

	if (realpath("/proc/self/exe", self) == NULL)
		return err_errno(diag, "/proc/self/exe");
	d->cli = arena_strdup(d->arena, self);
	if (find_program(d, "regentd", &regentd, diag) != OK ||
	    find_program(d, "regent-agent", &d->agent.program, diag) != OK ||
	    create_token(d, diag) != OK)
		return diag->code;
	/* The daemons must not report to the service manager that started this program. */
	MUST(unsetenv("NOTIFY_SOCKET") == 0);
	for (unsigned id = 1; id <= d->n_controllers; id++) {
		if (reserve_port(0, &reserved, diag) != OK)
			return diag->code;
		peers = arena_printf(d->arena, "%s- %u=127.0.0.1:%u\n", peers, id, reserved);
	}
	for (unsigned id = 1; id <= d->n_controllers; id++) {
		struct demo_daemon *c = &d->controllers[id - 1];

		c->program = regentd;
		c->name = arena_printf(d->arena, "controller-%u", id);
		c->socket = arena_printf(d->arena, "%s/%u.sock", d->dir, id);
		if (reserve_port(0, &reserved, diag) != OK)
			return diag->code;
		addresses = arena_printf(d->arena, "%s- 127.0.0.1:%u\n", addresses, reserved);
		if (configure(d, c, id == 1 ? port : 0,
			arena_printf(d->arena,
			    "id: %u\n"
			    "cluster: demo\n"
			    "admin-socket: %u.sock\n"
			    "agent-address: 127.0.0.1:%u\n"
			    "http-tokens: tokens\n"
			    "db-max-size: 64MiB\n"
			    "peers:\n%s",
			    id, id, reserved, peers),
			diag) != OK ||
		    demo_run_program((const char *[]){ regentd, "init", "--config", c->config,
					 NULL },
			diag) != OK ||
		    demo_daemon_start(c, diag) != OK)
			return diag->code;
	}
	return start_agent(d, addresses, diag);
}

enum err
demo_daemons_check(struct demo_daemons *d, struct diag *diag)
{
	for (unsigned i = 0; i <= d->n_controllers; i++) {
		struct demo_daemon *daemon = i < d->n_controllers ? &d->controllers[i] : &d->agent;
		int status;

		if (daemon->pid != 0 && waitpid(daemon->pid, &status, WNOHANG) > 0) {
			daemon->pid = 0;
			return exit_error(daemon->name, status, daemon->log, diag);
		}
	}
	return OK;
}

const char *
demo_daemons_socket(const struct demo_daemons *d)
{
	unsigned i = 0;

	while (i + 1 < d->n_controllers && d->controllers[i].pid == 0)
		i++;
	return d->controllers[i].socket;
}

enum err
demo_daemons_query(const struct demo_daemons *d, struct arena *arena, const char *cmd,
    struct value args, struct value *ret, struct diag *diag)
{
	const struct client_options options = { .socket = demo_daemons_socket(d) };
	struct buf errors = { 0 };
	enum err e = OK;

	client_capture_errors(&errors);
	if (client_call(&options, arena, cmd, args, STR(""), ret) != EXIT_OK) {
		const char *text = buf_cstr(&errors);

		e = err_set(diag, ERR_IO, "%.*s", (int)strcspn(text, "\n"), text);
	}
	client_capture_errors(NULL);
	buf_fini(&errors);
	return e;
}
