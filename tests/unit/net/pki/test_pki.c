/* Tests loading and rotating credentials, signatures and mutual TLS sessions. */
#include "fixture.h"

#include <sys/stat.h>
#include <unistd.h>

TEST_FIXTURE(certs_setup, certs_teardown);

/* -- Credentials ----------------------------------------------------------- */

TEST(issued_credentials_load_with_identity)
{
	struct pki_fixture *certs = *state;
	int64_t now = clock_wall_ns();
	struct stat st;
	struct pki *pki;

	certs_issue(certs, "ours", "agent/eu/n1", CERT_YEAR_NS / 2, "n1");
	pki = certs_open(certs, "n1");
	assert_int_equal(pki_self(pki)->kind, PKI_AGENT);
	assert_string_equal(pki_self(pki)->region, "eu");
	assert_string_equal(pki_self(pki)->name, "n1");
	assert_string_equal(pki_self(pki)->cluster, "shop");
	assert_true(pki_from_ns(pki) < now && pki_until_ns(pki) > now);
	assert_false(pki_needs_renewal(pki, now));
	assert_true(pki_needs_renewal(pki, now + CERT_YEAR_NS * 9 / 20));
	assert_non_null(strstr(pki_pem(pki).key, "PRIVATE KEY"));
	pki_close(pki);
	assert_int_equal(stat(certs_path(certs, "n1/key.pem"), &st), 0);
	assert_int_equal(st.st_mode & 0777, 0600);
	assert_int_equal(stat(certs_path(certs, "ours/ca-key.pem"), &st), 0);
	assert_int_equal(st.st_mode & 0777, 0600);
}

/* Checks that loading `folder` fails with an error about `file` that contains
 * `text`. */
static void
assert_refused(struct pki_fixture *certs, const char *folder, const char *file, const char *text)
{
	struct diag diag = { 0 };
	struct pki *pki = NULL;

	assert_int_not_equal(pki_open(certs_path(certs, folder), &pki, &diag), OK);
	assert_null(pki);
	if (strstr(diag.file, file) == NULL || strstr(diag.text, text) == NULL)
		fail_msg("expected %s: %s, got %s: %s", file, text, diag.file, diag.text);
}

static void
copy(struct pki_fixture *certs, const char *from, const char *to)
{
	struct buf text = { 0 };

	assert_int_equal(file_read(certs_path(certs, from), PKI_FILE_MAX, &text, NULL), OK);
	assert_int_equal(file_write_atomic(certs_path(certs, to), text.data, text.len, NULL), OK);
	buf_fini(&text);
}

TEST(load_error_names_the_file)
{
	struct pki_fixture *certs = *state;

	assert_refused(certs, "none", "none/ca.pem", "No such file");
	certs_issue(certs, "ours", "member/1", CERT_YEAR_NS / 2, "one");
	certs_issue(certs, "theirs", "member/1", CERT_YEAR_NS / 2, "other");
	assert_int_equal(chmod(certs_path(certs, "one/key.pem"), 0644), 0);
	assert_refused(certs, "one", "one/key.pem", "chmod 600");
	copy(certs, "other/key.pem", "one/key.pem");
	assert_refused(certs, "one", "one/cert.pem", "does not match");
	copy(certs, "other/cert.pem", "one/cert.pem");
	assert_refused(certs, "one", "one/cert.pem", "certificate");
	copy(certs, "other/ca.pem", "one/ca.pem");
	pki_close(certs_open(certs, "one"));
	copy(certs, "one/ca.pem", "one/key.pem");
	assert_refused(certs, "one", "one/key.pem", "PEM private key");
	assert_int_equal(file_write(certs_path(certs, "one/ca.pem"), "x", 1, NULL), OK);
	assert_refused(certs, "one", "one/ca.pem", "PEM certificates");
	/* Reading a FIFO would block forever. */
	assert_int_equal(unlink(certs_path(certs, "one/ca.pem")), 0);
	assert_int_equal(mkfifo(certs_path(certs, "one/ca.pem"), 0600), 0);
	assert_refused(certs, "one", "one/ca.pem", "not a regular file");
	/* A CA certificate is not an identity. */
	copy(certs, "ours/ca.pem", "other/cert.pem");
	copy(certs, "ours/ca.pem", "other/ca.pem");
	copy(certs, "ours/ca-key.pem", "other/key.pem");
	assert_refused(certs, "other", "other/cert.pem", "CA certificate");
}

TEST(cert_manager_file_names_are_supported)
{
	struct pki_fixture *certs = *state;

	struct diag diag = { 0 };

	certs_issue(certs, "ours", "member/1", CERT_YEAR_NS / 2, "one");
	assert_int_equal(mkdir(certs_path(certs, "secret"), 0700), 0);
	copy(certs, "one/ca.pem", "secret/ca.crt");
	assert_false(pki_has_certificate(certs_path(certs, "secret")));
	copy(certs, "one/cert.pem", "secret/tls.crt");
	assert_true(pki_has_certificate(certs_path(certs, "secret")));
	assert_refused(certs, "secret", "secret/tls.key", "No such file");
	copy(certs, "one/key.pem", "secret/tls.key");
	pki_close(certs_open(certs, "secret"));
	/* The ownership check covers these file names too. */
	assert_int_equal(pki_issue(certs_path(certs, "ours"), "member/2", NULL, 0, CERT_YEAR_NS,
			     certs_path(certs, "secret"), &diag),
	    ERR_EXISTS);
}

TEST(issuing_rejects_conflicts_and_bad_names)
{
	struct pki_fixture *certs = *state;
	struct diag diag = { 0 };
	const char *const hosts[] = { "c1.example.org", "10.0.0.1", "::1" };
	const char *const wrong[] = { "a b" };

	assert_int_equal(pki_authority_new(certs_path(certs, "ours"), "x", CERT_YEAR_NS, &diag),
	    ERR_EXISTS);
	assert_int_equal(pki_authority_new(certs_path(certs, "new"), "A/b", CERT_YEAR_NS, &diag),
	    ERR_INVAL);
	certs_issue(certs, "ours", "member/1", CERT_YEAR_NS / 2, "one");
	assert_int_equal(pki_issue(certs_path(certs, "ours"), "member/2", NULL, 0, CERT_YEAR_NS,
			     certs_path(certs, "one"), &diag),
	    ERR_EXISTS);
	assert_non_null(strstr(diag.text, "spiffe://shop/member/1"));
	assert_int_equal(pki_issue(certs_path(certs, "ours"), "member/x", NULL, 0, CERT_YEAR_NS,
			     certs_path(certs, "two"), &diag),
	    ERR_INVAL);
	assert_int_equal(pki_issue(certs_path(certs, "none"), "member/2", NULL, 0, CERT_YEAR_NS,
			     certs_path(certs, "two"), &diag),
	    ERR_NOTFOUND);
	assert_int_equal(pki_issue(certs_path(certs, "ours"), "member/2", wrong, 1, CERT_YEAR_NS,
			     certs_path(certs, "two"), &diag),
	    ERR_INVAL);
	assert_int_equal(access(certs_path(certs, "two"), F_OK), -1);
	assert_int_equal(pki_issue(certs_path(certs, "ours"), "member/2", hosts, 3,
			     CERT_YEAR_NS * 9, certs_path(certs, "two"), &diag),
	    OK);
	pki_close(certs_open(certs, "two"));
}

TEST(reload_waits_for_stable_valid_files)
{
	struct pki_fixture *certs = *state;
	struct diag diag = { 0 };
	int64_t until;
	struct pki *pki;

	certs_issue(certs, "ours", "member/1", CERT_YEAR_NS / 4, "one");
	pki = certs_open(certs, "one");
	until = pki_until_ns(pki);
	assert_int_equal(pki_prepare_reload(pki, &diag), OK);
	assert_false(pki_commit_reload(pki));

	certs_issue(certs, "ours", "member/1", CERT_YEAR_NS / 2, "one");
	assert_int_equal(pki_prepare_reload(pki, &diag), OK);
	assert_false(pki_commit_reload(pki));
	assert_int_equal(pki_prepare_reload(pki, &diag), OK);
	assert_true(pki_commit_reload(pki));
	assert_true(pki_until_ns(pki) > until);

	/* An invalid update is reported once and changes nothing. */
	until = pki_until_ns(pki);
	assert_int_equal(unlink(certs_path(certs, "one/key.pem")), 0);
	assert_int_equal(pki_prepare_reload(pki, &diag), OK);
	assert_int_equal(pki_prepare_reload(pki, &diag), ERR_NOTFOUND);
	assert_int_equal(pki_prepare_reload(pki, &diag), OK);
	assert_false(pki_commit_reload(pki));
	assert_true(pki_until_ns(pki) == until);

	/* A reload cannot change the identity. */
	certs_issue(certs, "ours", "member/2", CERT_YEAR_NS / 2, "two");
	copy(certs, "two/key.pem", "one/key.pem");
	copy(certs, "two/cert.pem", "one/cert.pem");
	assert_int_equal(pki_prepare_reload(pki, &diag), OK);
	assert_int_equal(pki_prepare_reload(pki, &diag), ERR_CONFLICT);
	assert_true(pki_self(pki)->member == 1);
	pki_close(pki);
}

/* -- Signatures ------------------------------------------------------------ */

TEST(chain_yields_identity_and_expiry)
{
	struct pki_fixture *certs = *state;
	struct pki *one, *two;
	struct pki_peer *peer, *other;

	certs_issue(certs, "ours", "member/1", CERT_YEAR_NS / 2, "one");
	certs_issue(certs, "ours", "agent/eu/n1", CERT_YEAR_NS / 2, "two");
	one = certs_open(certs, "one");
	two = certs_open(certs, "two");
	assert_int_equal(pki_peer_new(two, pki_chain(one), &peer, NULL), OK);
	assert_int_equal(pki_peer_new(two, pki_chain(two), &other, NULL), OK);
	assert_true(pki_peer_identity(peer)->member == 1);
	assert_true(pki_peer_until_ns(peer) == pki_until_ns(one));
	assert_int_equal(pki_peer_check(two, peer, NULL), OK);
	pki_peer_free(peer);
	pki_peer_free(other);
	pki_close(one);
	pki_close(two);
}

TEST(foreign_or_malformed_chain_is_denied)
{
	struct pki_fixture *certs = *state;
	struct diag diag = { 0 };
	struct pki *ours, *theirs;
	struct pki_peer *peer;
	struct str chain;

	certs_issue(certs, "ours", "member/1", CERT_YEAR_NS / 2, "one");
	certs_issue(certs, "theirs", "member/2", CERT_YEAR_NS / 2, "two");
	ours = certs_open(certs, "one");
	theirs = certs_open(certs, "two");
	assert_int_equal(pki_peer_new(ours, pki_chain(theirs), &peer, &diag), ERR_DENIED);
	assert_non_null(strstr(diag.text, "issuer"));
	assert_int_equal(pki_peer_new(ours, STR("x"), &peer, &diag), ERR_DENIED);
	assert_int_equal(pki_peer_new(ours, STR(""), &peer, &diag), ERR_DENIED);
	chain = pki_chain(ours);
	chain.len--;
	assert_int_equal(pki_peer_new(ours, chain, &peer, &diag), ERR_DENIED);
	pki_close(ours);
	pki_close(theirs);
}

TEST(expired_certificate_is_denied)
{
	struct pki_fixture *certs = *state;
	struct diag diag = { 0 };
	struct pki_peer *peer;
	struct pki *pki;

	/* The certificate has already expired. */
	certs_issue(certs, "ours", "member/1", -NS_PER_S, "one");
	pki = certs_open(certs, "one");
	assert_true(pki_until_ns(pki) < clock_wall_ns());
	assert_true(pki_needs_renewal(pki, clock_wall_ns()));
	assert_int_equal(pki_peer_new(pki, pki_chain(pki), &peer, &diag), ERR_DENIED);
	assert_non_null(strstr(diag.text, "expired"));
	pki_close(pki);
}

static void
append(struct pki_fixture *certs, const char *from, const char *to)
{
	struct buf text = { 0 };

	assert_int_equal(file_read(certs_path(certs, to), PKI_FILE_MAX, &text, NULL), OK);
	assert_int_equal(file_read(certs_path(certs, from), PKI_FILE_MAX, &text, NULL), OK);
	assert_int_equal(file_write_atomic(certs_path(certs, to), text.data, text.len, NULL), OK);
	buf_fini(&text);
}

/* Returns true if the two identities trust each other. */
static bool
trust_each_other(struct pki_fixture *certs, const char *a, const char *b)
{
	struct pki *one = certs_open(certs, a), *two = certs_open(certs, b);
	struct pki_peer *x = NULL, *y = NULL;
	bool ok = pki_peer_new(one, pki_chain(two), &x, NULL) == OK &&
	    pki_peer_new(two, pki_chain(one), &y, NULL) == OK;

	pki_peer_free(x);
	pki_peer_free(y);
	pki_close(one);
	pki_close(two);
	return ok;
}

/* Follows the documented CA rotation. Each step mixes old and new credentials. */
TEST(ca_rotation_keeps_peers_trusted)
{
	static const struct {
		const char *from, *append_from, *append_to;
	} steps[] = {
		{ "ours", "theirs/ca.pem", "ours/ca.pem" },
		{ "theirs", "ours/ca.pem", "theirs/ca.pem" },
		{ "theirs", NULL, NULL },
	};
	struct pki_fixture *certs = *state;

	copy(certs, "theirs/ca.pem", "only.pem");
	certs_issue(certs, "ours", "member/1", CERT_YEAR_NS / 2, "one");
	certs_issue(certs, "ours", "member/2", CERT_YEAR_NS / 2, "two");
	for (size_t i = 0; i < ARRAY_LEN(steps); i++) {
		if (steps[i].append_from != NULL)
			append(certs, steps[i].append_from, steps[i].append_to);
		else
			copy(certs, "only.pem", "theirs/ca.pem");
		certs_issue(certs, steps[i].from, "member/1", CERT_YEAR_NS / 2, "one");
		assert_true(trust_each_other(certs, "one", "two"));
		certs_issue(certs, steps[i].from, "member/2", CERT_YEAR_NS / 2, "two");
		assert_true(trust_each_other(certs, "one", "two"));
	}
	/* Certificates from the old CA are now rejected. */
	certs_issue(certs, "ours", "member/3", CERT_YEAR_NS / 2, "three");
	assert_false(trust_each_other(certs, "one", "three"));
}

/* -- TLS sessions ---------------------------------------------------------- */

struct side {
	struct pki_session *session;
	struct buf received, out;
	struct diag diag;
	enum err e;
};

/* Exchanges bytes in chunks of `chunk` until neither side has output. */
static void
pump(struct side *a, struct side *b, size_t chunk)
{
	struct side *from = a, *to = b;

	for (int quiet = 0; quiet < 2;) {
		struct buf bytes = from->out;

		from->out = (struct buf){ 0 };
		quiet = bytes.len == 0 ? quiet + 1 : 0;
		for (size_t at = 0; at < bytes.len && to->e == OK; at += chunk)
			to->e = pki_session_read(to->session, bytes.data + at,
			    MIN(chunk, bytes.len - at), &to->received, &to->out, &to->diag);
		buf_fini(&bytes);
		from = from == a ? b : a;
		to = to == a ? b : a;
	}
}

static void
side_init(struct side *side, struct pki *pki, bool is_client)
{
	*side = (struct side){ .session = pki_session_new(pki, is_client) };
	if (is_client)
		side->e = pki_session_read(side->session, NULL, 0, &side->received, &side->out,
		    &side->diag);
	assert_int_equal(side->e, OK);
}

static void
side_fini(struct side *side)
{
	pki_session_free(side->session);
	buf_fini(&side->received);
	buf_fini(&side->out);
}

TEST(handshake_authenticates_both_sides)
{
	static const size_t chunks[] = { 1, 100, 1 << 20 };
	struct pki_fixture *certs = *state;
	struct buf text = { 0 };
	struct side a, b;
	struct pki *one, *two;

	certs_issue(certs, "ours", "member/1", CERT_YEAR_NS / 2, "one");
	certs_issue(certs, "ours", "member/2", CERT_YEAR_NS / 2, "two");
	one = certs_open(certs, "one");
	two = certs_open(certs, "two");
	for (int i = 0; i < 100000; i++)
		buf_printf(&text, "%d ", i);
	for (size_t i = 0; i < ARRAY_LEN(chunks); i++) {
		side_init(&a, one, true);
		side_init(&b, two, false);
		assert_null(pki_session_peer(a.session));
		pump(&a, &b, chunks[i]);
		assert_true(pki_peer_identity(pki_session_peer(a.session))->member == 2);
		assert_true(pki_peer_identity(pki_session_peer(b.session))->member == 1);
		assert_int_equal(a.received.len + b.received.len, 0);
		pki_session_write(a.session, text.data, text.len, &a.out);
		pki_session_write(b.session, "yes", 3, &b.out);
		pump(&a, &b, MAX(chunks[i], 1000));
		assert_true(str_eq(buf_str(&b.received), buf_str(&text)));
		assert_true(str_eq(buf_str(&a.received), STR("yes")));
		side_fini(&a);
		side_fini(&b);
	}
	buf_fini(&text);
	pki_close(one);
	pki_close(two);
}

TEST(rejected_peer_receives_alert)
{
	struct pki_fixture *certs = *state;
	struct side a, b;
	struct pki *one, *foreign, *expired;

	certs_issue(certs, "ours", "member/1", CERT_YEAR_NS / 2, "one");
	certs_issue(certs, "theirs", "member/2", CERT_YEAR_NS / 2, "stranger");
	certs_issue(certs, "ours", "member/2", -NS_PER_S, "expired");
	one = certs_open(certs, "one");
	foreign = certs_open(certs, "stranger");
	expired = certs_open(certs, "expired");

	/* The client rejects a server from another CA. */
	side_init(&a, one, true);
	side_init(&b, foreign, false);
	pump(&a, &b, 1000);
	assert_int_equal(a.e, ERR_DENIED);
	assert_non_null(strstr(a.diag.text, "issuer"));
	assert_int_equal(b.e, ERR_DENIED);
	assert_non_null(strstr(b.diag.text, "rejected our certificate"));
	assert_null(pki_session_peer(a.session));
	assert_null(pki_session_peer(b.session));
	side_fini(&a);
	side_fini(&b);

	side_init(&a, expired, true);
	side_init(&b, one, false);
	pump(&a, &b, 1000);
	assert_int_equal(b.e, ERR_DENIED);
	assert_non_null(strstr(b.diag.text, "expired"));
	assert_int_equal(a.e, ERR_DENIED);
	assert_non_null(strstr(a.diag.text, "certificate expired"));
	assert_null(pki_session_peer(b.session));
	side_fini(&a);
	side_fini(&b);

	/* The peer does not use TLS. */
	side_init(&b, one, false);
	b.e = pki_session_read(b.session, "\0\0\0\144\1\1\0\0hello", 13, &b.received, &b.out,
	    &b.diag);
	assert_int_equal(b.e, ERR_DENIED);
	assert_int_equal(b.received.len, 0);
	side_fini(&b);
	pki_close(one);
	pki_close(foreign);
	pki_close(expired);
}

TEST(tampered_record_ends_session)
{
	struct pki_fixture *certs = *state;
	struct side a, b;
	struct pki *one;

	certs_issue(certs, "ours", "member/1", CERT_YEAR_NS / 2, "one");
	one = certs_open(certs, "one");
	side_init(&a, one, true);
	side_init(&b, one, false);
	pump(&a, &b, 1000);
	pki_session_write(a.session, "a word", 6, &a.out);
	a.out.data[a.out.len - 1] ^= 1;
	pump(&a, &b, 1000);
	assert_int_equal(b.e, ERR_DENIED);
	assert_int_equal(b.received.len, 0);
	side_fini(&a);
	side_fini(&b);
	pki_close(one);
}
