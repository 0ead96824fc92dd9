/* Signature verification for every path on which a bundle becomes active.
 *
 * A region that has signing keys, or inherits those of "*", accepts only bundles
 * that one of these keys has signed. The default bundle must also satisfy each
 * region that uses it. All functions are thread-safe and return ERR_REFUSED with
 * the reason; those that read an archive are meant for workers. */
#pragma once

#include "controller/replica/replica.h"
#include "opa/bundle/bundle.h"

/* The conditions under which a verification stays valid. */
struct signature_proof {
	char keys[SHA256_HEX_SIZE]; /* digest of the keys that applied */
	int64_t expires_s; /* Unix time */
};

/* Returns false if no key applies to the bundles of `region`. */
bool signature_is_required(struct state_view *view, struct str region);

/* Reads an archive for `region` into `arena`, and verifies its signature. */
MUST_CHECK enum err signature_read_bundle(const struct replica *replica, struct str region,
    struct str archive, struct arena *arena, struct bundle *ret, struct signature_proof *proof,
    struct diag *diag);

/* Verifies that the stored bundle `sha256` of the region `owner` may decide in
 * `region`. The two differ for the default bundle. `proof` may be NULL. */
MUST_CHECK enum err signature_check_stored(struct state_view *view, struct str region,
    struct str owner, struct str sha256, struct signature_proof *proof, struct diag *diag);

/* Checks that the keys are unchanged and the signature has not expired since a
 * verification. Call it directly before the proposal. */
MUST_CHECK enum err signature_confirm(const struct replica *replica, struct str region,
    const struct signature_proof *proof, struct diag *diag);
