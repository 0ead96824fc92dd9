/* Fuzzes every message type of the agents' secure session protocol. No input
 * may be accepted without a key of the cluster. */
#include <assert.h>
#include <stdio.h>
#include <stdlib.h>

#include "net/sp/secure_session.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static struct fixture { /* credentials of a temporary cluster */
	struct pki *member, *agent;
	struct seal *agent_side,
	    *member_side; /* the agent's and the member's side of the session */
	struct seal_tuning tuning;
} f;

static struct pki *
issue(const char *dir, const char *name)
{
	char authority[64], folder[64];
	struct diag diag = { 0 };
	struct pki *pki = NULL;

	snprintf(authority, sizeof(authority), "%s/authority", dir);
	snprintf(folder, sizeof(folder), "%s/%c", dir, name[0]);
	MUST(pki_issue(authority, name, NULL, 0, 3600 * NS_PER_S, folder,
		 &diag) == OK);
	MUST(pki_open(folder, &pki, &diag) == OK);
	return pki;
}

static void
prepare(void)
{
	static const unsigned char secret[SEAL_KEY_SIZE];
	char dir[] = "/tmp/regent-fuzz-XXXXXX", authority[64];
	struct buf hello = { 0 }, welcome = { 0 };
	struct diag diag = { 0 };

	if (f.member != NULL)
		return;
	MUST(mkdtemp(dir) != NULL);
	snprintf(authority, sizeof(authority), "%s/authority", dir);
	MUST(pki_authority_new(authority, "fuzz", 86400 * NS_PER_S, &diag) ==
	    OK);
	f.member = issue(dir, "member/1");
	f.agent = issue(dir, "agent/eu/n1");
	MUST(file_remove_tree(dir, &diag) == OK);
	f.tuning.streams[0] = seal_stream(secret, STR("eu"));
	/* Use a predictable stream tag, so that inputs can get past the tag check. */
	memset(f.tuning.streams[0].tag, 't', SEAL_TAG_SIZE);
	f.agent_side = seal_new(f.agent, &hello);
	MUST(seal_greeted(f.member, buf_str(&hello), &f.member_side, &diag) == OK);
	seal_welcome(f.member_side, f.member, &f.tuning, &welcome);
	MUST(seal_welcomed(f.agent_side, f.agent, buf_str(&welcome), &f.tuning,
		 &diag) == OK);
	buf_fini(&hello);
	buf_fini(&welcome);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct str bytes = str_from((const char *)data, size);
	struct buf hello = { 0 }, plain = { 0 };
	struct seal *seal = NULL;
	struct seal_tuning tuning;
	uint64_t number = 0;
	struct diag diag = { 0 };

	prepare();
	assert(seal_greeted(f.member, bytes, &seal, &diag) != OK);
	if (seal_kind_of(bytes) == SEAL_WELCOME) { /* Key generation is slow. */
		seal = seal_new(f.agent, &hello);
		assert(seal_welcomed(seal, f.agent, bytes, &tuning, &diag) !=
		    OK);
		seal_free(seal);
	}
	assert(seal_asked(f.member_side, bytes, &number, &plain, &diag) != OK);
	assert(seal_answered(f.agent_side, 1, bytes, &plain, &diag) != OK);
	assert(seal_heard(f.agent_side, &f.tuning, bytes, false, &plain, &diag) !=
	    OK);
	assert(plain.len == 0 && f.tuning.number == 0);
	if (seal_kind_of(bytes) == SEAL_REFUSAL)
		IGNORE_RESULT(seal_why_of(bytes) == 0 || seal_id_of(bytes) == 0);
	buf_fini(&hello);
	buf_fini(&plain);
	return 0;
}
