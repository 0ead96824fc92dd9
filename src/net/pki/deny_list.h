/* Certificate revocation with a deny list. Each entry has a time and a subject:
 *
 *   key/SHA256       every certificate for this public key
 *   serial/HEX       every certificate with this serial number
 *   member/2         the certificates of an identity that were issued up to the
 *   agent/REGION/ID  entry's time
 *   operator/NAME
 *
 * Keys and serial numbers are matched against the whole chain, so an issuer can
 * be revoked. Only the thread that owns the `struct pki` may call these functions.
 * Handshakes and pki_peer_check_revoked() read the list from any thread. */
#pragma once

#include "net/pki/pki.h"
#include "value/value.h"

enum { PKI_SUBJECT_MAX = 8 + 2 * (NAME_ID_BYTES + 1) }; /* including the NUL */

/* Returns true if `subject` is in one of the canonical forms above. */
bool pki_subject_is_valid(struct str subject);

/* Converts a hexadecimal serial number, with optional colons or 0x, to a subject.
 * Returns ERR_INVAL for other text. */
[[nodiscard]] enum err pki_subject_from_serial(const char *text, char out[PKI_SUBJECT_MAX],
    struct diag *diag);

/* Returns the key subject of the first certificate in a PEM file, and its URI and
 * serial number as a description. Both are in `arena`. For a node agent, the subject is its
 * identity instead. Errors name the file. */
[[nodiscard]] enum err pki_subject_from_file(const char *path, struct arena *arena,
    const char **ret_subject, const char **ret_description, struct diag *diag);

/* Returns the key and serial subjects of the program's own chain, as an array in
 * `arena`. */
struct value pki_own_subjects(const struct pki *pki, struct arena *arena);

/* Returns true if `entries` is an object that maps subjects to Unix nanoseconds. */
bool pki_deny_list_is_valid(struct value entries);

/* Replaces the deny list with a copy of `entries`, an object of that form. */
void pki_deny_list_set(struct pki *pki, struct value entries);

/* Returns the entries, which are valid until the next pki_deny_list_set(). */
struct value pki_deny_list_get(const struct pki *pki);

/* Returns a nonzero number that changes with the list and between processes. */
uint64_t pki_deny_list_version(const struct pki *pki);
