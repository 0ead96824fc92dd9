/* Certificate rotation without a restart: polls the PKI directory for new files
 * (hot reload) and warns before the certificate expires. */
#include "base/base.h"
#include "daemon/daemon.h"
#include "net/io/background_task.h"

enum {
	POLL_INTERVAL_MS = 2000,
	WARNING_INTERVAL_S = 3600, /* Minimum time between two expiry warnings. */
};

struct daemon_credentials {
	struct pki *pki;
	struct net_timer *timer;
	void (*on_reload)(const struct pki *pki, void *data);
	void *data;
	int64_t warn_ns; /* Wall-clock time of the next warning. */
	struct net_task *reader; /* Owns the next two fields while it runs. */
	enum err e;
	struct diag diag;
};

static void
warn_if_expiring(struct daemon_credentials *credentials)
{
	const struct pki *pki = credentials->pki;
	int64_t now = clock_wall_ns();
	char uri[PKI_URI_MAX], until[RFC3339_MAX];

	if (!pki_needs_renewal(pki, now) || now < credentials->warn_ns)
		return;
	credentials->warn_ns = now + WARNING_INTERVAL_S * NS_PER_S;
	pki_identity_write(pki_self(pki), uri);
	clock_format_rfc3339(pki_until_ns(pki), until);
	if (now < pki_until_ns(pki))
		log_warn("certificate expires soon; see regent help tls: identity=%s "
			 "expires=%s",
		    uri, until);
	else
		log_warn("certificate has expired; see regent help tls: identity=%s "
			 "expires=%s",
		    uri, until);
}

static void
read_pki_dir(void *data)
{
	struct daemon_credentials *credentials = data;

	credentials->diag = (struct diag){ 0 };
	credentials->e = pki_prepare_reload(credentials->pki, &credentials->diag);
}

static void
on_pki_dir_read(void *data)
{
	struct daemon_credentials *credentials = data;

	if (credentials->e != OK) {
		char text[DIAG_FILE_MAX + DIAG_TEXT_MAX];

		diag_format(&credentials->diag, text, sizeof(text));
		log_error("cannot reload the certificate; keeping the previous one: error=%s",
		    text);
	} else if (pki_commit_reload(credentials->pki)) {
		char until[RFC3339_MAX];

		clock_format_rfc3339(pki_until_ns(credentials->pki), until);
		log_info("loaded new credentials: expires=%s", until);
		credentials->warn_ns = 0;
		credentials->on_reload(credentials->pki, credentials->data);
	}
}

static void
poll_pki_dir(void *data)
{
	struct daemon_credentials *credentials = data;

	net_task_start(credentials->reader);
	warn_if_expiring(credentials);
}

struct daemon_credentials *
daemon_credentials_new(uv_loop_t *loop, struct pki *pki,
    void (*on_change)(const struct pki *pki, void *data), void *data)
{
	struct daemon_credentials *credentials = mem_zalloc(sizeof(*credentials));

	credentials->pki = pki;
	credentials->on_reload = on_change;
	credentials->data = data;
	credentials->reader = net_task_new(loop, read_pki_dir, on_pki_dir_read, credentials);
	credentials->timer = net_timer_new(loop, poll_pki_dir, credentials);
	net_timer_start(credentials->timer, POLL_INTERVAL_MS, POLL_INTERVAL_MS);
	on_change(pki, data);
	warn_if_expiring(credentials);
	return credentials;
}

void
daemon_credentials_free(struct daemon_credentials *credentials)
{
	if (credentials == NULL)
		return;
	net_timer_free(credentials->timer);
	net_task_free(credentials->reader);
	mem_free(credentials);
}

void
daemon_log_warning(const char *text)
{
	log_record(LOG_WARN, text);
}

void
daemon_log_token_reload(const struct diag *diag)
{
	char text[DIAG_FILE_MAX + DIAG_TEXT_MAX];

	diag_format(diag, text, sizeof(text));
	if (diag->code == OK)
		log_info("reloaded http-tokens");
	else
		log_error("cannot reload http-tokens; keeping the previous tokens: error=%s", text);
}
