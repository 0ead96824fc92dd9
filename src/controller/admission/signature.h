/* Signature verification for every path on which a bundle becomes active.
 *
 * The outermost scope whose keys bind a bundle decides: one of its keys must have signed it. A key
 * binds its own scope and all inner ones, except for the namespaces that it exempts. A key of an
 * inner scope therefore never lifts the requirement of an outer one.
 *
 * All functions are thread-safe and return ERR_REFUSED with the reason. Those that read an archive
 * are meant for workers. */
#pragma once

#include "controller/replica/replica.h"
#include "opa/bundle/bundle.h"

/* The conditions under which a verification stays valid. */
struct signature_proof {
	char keys[SHA256_HEX_SIZE]; /* digest of the keys that applied */
	int64_t expires_s; /* Unix time */
};

/* Returns false if no key binds the bundles of `scope`. Otherwise sets *ret_signer, which may be
 * NULL, to the scope whose keys decide. It borrows from `scope`. */
bool signature_is_required(struct state_view *view, struct scope scope, struct scope *ret_signer);

/* Reads an archive for `scope` into `arena`, and verifies its signature. */
[[nodiscard]] enum err signature_read_bundle(const struct replica *replica, struct scope scope,
    struct str archive, struct arena *arena, struct bundle *ret, struct signature_proof *proof,
    struct diag *diag);

/* Verifies that the stored bundle `sha256` may become that of `scope`. `proof` may be NULL. */
[[nodiscard]] enum err signature_check_stored(struct state_view *view, struct scope scope,
    struct str sha256, struct signature_proof *proof, struct diag *diag);

/* Checks that a user with `access` may leave `scope` without its active bundle. Such a command
 * carries no signature, so a signed bundle needs an admin of the scope whose keys bind it, who
 * could also change those keys. Returns ERR_DENIED otherwise. */
[[nodiscard]] enum err signature_check_removal(struct state_view *view, struct scope scope,
    const struct state_access *access, struct diag *diag);

/* Checks that the keys are unchanged and the signature has not expired since a
 * verification. Call it directly before the proposal. */
[[nodiscard]] enum err signature_confirm(const struct replica *replica, struct scope scope,
    const struct signature_proof *proof, struct diag *diag);

/* Returns true if one of the keys that bind `scope` has signed both archives, with the same claims
 * apart from the files and the time of signing. Blocks; call on a worker. */
bool signature_is_equivalent(const struct replica *replica, struct scope scope, struct str a,
    struct str b);
