/* Test fixture that creates CAs and credentials in a temporary directory. */
#pragma once

#include <stdio.h>
#include <stdlib.h>

#include "net/pki/pki.h"
#include "unit/harness.h"

#define CERT_YEAR_NS (365 * 86400 * NS_PER_S)

struct pki_fixture {
	char dir[64];
	struct arena *arena;
};

/* Returns the path of `name` in the fixture's directory. */
static inline const char *
certs_path(struct pki_fixture *certs, const char *name)
{
	return arena_printf(certs->arena, "%s/%s", certs->dir, name);
}

/* Issues a certificate for `name` from the CA `authority` into `folder`. */
static inline void
certs_issue(struct pki_fixture *certs, const char *authority, const char *name, int64_t valid_ns,
    const char *folder)
{
	struct diag diag = { 0 };

	if (pki_issue(certs_path(certs, authority), name, NULL, 0, valid_ns,
		certs_path(certs, folder), &diag) != OK)
		fail_msg("%s", diag.text);
}

/* Loads the credentials in `folder`, or fails the test. */
static inline struct pki *
certs_open(struct pki_fixture *certs, const char *folder)
{
	struct diag diag = { 0 };
	struct pki *pki = NULL;

	if (pki_open(certs_path(certs, folder), &pki, &diag) != OK)
		fail_msg("%s: %s", diag.file, diag.text);
	return pki;
}

/* Creates the directory with two unrelated CAs, "ours" and "theirs". */
static inline int
certs_setup(void **state)
{
	struct pki_fixture *certs = mem_zalloc(sizeof(*certs));
	struct diag diag = { 0 };

	certs->arena = arena_new();
	snprintf(certs->dir, sizeof(certs->dir), "/tmp/regent-pki-XXXXXX");
	assert_non_null(mkdtemp(certs->dir));
	if (pki_authority_new(certs_path(certs, "ours"), "shop", CERT_YEAR_NS, &diag) != OK ||
	    pki_authority_new(certs_path(certs, "theirs"), "shop", CERT_YEAR_NS, &diag) != OK)
		fail_msg("%s", diag.text);
	*state = certs;
	return 0;
}

/* Removes the directory and frees the fixture. */
static inline int
certs_teardown(void **state)
{
	struct pki_fixture *certs = *state;

	assert_int_equal(file_remove_tree(certs->dir, NULL), OK);
	arena_free(certs->arena);
	mem_free(certs);
	return 0;
}
