/* Credentials that follow their files: whoever renews them writes new files, and
 * the program goes on. */
#include "base/base.h"
#include "daemon/daemon.h"
#include "net/net.h"

enum {
	RENEW_MS = 2000,
	WARN_S = 3600, /* between two warnings that they end soon */
};

struct daemon_credentials {
	struct pki *pki;
	struct net_timer *timer;
	void (*tell)(const struct pki *pki, void *data);
	void *data;
	int64_t warn_ns; /* wall clock: the next warning */
};

static void
warn_if_due(struct daemon_credentials *credentials)
{
	const struct pki *pki = credentials->pki;
	int64_t now = clock_wall_ns();
	char uri[PKI_URI_MAX], until[RFC3339_MAX];

	if (!pki_is_due(pki, now) || now < credentials->warn_ns)
		return;
	credentials->warn_ns = now + WARN_S * NS_PER_S;
	pki_identity_write(pki_self(pki), uri);
	clock_format_rfc3339(pki_until_ns(pki), until);
	log_warn("the certificate of %s %s %s: issue a new one into the folder "
	    "of --pki-dir, it is taken at once", uri,
	    now < pki_until_ns(pki) ? "ends" : "has ended", until);
}

static void
renew(void *data)
{
	struct daemon_credentials *credentials = data;
	struct diag diag = { 0 };
	bool changed;

	if (pki_reload(credentials->pki, &changed, &diag) != OK) {
		char text[DIAG_FILE_MAX + DIAG_TEXT_MAX];

		diag_format(&diag, text, sizeof(text));
		log_error("new credentials are not taken, the old ones stay: "
		    "%s", text);
	} else if (changed) {
		char until[RFC3339_MAX];

		clock_format_rfc3339(pki_until_ns(credentials->pki), until);
		log_info("new credentials, until %s", until);
		credentials->warn_ns = 0;
		credentials->tell(credentials->pki, credentials->data);
	}
	warn_if_due(credentials);
}

struct daemon_credentials *
daemon_credentials_new(uv_loop_t *loop, struct pki *pki,
    void (*tell)(const struct pki *pki, void *data), void *data)
{
	struct daemon_credentials *credentials =
	    mem_zalloc(sizeof(*credentials));

	credentials->pki = pki;
	credentials->tell = tell;
	credentials->data = data;
	credentials->timer = net_timer_new(loop, renew, credentials);
	net_timer_start(credentials->timer, RENEW_MS, RENEW_MS);
	tell(pki, data);
	warn_if_due(credentials);
	return credentials;
}

void
daemon_credentials_free(struct daemon_credentials *credentials)
{
	if (credentials == NULL)
		return;
	net_timer_free(credentials->timer);
	mem_free(credentials);
}

void
daemon_crowded_tell(const char *text)
{
	log_record(LOG_WARN, text);
}

void
daemon_tokens_tell(const struct diag *diag)
{
	char text[DIAG_FILE_MAX + DIAG_TEXT_MAX];

	diag_format(diag, text, sizeof(text));
	if (diag->code == OK)
		log_info("new tokens (http-tokens)");
	else
		log_error("new tokens are not taken, the old ones stay: %s",
		    text);
}
