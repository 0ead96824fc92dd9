/* Fuzzes identity parsing, peer certificate verification and the TLS handshake.
 * No input may authenticate a peer. */
#include <assert.h>
#include <stdio.h>
#include <stdlib.h>

#include "net/pki/deny_list.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* Returns the credentials of a member of a temporary cluster. */
static struct pki *
member(void)
{
	static struct pki *pki;
	char dir[] = "/tmp/regent-fuzz-XXXXXX", authority[64], folder[64];
	struct diag diag = { 0 };

	if (pki != NULL)
		return pki;
	MUST(mkdtemp(dir) != NULL);
	snprintf(authority, sizeof(authority), "%s/authority", dir);
	snprintf(folder, sizeof(folder), "%s/member", dir);
	MUST(pki_authority_new(authority, "fuzz", 86400 * NS_PER_S, &diag) == OK);
	MUST(pki_issue(authority, "member/1", NULL, 0, 3600 * NS_PER_S, folder, &diag) == OK);
	MUST(pki_open(folder, &pki, &diag) == OK);
	MUST(file_remove_tree(dir, &diag) == OK);
	return pki;
}

static void
try_identity(struct str text)
{
	struct pki_identity identity;
	char formatted[PKI_URI_MAX];

	if (pki_identity_parse(text, &identity, NULL) != OK)
		return;
	pki_identity_write(&identity, formatted);
	assert(str_eq_c(text, formatted));
}

static void
try_subject(struct str text)
{
	char *copy = mem_memdup0(text.p, text.len), subject[PKI_SUBJECT_MAX];

	assert(!pki_subject_is_valid(text) || text.len < PKI_SUBJECT_MAX);
	if (pki_subject_from_serial(copy, subject, NULL) == OK)
		assert(pki_subject_is_valid(str_from_c(subject)));
	mem_free(copy);
}

static void
try_session(bool is_client, const uint8_t *data, size_t size)
{
	struct pki_session *session = pki_session_new(member(), is_client);
	struct buf plain = { 0 }, out = { 0 };
	struct diag diag = { 0 };
	enum err e = OK;

	if (is_client)
		e = pki_session_read(session, NULL, 0, &plain, &out, &diag);
	assert(e == OK);
	(void)pki_session_read(session, data, size, &plain, &out, &diag);
	assert(plain.len == 0 && pki_session_peer(session) == NULL);
	pki_session_free(session);
	buf_fini(&plain);
	buf_fini(&out);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct str text = str_from((const char *)data, size);
	struct pki_peer *peer = NULL;
	struct diag diag = { 0 };
	char key[SHA256_HEX_SIZE];

	try_identity(text);
	try_subject(text);
	(void)pki_request_key(text, key, &diag);
	if (pki_peer_new(member(), text, &peer, &diag) == OK)
		abort(); /* No input can carry this CA's signature. */
	try_session(false, data, size);
	try_session(true, data, size);
	return 0;
}
