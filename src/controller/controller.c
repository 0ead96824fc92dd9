/* regentd: init, start, stop.
 *
 * Parts are opened in the order in which they need each other, and the admin
 * socket last: who can connect finds everything ready. A start that fails
 * half-way ends the process, since parts of libraft may run that have no way
 * back. So does a stop, as soon as the store is quiet, or after STOP_MS if it
 * never is: what was acknowledged is on the disk, and nothing else was
 * promised. */
#include <grp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "opa/bundle/bundle.h"
#include "controller/controller.h"
#include "controller/internal.h"
#include "regent/version.h"

enum {
	STATUS_OK = 0,
	STATUS_FAILED = 1,
	STATUS_USAGE = 2,
	STATUS_REFUSED = 3, /* as long as nobody does anything about it */
};

static int
complain(const struct diag *diag, int status)
{
	char text[DIAG_TEXT_MAX + DIAG_FILE_MAX];

	diag_format(diag, text, sizeof(text));
	fprintf(stderr, "regentd: %s\n%s", text,
	    status == STATUS_USAGE ? "Try: regentd --help\n" : "");
	return status;
}

/* What --dev made does not stay behind. */
static void
remove_temporary(const struct controller_config *config)
{
	struct diag diag = { 0 };

	if (config->temporary &&
	    file_remove_tree(config->directory, &diag) != OK)
		log_warn("%s", diag.text);
}

static enum err
init_directory(const struct controller_config *config, struct diag *diag)
{
	struct pki *pki;
	enum err e = credentials_read(config, &pki, diag);

	pki_close(pki);
	if (e == OK)
		e = file_make_dirs(config->directory, diag);
	if (e == OK)
		e = cluster_init(config->directory, config->id,
		    config->cluster_name, config->members, config->n_members,
		    diag);
	return e;
}

/* -- words ---------------------------------------------------------------------- */

static enum err
word_init(const struct controller_config *config, struct diag *diag)
{
	enum err e = init_directory(config, diag);

	if (e == OK)
		printf("member %llu is ready in %s\n",
		    (unsigned long long)config->id, config->directory);
	return e;
}

static enum err
word_join(const struct controller_config *config, struct diag *diag)
{
	struct pki *pki;
	enum err e = credentials_read(config, &pki, diag);

	pki_close(pki);
	if (e == OK)
		e = replica_join(config, diag);
	for (size_t i = 0; e == OK && i < config->n_members; i++)
		if (config->members[i].id == config->id)
			printf("member %llu is ready in %s: start it, and let "
			    "it in with `regent cluster add %llu %s`\n",
			    (unsigned long long)config->id, config->directory,
			    (unsigned long long)config->id,
			    config->members[i].address);
	return e;
}

static enum err
word_rejoin(const struct controller_config *config, struct diag *diag)
{
	enum err e = replica_rejoin(config, diag);

	if (e == OK)
		printf("member %llu begins anew when it is started, and votes "
		    "once it has everything from the others; what it had is in "
		    "%s/before\n",
		    (unsigned long long)config->id, config->directory);
	return e;
}

static enum err
word_recover(const struct controller_config *config, struct diag *diag)
{
	enum err e = cluster_survive(config->directory, diag);

	if (e == OK)
		printf("what member %llu has is what counts now: start it, and "
		    "it leads alone. Others that come back, with `regentd "
		    "rejoin` or with `regentd init` on a new disk, begin anew "
		    "from it; `regent cluster remove` is for those that do "
		    "not\n", (unsigned long long)config->id);
	return e;
}

static const struct {
	const char *name;
	enum err (*run)(const struct controller_config *config,
	    struct diag *diag);
} words[] = {
	{ "init", word_init },
	{ "join", word_join },
	{ "rejoin", word_rejoin },
	{ "recover", word_recover },
};

/* Who is root works as the directory's owner: the service, which runs as that,
 * must read what is written here. */
static enum err
become_owner(const char *dir, struct diag *diag)
{
	struct stat st;

	if (geteuid() != 0 || stat(dir, &st) != 0 || st.st_uid == 0)
		return OK;
	return setgroups(0, NULL) == 0 && setgid(st.st_gid) == 0 &&
	    setuid(st.st_uid) == 0 ? OK : err_errno(diag, dir);
}

static int
run_word(const char *word, const struct controller_config *config)
{
	struct diag diag = { 0 };

	if (become_owner(config->directory, &diag) != OK)
		return complain(&diag, STATUS_FAILED);
	for (size_t i = 0; i < ARRAY_LEN(words); i++)
		if (strcmp(words[i].name, word) == 0)
			return words[i].run(config, &diag) == OK ? STATUS_OK :
			    complain(&diag, STATUS_FAILED);
	return STATUS_USAGE;
}

/* -- stopping ------------------------------------------------------------------- */

/* The store is quiet: nothing is lost by ending here, and libraft has no
 * orderly end. */
static void
end(void *data)
{
	struct controller *c = data;

	ledger_stop(c->ledger);
	remove_temporary(c->config);
	log_info("stopped");
	_exit(STATUS_OK);
}

static void
end_late(void *data)
{
	UNUSED(data);
	log_warn("stopped before the store was quiet");
	_exit(STATUS_OK);
}

/* Another member leads, or nobody took over in time. */
static void
handed_over(void *data)
{
	struct controller *c = data;

	c->stopping = true;
	members_close(c);
	ticker_close(c);
	pulls_close(c);
	replays_close(c);
	leases_close(c);
	queries_close(c);
	http_client_free(c->http);
	c->http = NULL;
	export_free(c->exports);
	admin_close(c);
	slots_close(c);
	feed_close(c);
	methods_close(c);
	web_close(c);
	cluster_quiesce(c->cluster, end, c);
}

static void
stop(void *data)
{
	struct controller *c = data;

	log_info("stopping");
	c->stop_timer = net_timer_new(&c->loop, end_late, c);
	net_timer_start(c->stop_timer, STOP_MS, 0);
	cluster_hand_over(c->cluster, handed_over, c);
}

/* -- starting ------------------------------------------------------------------- */

static void
tell(const struct controller *c)
{
	log_info("regentd " REGENT_VERSION ", member %llu, in %s",
	    (unsigned long long)c->config->id, c->config->directory);
	log_info("admin socket %s, agents at %s %s %s, http %s",
	    c->config->admin_socket, c->config->feed_address,
	    c->config->ask_address, c->config->report_address,
	    c->config->http_address);
	if (c->config->dev)
		log_info("to talk to it: regent --socket %s status",
		    c->config->admin_socket);
}

static enum err
open_exports(struct controller *c, struct diag *diag)
{
	struct buf instance = { 0 };
	enum err e;

	buf_printf(&instance, "%s/%llu", c->config->cluster_name,
	    (unsigned long long)c->config->id);
	e = export_new(&c->loop, &c->config->otlp,
	    &(struct export_who){ .service = "regentd",
	    .instance = buf_cstr(&instance) },
	    c->metrics, &c->exports, diag);
	buf_fini(&instance);
	return e;
}

static enum err
start(struct controller *c, struct diag *diag)
{
	enum err e;

	MUST(uv_loop_init(&c->loop) == 0);
	c->started_ns = clock_wall_ns();
	c->metrics = metrics_new();
	metric_set(c->metrics, METRIC_INFO, "regentd", REGENT_VERSION, 1);
	metric_set(c->metrics, METRIC_UP_SINCE, NULL, NULL,
	    (double)c->started_ns / (double)NS_PER_S);
	c->pool = net_pool_new(&c->loop, CONTROLLER_WORKERS,
	    CONTROLLER_JOBS_MAX);
	c->vetters = net_pool_new(&c->loop, 1, CONTROLLER_VETTED_MAX);
	c->readers = net_pool_new(&c->loop, 1, CONTROLLER_CATCHING_MAX);
	c->http = http_client_new(&c->loop);
	e = credentials_open(c, diag);
	if (e == OK)
		e = replica_open(c, diag);
	if (e == OK)
		e = feed_open(c, diag);
	if (e == OK)
		e = web_open(c, diag);
	if (e == OK)
		e = methods_open(c, diag);
	if (e == OK)
		e = ticker_open(c, diag);
	if (e == OK)
		pulls_open(c);
	replays_open(c);
	leases_open(c);
	queries_open(c);
	if (e == OK)
		members_open(c);
	forget_open(c);
	if (e == OK)
		e = open_exports(c, diag);
	/* Last: who can connect finds everything ready. */
	if (e == OK)
		e = admin_open(c, diag);
	return e;
}

static int
run(const struct controller_config *config)
{
	static struct controller controller; /* one, until _exit */
	struct controller *c = &controller;
	struct diag diag = { 0 };

	c->config = config;
	if (start(c, &diag) != OK) {
		/* Parts of libraft may be running: no orderly way back. */
		fflush(stdout);
		remove_temporary(config);
		_exit(complain(&diag,
		    diag.code == ERR_REFUSED ? STATUS_REFUSED : STATUS_FAILED));
	}
	c->signals = daemon_signals_new(&c->loop, stop, c);
	tell(c);
	daemon_notify("READY=1");
	uv_run(&c->loop, UV_RUN_DEFAULT);
	return STATUS_OK;
}

static enum err
prepare(struct arena *arena, struct controller_config *config,
    struct diag *diag)
{
	enum log_format format;
	enum err e = OK;

	if (config->dev)
		e = controller_config_dev(arena, config, diag);
	if (e == OK)
		e = controller_config_check(config, diag);
	if (e != OK)
		return e;
	mem_settle();
	IGNORE_RESULT(log_format_parse(config->log_format, &format));
	log_init("regentd", format, config->verbose ? LOG_DEBUG : LOG_INFO);
	if (config->dev)
		e = init_directory(config, diag);
	return e;
}

int
controller_main(int argc, char **argv)
{
	static struct controller_config config;
	struct arena *arena = arena_new();
	const char *word = NULL;
	struct diag diag = { 0 };
	int status = STATUS_OK;

	file_open_standard();
	switch (config_load(&controller_program, argc, argv, arena, &config,
	    &word, &diag)) {
	case CONFIG_SHOWN:
		goto out;
	case CONFIG_BAD:
		status = complain(&diag, STATUS_USAGE);
		goto out;
	case CONFIG_OK:
		break;
	}
	if (prepare(arena, &config, &diag) != OK) {
		remove_temporary(&config);
		status = complain(&diag, STATUS_USAGE);
	} else {
		config.argv = argv;
		status = word == NULL ? run(&config) : run_word(word, &config);
	}
out:
	arena_free(arena);
	return status;
}
