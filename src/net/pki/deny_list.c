/* The deny list of revoked certificates, and the check of a peer against it. TLS
 * contexts and peers hold references, because nng's threads can outlive the
 * credentials. */
#include <ctype.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <strings.h>

#include "net/pki/internal.h"
#include "net/pki/node_identity.h"

#define KEY "key/"
#define SERIAL "serial/"

enum { SERIAL_BYTES_MAX = 32 }; /* RFC 5280 allows 20, but some CAs exceed that */

struct deny_list {
	atomic_uint n_refs;
	pthread_mutex_t mutex; /* guards the remaining fields */
	struct arena *arena;
	struct value entries;
	uint64_t version;
};

/* -- Subjects -------------------------------------------------------------- */

/* Returns the number of lowercase hexadecimal digits after `prefix`, or 0 if the
 * subject has another form. */
static size_t
count_digits(struct str subject, struct str prefix)
{
	if (!str_starts_with(subject, prefix))
		return 0;
	for (size_t i = prefix.len; i < subject.len; i++)
		if (memchr("0123456789abcdef", subject.p[i], 16) == NULL)
			return 0;
	return subject.len - prefix.len;
}

bool
pki_subject_is_valid(struct str subject)
{
	size_t n = count_digits(subject, STR(SERIAL));
	struct pki_identity identity;
	struct buf uri = { 0 };
	bool valid;

	if (n != 0)
		return n == 1 || (n <= 2 * SERIAL_BYTES_MAX && subject.p[strlen(SERIAL)] != '0');
	if (count_digits(subject, STR(KEY)) == 2 * SHA256_SIZE)
		return true;
	buf_add_c(&uri, "spiffe://cluster/");
	buf_add_str(&uri, subject);
	valid = pki_identity_parse(buf_str(&uri), &identity, NULL) == OK;
	buf_fini(&uri);
	return valid;
}

enum err
pki_subject_from_serial(const char *text, char out[PKI_SUBJECT_MAX], struct diag *diag)
{
	char subject[PKI_SUBJECT_MAX] = SERIAL;
	const char *at = text + (strncasecmp(text, "0x", 2) == 0 ? 2 : 0);
	size_t n = strlen(SERIAL);

	while ((at[0] == '0' || at[0] == ':') && at[1] != '\0')
		at++;
	for (; *at != '\0' && n + 1 < sizeof(subject); at++)
		if (*at != ':')
			subject[n++] = (char)tolower((unsigned char)*at);
	if (!pki_subject_is_valid(str_from(subject, n)))
		return err_set(diag, ERR_INVAL,
		    "invalid serial number \"%s\": expected at most %d hexadecimal digits, as "
		    "printed by openssl x509 -noout -serial",
		    text, 2 * SERIAL_BYTES_MAX);
	memcpy(out, subject, sizeof(subject));
	return OK;
}

void
pki_cert_key(const X509 *cert, char out[SHA256_HEX_SIZE])
{
	unsigned char *der = NULL;
	int len = i2d_X509_PUBKEY(X509_get_X509_PUBKEY(cert), &der);

	MUST(len > 0);
	sha256_hex(der, (size_t)len, out);
	OPENSSL_free(der);
}

/* The two subjects that match a certificate regardless of time. */
struct cert_subjects {
	char key[PKI_SUBJECT_MAX], serial[PKI_SUBJECT_MAX];
};

static struct cert_subjects
get_subjects(const X509 *cert)
{
	const ASN1_INTEGER *serial = X509_get0_serialNumber(cert);
	struct cert_subjects subjects = { .key = KEY, .serial = SERIAL };
	char hex[2 * SERIAL_BYTES_MAX + 1];

	pki_cert_key(cert, subjects.key + strlen(KEY));
	hex_encode(ASN1_STRING_get0_data(serial),
	    (size_t)MIN(ASN1_STRING_length(serial), (int)SERIAL_BYTES_MAX), hex);
	(void)pki_subject_from_serial(hex, subjects.serial, NULL);
	return subjects;
}

static bool
is_node_agent(const struct pki_identity *identity)
{
	return identity->kind == PKI_AGENT && node_identity_is_reserved(str_from_c(identity->name));
}

enum err
pki_subject_from_file(const char *path, struct arena *arena, const char **ret_subject,
    const char **ret_description, struct diag *diag)
{
	char uri[PKI_URI_MAX] = "no identity";
	struct cert_subjects subjects;
	struct pki_identity identity;
	STACK_OF(X509) *certs = NULL;
	struct buf text = { 0 };
	enum err e = file_read(path, PKI_FILE_MAX, &text, diag);

	(void)buf_cstr(&text); /* An empty file must still yield a buffer. */
	if (e == OK)
		e = pki_read_certs(path, &text, &certs, diag);
	buf_fini(&text);
	if (e != OK)
		return e;
	subjects = get_subjects(sk_X509_value(certs, 0));
	(void)pki_cert_uri(sk_X509_value(certs, 0), uri, NULL);
	/* A node agent can enroll any number of keys, so revoking one would not shut it out. */
	if (pki_identity_parse(str_from_c(uri), &identity, NULL) == OK && is_node_agent(&identity))
		*ret_subject = arena_printf(arena, "agent/%s/%s", identity.region, identity.name);
	else
		*ret_subject = arena_strdup(arena, subjects.key);
	*ret_description = arena_printf(arena, "%s, %s", uri, subjects.serial);
	sk_X509_pop_free(certs, X509_free);
	return OK;
}

struct value
pki_own_subjects(const struct pki *pki, struct arena *arena)
{
	STACK_OF(X509) *chain = pki_own_chain(pki);
	VEC(struct value) all = { 0 };

	for (int i = 0; i < sk_X509_num(chain); i++) {
		struct cert_subjects own = get_subjects(sk_X509_value(chain, i));

		avec_push(arena, &all, value_string_c(arena_strdup(arena, own.key)));
		avec_push(arena, &all, value_string_c(arena_strdup(arena, own.serial)));
	}
	sk_X509_pop_free(chain, X509_free);
	return value_array(all.items, all.n);
}

/* -- The list -------------------------------------------------------------- */

struct deny_list *
deny_list_new(void)
{
	struct deny_list *list = mem_zalloc(sizeof(*list));

	atomic_init(&list->n_refs, 1);
	MUST(pthread_mutex_init(&list->mutex, NULL) == 0);
	list->entries = value_object_from(NULL, 0);
	list->version = (rng_os_u64() >> 2) + 1;
	return list;
}

struct deny_list *
deny_list_ref(struct deny_list *list)
{
	atomic_fetch_add(&list->n_refs, 1);
	return list;
}

void
deny_list_unref(struct deny_list *list)
{
	if (list == NULL || atomic_fetch_sub(&list->n_refs, 1) != 1)
		return;
	(void)pthread_mutex_destroy(&list->mutex);
	arena_free(list->arena);
	mem_free(list);
}

bool
pki_deny_list_is_valid(struct value entries)
{
	int64_t time_ns;

	if (entries.tag != VALUE_OBJECT)
		return false;
	for (uint32_t i = 0; i < entries.len; i++) {
		const struct value_pair *entry = &entries.pairs[i];

		if (entry->key.tag != VALUE_STRING ||
		    !pki_subject_is_valid(value_str(entry->key)) || !value_is_number(entry->val) ||
		    !value_to_int64(entry->val, &time_ns))
			return false;
	}
	return true;
}

void
pki_deny_list_set(struct pki *pki, struct value entries)
{
	struct deny_list *list = pki->deny_list;
	struct arena *arena = arena_new(), *old = list->arena;

	entries = value_copy(arena, entries);
	pthread_mutex_lock(&list->mutex);
	list->arena = arena;
	list->entries = entries;
	list->version++;
	pthread_mutex_unlock(&list->mutex);
	arena_free(old);
}

struct value
pki_deny_list_get(const struct pki *pki)
{
	return pki->deny_list->entries;
}

uint64_t
pki_deny_list_version(const struct pki *pki)
{
	return pki->deny_list->version;
}

/* -- Checking a peer ------------------------------------------------------- */

static bool
is_listed(const struct deny_list *list, const char *subject, int64_t issued_ns)
{
	struct value time = value_get(list->entries, value_string_c(subject));
	int64_t time_ns;

	return value_defined(time) && value_to_int64(time, &time_ns) && issued_ns <= time_ns;
}

bool
deny_list_has_cert(const struct deny_list *list, const X509 *cert)
{
	struct cert_subjects subjects = get_subjects(cert);

	return is_listed(list, subjects.key, INT64_MIN) ||
	    is_listed(list, subjects.serial, INT64_MIN);
}

/* Returns true if the list has the serial number of any certificate of a node agent. */
static bool
has_serial_of_node(const struct deny_list *list, const struct pki_identity *node)
{
	for (uint32_t i = 0; i < list->entries.len; i++)
		if (node_identity_owns_serial(node->region, node->name,
			value_str(list->entries.pairs[i].key)))
			return true;
	return false;
}

static bool
is_revoked(const struct deny_list *list, const struct pki_peer *peer)
{
	char uri[PKI_URI_MAX];

	if (list->entries.len == 0)
		return false;
	for (int i = 0; i < sk_X509_num(peer->chain); i++)
		if (deny_list_has_cert(list, sk_X509_value(peer->chain, i)))
			return true;
	if (is_node_agent(&peer->identity) && has_serial_of_node(list, &peer->identity))
		return true;
	pki_identity_write(&peer->identity, uri);
	return is_listed(list, uri + strlen("spiffe:///") + strlen(peer->identity.cluster),
	    peer->identity.issued_ns);
}

enum err
pki_peer_check_revoked(struct pki_peer *peer, struct diag *diag)
{
	struct deny_list *list = peer->deny_list;
	char uri[PKI_URI_MAX];
	bool revoked;

	pthread_mutex_lock(&list->mutex);
	revoked = peer->checked_version != list->version && is_revoked(list, peer);
	if (!revoked)
		peer->checked_version = list->version;
	pthread_mutex_unlock(&list->mutex);
	if (!revoked)
		return OK;
	pki_identity_write(&peer->identity, uri);
	return err_set(diag, ERR_DENIED, PKI_VERIFY_FAILED "the certificate of %s was revoked",
	    uri);
}
