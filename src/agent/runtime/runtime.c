/* Builds the agent's shared context: loads its certificate and validates the
 * controller addresses. */
#include "agent/runtime/runtime.h"
#include "base/version.h"

/* Rejects a malformed address at start. Later it would look like an unreachable
 * controller. */
static enum err
add_controller(struct agent_runtime *runtime, struct str text, struct diag *diag)
{
	char address[SP_ADDRESS_MAX];
	struct diag cause = { 0 };
	bool local;

	if (sp_address_parse(text, address, &local, &cause) != OK)
		return err_set(diag, ERR_INVAL, "controllers: %s", cause.text);
	if (!local && !runtime->config->insecure && runtime->pki == NULL)
		return err_set(diag, ERR_DENIED,
		    "controllers: %s is remote: set --pki-dir, or --insecure to connect without "
		    "encryption",
		    address);
	for (size_t i = 0; i < runtime->n_controllers; i++)
		if (strcmp(runtime->controllers[i], address) == 0)
			return OK;
	if (runtime->n_controllers == AGENT_CONTROLLERS_MAX)
		return err_set(diag, ERR_INVAL, "controllers: expected at most %d addresses",
		    AGENT_CONTROLLERS_MAX);
	memcpy(runtime->controllers[runtime->n_controllers++], address, sizeof(address));
	return OK;
}

static enum err
parse_controllers(struct agent_runtime *runtime, struct diag *diag)
{
	const struct config_list *texts = &runtime->config->controllers;
	enum err e = OK;

	for (size_t i = 0; i < texts->n; i++) {
		for (const char *at = texts->items[i]; e == OK;) {
			size_t len;

			at += strspn(at, ", ");
			if ((len = strcspn(at, ", ")) == 0)
				break;
			e = add_controller(runtime, str_from(at, len), diag);
			at += len;
		}
	}
	if (e == OK && runtime->n_controllers == 0)
		e = err_set(diag, ERR_INVAL,
		    "controllers: expected at least one HOST[:PORT], such as --controllers "
		    "127.0.0.1");
	return e;
}

static enum err
open_credentials(struct agent_runtime *runtime, struct diag *diag)
{
	const struct agent_config *config = runtime->config;
	const struct pki_identity *self;
	char uri[PKI_URI_MAX];
	enum err e;

	if (config->pki_dir == NULL || config->pki_dir[0] == '\0')
		return OK;
	e = pki_open(config->pki_dir, &runtime->pki, diag);
	if (e != OK)
		return e;
	self = pki_self(runtime->pki);
	if (self->kind != PKI_AGENT || strcmp(self->name, config->id) != 0 ||
	    strcmp(self->region, config->region) != 0) {
		pki_identity_write(self, uri);
		return err_at(diag, ERR_INVAL, config->pki_dir, 0, 0,
		    "the certificate belongs to %s, but this agent is agent/%s/%s", uri,
		    config->region, config->id);
	}
	return OK;
}

enum err
agent_runtime_open(uv_loop_t *loop, const struct agent_config *config, struct agent_runtime **ret,
    struct diag *diag)
{
	struct agent_runtime *runtime = mem_zalloc(sizeof(*runtime));
	enum err e;

	runtime->loop = loop;
	runtime->config = config;
	runtime->epoch = rng_os_u64() >> 1; /* The epoch must fit an int64. */
	runtime->metrics = metrics_new();
	metric_set(runtime->metrics, METRIC_INFO, "regent-agent", program_version(), 1);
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
	pki_close(runtime->pki);
	metrics_free(runtime->metrics);
	mem_free(runtime);
}
