/* Builds the agent's shared context: loads its certificate and validates the
 * controller addresses. */
#include "agent/runtime/runtime.h"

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

/* Rejects a malformed URL at start. Later it would look like an unreachable
 * controller. */
static enum err
check_urls(const struct controller_urls *urls, struct diag *diag)
{
	const char *const all[] = { urls->feed, urls->request, urls->report };

	for (size_t i = 0; i < ARRAY_LEN(all); i++)
		if (!bus_url_is_good(all[i]))
			return err_set(diag, ERR_INVAL, "controllers: invalid "
			    "URL \"%s\": expected tcp://HOST:PORT or "
			    "ipc://PATH", all[i]);
	return OK;
}

static enum err
parse_controllers(struct agent_runtime *runtime, struct diag *diag)
{
	const struct config_list *texts = &runtime->config->controllers;
	enum err e;
	size_t i;

	if (texts->n == 0 || texts->n > AGENT_CONTROLLERS_MAX)
		return err_set(diag, ERR_INVAL,
		    "controllers: expected 1 to %d entries of the form "
		    "FEED,ASK,REPORT",
		    AGENT_CONTROLLERS_MAX);
	for (i = 0; i < texts->n; i++) {
		struct controller_urls *urls = &runtime->urls[i];
		const char *text = texts->items[i];

		urls->feed = next_url(&text);
		urls->request = next_url(&text);
		urls->report = next_url(&text);
		runtime->n_urls++;
		if (urls->report[0] == '\0' || *text != '\0')
			return err_set(diag, ERR_INVAL,
			    "controllers: invalid entry \"%s\": expected "
			    "FEED,ASK,REPORT, three URLs in one string "
			    "(quoted in YAML), such as "
			    "'tcp://HOST:7410,tcp://HOST:7411,tcp://HOST:7412'",
			    texts->items[i]);
		e = check_urls(urls, diag);
		if (e != OK)
			return e;
		if (runtime->config->insecure || runtime->pki != NULL)
			continue;
		if (!bus_url_is_local(urls->feed) ||
		    !bus_url_is_local(urls->request) ||
		    !bus_url_is_local(urls->report))
			return err_set(diag, ERR_DENIED, "controllers: %s is "
			    "remote: set --pki-dir, or --insecure to connect "
			    "without encryption", texts->items[i]);
	}
	return OK;
}

static enum err
open_credentials(struct agent_runtime *runtime, struct diag *diag)
{
	const struct agent_config *config = runtime->config;
	const struct pki_identity *self;
	char uri[PKI_URI_MAX];
	enum err e;

	if (config->pki_dir == NULL || config->pki_dir[0] == '\0') {
		log_info("running without credentials (--pki-dir), so "
		    "controllers are not authenticated");
		return OK;
	}
	e = pki_open(config->pki_dir, &runtime->pki, diag);
	if (e != OK)
		return e;
	self = pki_self(runtime->pki);
	if (self->kind != PKI_AGENT || strcmp(self->name, config->id) != 0 ||
	    strcmp(self->region, config->region) != 0) {
		pki_identity_write(self, uri);
		return err_at(diag, ERR_INVAL, config->pki_dir, 0, 0, "the "
		    "certificate belongs to %s, but this agent is agent/%s/%s", uri,
		    config->region, config->id);
	}
	return OK;
}

enum err
agent_runtime_open(uv_loop_t *loop, const struct agent_config *config,
    struct agent_runtime **ret, struct diag *diag)
{
	struct agent_runtime *runtime = mem_zalloc(sizeof(*runtime));
	enum err e;

	runtime->loop = loop;
	runtime->config = config;
	runtime->epoch = rng_os_u64() >> 1; /* The epoch must fit an int64. */
	runtime->metrics = metrics_new();
	metric_set(runtime->metrics, METRIC_INFO, "regent-agent", REGENT_VERSION, 1);
	metric_set(runtime->metrics, METRIC_START_TIME, NULL, NULL,
	    (double)clock_wall_ns() / (double)NS_PER_S);
	e = open_credentials(runtime, diag);
	if (e == OK)
		e = parse_controllers(runtime, diag);
	if (e == OK)
		*ret = runtime;
	else
		agent_runtime_close(runtime);
	return e;
}

void
agent_runtime_close(struct agent_runtime *runtime)
{
	if (runtime == NULL)
		return;
	for (size_t i = 0; i < runtime->n_urls; i++) {
		mem_free(runtime->urls[i].feed);
		mem_free(runtime->urls[i].request);
		mem_free(runtime->urls[i].report);
	}
	pki_close(runtime->pki);
	metrics_free(runtime->metrics);
	mem_free(runtime);
}
