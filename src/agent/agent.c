/* The agent: its parts on one loop, a tick each second, and an orderly end.
 *
 * It starts from what is on its disk and needs no controller for that. At the
 * end it says goodbye, so that nobody waits for its reports, and saves. */
#include "agent/internal.h"
#include "agent/envoy/ext_authz.h"
#include "agent/api/opa_api.h"
#include "agent/envoy/rtds.h"
#include "regent/version.h"

static char *
next_url(const char **text)
{
	size_t len = strcspn(*text, ",");
	char *url = mem_memdup0(*text, len);

	*text += len;
	*text += **text == ',';
	return url;
}

/* A mistake is told at once: later it would look like a controller that is
 * away. */
static enum err
check_urls(const struct controller_urls *urls, struct diag *diag)
{
	const char *const each[] = { urls->feed, urls->ask, urls->report };

	for (size_t i = 0; i < ARRAY_LEN(each); i++)
		if (!bus_url_is_good(each[i]))
			return err_set(diag, ERR_INVAL, "controllers: \"%s\" is "
			    "neither tcp://HOST:PORT nor ipc://PATH", each[i]);
	return OK;
}

static enum err
parse_controllers(struct agent *agent, struct diag *diag)
{
	const struct config_texts *texts = &agent->config->controllers;
	enum err e;
	size_t i;

	if (texts->n == 0 || texts->n > AGENT_CONTROLLERS_MAX)
		return err_set(diag, ERR_INVAL,
		    "controllers: name 1 to %d, each as FEED,ASK,REPORT",
		    AGENT_CONTROLLERS_MAX);
	for (i = 0; i < texts->n; i++) {
		struct controller_urls *urls = &agent->urls[i];
		const char *text = texts->items[i];

		urls->feed = next_url(&text);
		urls->ask = next_url(&text);
		urls->report = next_url(&text);
		agent->n_urls++;
		if (urls->report[0] == '\0' || *text != '\0')
			return err_set(diag, ERR_INVAL,
			    "controllers: \"%s\" is not FEED,ASK,REPORT: three "
			    "URLs in one text, which YAML wants in quotes, as "
			    "'tcp://HOST:7410,tcp://HOST:7411,tcp://HOST:7412'",
			    texts->items[i]);
		e = check_urls(urls, diag);
		if (e != OK)
			return e;
		if (agent->config->insecure || agent->pki != NULL)
			continue;
		if (!bus_url_is_local(urls->feed) ||
		    !bus_url_is_local(urls->ask) ||
		    !bus_url_is_local(urls->report))
			return err_set(diag, ERR_DENIED, "controllers: %s is "
			    "not on this machine: that needs --pki-dir, or "
			    "--insecure, in the clear", texts->items[i]);
	}
	return OK;
}

/* -- credentials ------------------------------------------------------------ */

/* There are new credentials, or these are the first. */
static void
credentials_tell(const struct pki *pki, void *data)
{
	struct agent *agent = data;
	struct diag diag = { 0 };

	metric_set(agent->metrics, METRIC_CERTIFICATE_FROM, NULL, NULL,
	    (double)pki_from_ns(pki) / (double)NS_PER_S);
	metric_set(agent->metrics, METRIC_CERTIFICATE_UNTIL, NULL, NULL,
	    (double)pki_until_ns(pki) / (double)NS_PER_S);
	if (agent->feed != NULL)
		feed_redial(agent);
	if (agent->reports != NULL)
		reports_dial(agent);
	if (http_server_renew(agent->http, &diag) != OK)
		log_error("HTTP: %s", diag.text);
}

static enum err
open_credentials(struct agent *agent, struct diag *diag)
{
	const struct agent_config *config = agent->config;
	const struct pki_identity *self;
	char uri[PKI_URI_MAX];
	enum err e;

	if (config->pki == NULL || config->pki[0] == '\0') {
		log_info("no credentials (--pki-dir): whoever is at a controller's "
		    "port is believed");
		return OK;
	}
	e = pki_open(config->pki, &agent->pki, diag);
	if (e != OK)
		return e;
	self = pki_self(agent->pki);
	if (self->kind != PKI_AGENT || strcmp(self->name, config->id) != 0 ||
	    strcmp(self->region, config->region) != 0) {
		pki_identity_write(self, uri);
		return err_at(diag, ERR_INVAL, config->pki, 0, 0, "has the "
		    "certificate of %s, this is agent/%s/%s", uri,
		    config->region, config->id);
	}
	agent->credentials = daemon_credentials_new(&agent->loop, agent->pki,
	    credentials_tell, agent);
	return OK;
}

static void
agent_save(struct agent *agent)
{
	int64_t now_ns = clock_mono_ns();
	struct diag diag = { 0 };

	if (copy_save(agent->copy, &diag) == OK) {
		if (agent->unsaved_ns != 0)
			log_info("the state can be saved again");
		agent->unsaved_ns = 0;
	} else if (agent->unsaved_ns == 0 ||
	    now_ns - agent->unsaved_ns > AGENT_UNSAVED_S * NS_PER_S) {
		log_error("the state cannot be saved, a restart would go on "
		    "from an older one: %s: %s", diag.file, diag.text);
		agent->unsaved_ns = now_ns;
	}
}

static bool
is_used(void *arg, struct str key)
{
	const struct agent *agent = arg;

	return outcomes_has(agent->outcomes, key);
}

/* What belongs into the second that is closed next. */
static void
count_second(struct agent *agent)
{
	int64_t last_s = clock_wall_ns() / NS_PER_S - 1;

	gates_tell(agent, last_s);
	flight_poll(agent, clock_mono_ns(), last_s);
}

static void
agent_poll(void *data)
{
	struct agent *agent = data;

	feed_poll(agent);
	policy_poll(agent);
	gate_poll(agent);
	copy_instances_poll(agent->copy, is_used, agent);
	shared_renew(agent);
	runtime_poll(agent);
	shared_drain(agent);
	count_second(agent);
	reports_poll(agent, false);
	local_tick(agent, clock_wall_ns());
	agent_save(agent);
}

static enum err
open_copy(struct agent *agent, struct diag *diag)
{
	const struct agent_config *config = agent->config;
	struct diag damage = { 0 };
	enum err e = copy_open(config->directory, config->region, &agent->copy,
	    &damage);

	if (e == OK)
		copy_set_zone(agent->copy, agent_zone(agent));
	if (e != OK)
		*diag = damage;
	else if (damage.code != OK)
		log_warn("%s: %s", damage.file, damage.text);
	else if (copy_revision(agent->copy) != 0)
		log_info("starting from revision %llu on disk",
		    (unsigned long long)copy_revision(agent->copy));
	return e;
}

/* An id is one of its region's. */
static enum err
open_exports(struct agent *agent, struct diag *diag)
{
	struct buf instance = { 0 };
	enum err e;

	buf_printf(&instance, "%s/%s", agent->config->region,
	    agent->config->id);
	e = export_new(&agent->loop, &agent->config->otlp,
	    &(struct export_who){ .service = "regent-agent",
	    .instance = buf_cstr(&instance) },
	    agent->metrics, &agent->exports, diag);
	buf_fini(&instance);
	return e;
}

enum err
agent_open(struct agent *agent, const struct agent_config *config,
    struct diag *diag)
{
	enum err e;

	agent->config = config;
	agent->epoch = rng_os_u64() >> 1; /* fits an int64 */
	agent->metrics = metrics_new();
	metric_set(agent->metrics, METRIC_INFO, "regent-agent", REGENT_VERSION,
	    1);
	metric_set(agent->metrics, METRIC_UP_SINCE, NULL, NULL,
	    (double)clock_wall_ns() / (double)NS_PER_S);
	agent->outcomes = outcomes_new();
	e = open_credentials(agent, diag);
	if (e == OK)
		e = parse_controllers(agent, diag);
	if (e == OK)
		e = open_copy(agent, diag);
	if (e == OK)
		e = actuator_open(agent, diag);
	if (e == OK)
		e = ask_open(agent, diag);
	if (e == OK) {
		policy_open(agent, feed_fetch);
		e = rest_open(agent, diag);
		authz_open(agent);
		local_open(agent);
	}
	if (e == OK)
		e = feed_open(agent, diag);
	/* How long a state on disk holds depends on the feed. */
	if (e == OK)
		e = shared_open(agent, diag);
	if (e == OK)
		runtime_open(agent);
	if (e == OK)
		e = reports_open(agent, diag);
	if (e == OK)
		e = supply_open(agent, diag);
	if (e == OK)
		e = serve_open(agent, diag);
	if (e == OK)
		e = methods_open(agent, diag);
	if (e == OK)
		e = open_exports(agent, diag);
	if (e != OK)
		return e;
	agent->timer = net_timer_new(&agent->loop, agent_poll, agent);
	net_timer_start(agent->timer, 0, AGENT_POLL_MS);
	return OK;
}

/* -- the end -------------------------------------------------------------- */

static void
end_late(void *data)
{
	struct agent *agent = data;

	uv_stop(&agent->loop);
}

/* Goodbye was heard: nobody waits for it any more. */
static void
bye_heard(struct agent *agent)
{
	/* A little longer, so that the last report leaves. */
	if (agent->stop_timer != NULL)
		net_timer_start(agent->stop_timer, AGENT_LINGER_MS, 0);
}

void
agent_stop(struct agent *agent)
{
	if (agent->stop_timer != NULL)
		return;
	log_info("stopping");
	net_timer_stop(agent->timer);
	serve_close(agent);
	methods_close(agent);
	runtime_close(agent);
	shared_drain(agent);
	supply_close(agent);
	count_second(agent);
	reports_poll(agent, true);
	agent_save(agent);
	agent->stop_timer = net_timer_new(&agent->loop, end_late, agent);
	net_timer_start(agent->stop_timer,
	    contact_is_fresh(agent) ? AGENT_STOP_MS : AGENT_LINGER_MS, 0);
	feed_bye(agent, bye_heard);
}

void
agent_close(struct agent *agent)
{
	size_t i;

	serve_close(agent);
	methods_close(agent);
	runtime_close(agent);
	supply_close(agent);
	ask_close(agent);
	authz_close(agent);
	rest_close(agent);
	policy_close(agent);
	net_timer_free(agent->timer);
	net_timer_free(agent->stop_timer);
	agent->timer = agent->stop_timer = NULL;
	daemon_credentials_free(agent->credentials);
	feed_close(agent);
	reports_close(agent);
	pki_close(agent->pki);
	agent->credentials = NULL;
	agent->pki = NULL;
	actuator_close(agent);
	shared_close(agent);
	gate_free(agent);
	flight_close(agent);
	local_close(agent);
	outcomes_free(agent->outcomes);
	copy_close(agent->copy);
	export_free(agent->exports);
	metrics_free(agent->metrics);
	buf_fini(&agent->socket_url);
	for (i = 0; i < agent->n_urls; i++) {
		mem_free(agent->urls[i].feed);
		mem_free(agent->urls[i].ask);
		mem_free(agent->urls[i].report);
	}
	agent->n_urls = 0;
	agent->outcomes = NULL;
	agent->copy = NULL;
	agent->metrics = NULL;
	agent->exports = NULL;
	agent->synced = false;
	agent->unsaved_ns = 0;
}
