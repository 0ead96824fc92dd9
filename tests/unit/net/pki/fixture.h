/* Test fixture that creates CAs and credentials in a temporary directory. */
#pragma once

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <stdio.h>
#include <stdlib.h>

#include "net/pki/pki.h"

#define MADE_YEAR (365 * 86400 * NS_PER_S)

struct made {
	char dir[64];
	struct arena *arena;
};

/* Returns the path of `name` in the fixture's directory. */
static inline const char *
made_path(struct made *made, const char *name)
{
	return arena_printf(made->arena, "%s/%s", made->dir, name);
}

/* Issues a certificate for `name` from the CA `authority` into `folder`. */
static inline void
made_issue(struct made *made, const char *authority, const char *name,
    int64_t valid_ns, const char *folder)
{
	struct diag diag = { 0 };

	if (pki_issue(made_path(made, authority), name, NULL, 0, valid_ns,
		made_path(made, folder), &diag) != OK)
		fail_msg("%s", diag.text);
}

/* Loads the credentials in `folder`, or fails the test. */
static inline struct pki *
made_open(struct made *made, const char *folder)
{
	struct diag diag = { 0 };
	struct pki *pki = NULL;

	if (pki_open(made_path(made, folder), &pki, &diag) != OK)
		fail_msg("%s: %s", diag.file, diag.text);
	return pki;
}

/* Creates the directory with two unrelated CAs, "ours" and "theirs". */
static inline int
made_setup(void **state)
{
	struct made *made = mem_zalloc(sizeof(*made));
	struct diag diag = { 0 };

	made->arena = arena_new();
	snprintf(made->dir, sizeof(made->dir), "/tmp/regent-pki-XXXXXX");
	assert_non_null(mkdtemp(made->dir));
	if (pki_authority_new(made_path(made, "ours"), "shop", MADE_YEAR,
		&diag) != OK ||
	    pki_authority_new(made_path(made, "theirs"), "shop", MADE_YEAR,
		&diag) != OK)
		fail_msg("%s", diag.text);
	*state = made;
	return 0;
}

/* Removes the directory and frees the fixture. */
static inline int
made_teardown(void **state)
{
	struct made *made = *state;

	assert_int_equal(file_remove_tree(made->dir, NULL), OK);
	arena_free(made->arena);
	mem_free(made);
	return 0;
}
