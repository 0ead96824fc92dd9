/* Secure sessions over SP: an authenticated X25519 key exchange, then
 * AES-256-GCM.
 *
 * Wire format, with big-endian integers:
 *
 *	hello		H version share chain(2+) signature
 *	welcome		W version id share chain(2+) signature(2+) sealed
 *			(sealed: number, and tag and key of each stream)
 *	message		S id number sealed
 *	refusal		R id reason
 *	publication	P tag number sealed signature(+2)
 *
 * As in TLS 1.3, both session keys derive from the shared secret and the
 * transcript hash, so substituting a certificate yields different keys. A
 * response carries its request's number and cannot be replayed for another
 * request. */
#include "net/sp/secure_session.h"

#include <assert.h>
#include <openssl/crypto.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <openssl/kdf.h>
#include <openssl/rand.h>

#include "regent/version.h"

enum {
	SHARE_SIZE = 32, /* of X25519 */
	GCM_SIZE = 16, /* of AES-GCM's tag */
	NONCE_SIZE = 12,
	HEADER_SIZE = 17, /* kind, id or tag, number */
	HASH_MAX = 64,
	TUNING_SIZE = 8 + 2 * (SEAL_TAG_SIZE + SEAL_KEY_SIZE),
};

struct seal {
	uint64_t id, number; /* number: the last question's */
	uint64_t window; /* of those before it: which came */
	unsigned char asks[SEAL_KEY_SIZE], answers[SEAL_KEY_SIZE];
	EVP_PKEY *half; /* our part of the secret, until it is shared */
	unsigned char share[SHARE_SIZE]; /* the other's */
	unsigned char said[SHA256_SIZE]; /* digest of the hello */
	struct pki_peer *peer; /* the agent keeps its member: it publishes */
	struct pki_identity identity;
	int64_t until_ns;
};

/* -- bytes --------------------------------------------------------------------- */

static void
add_number(struct buf *out, uint64_t n, unsigned size)
{
	while (size-- > 0)
		buf_add_byte(out, (char)(n >> (8 * size) & 0xff));
}

/* Takes `size` bytes off the front; NULL where there are fewer. */
static const unsigned char *
take(struct str *rest, size_t size)
{
	const unsigned char *p = (const unsigned char *)rest->p;

	if (rest->len < size)
		return NULL;
	*rest = str_from(rest->p + size, rest->len - size);
	return p;
}

static uint64_t
take_number(struct str *rest, unsigned size)
{
	const unsigned char *p = take(rest, size);
	uint64_t n = 0;

	while (p != NULL && size-- > 0)
		n = n << 8 | *p++;
	return n;
}

/* Bytes with their length in two before them. */
static bool
take_bytes(struct str *rest, struct str *ret)
{
	size_t len = (size_t)take_number(rest, 2);
	const unsigned char *p = take(rest, len);

	*ret = str_from((const char *)p, len);
	return p != NULL && len != 0;
}

/* -- ciphers --------------------------------------------------------------------- */

static void
nonce_of(uint64_t number, unsigned char nonce[NONCE_SIZE])
{
	memset(nonce, 0, NONCE_SIZE);
	for (unsigned i = 0; i < 8; i++)
		nonce[NONCE_SIZE - 1 - i] = number >> (8 * i) & 0xff;
}

/* Appends to `out`, whose last `n_header` bytes are part of what is proved. */
static void
encrypt(const unsigned char key[SEAL_KEY_SIZE], uint64_t number,
    size_t n_header, struct str plain, struct buf *out)
{
	EVP_CIPHER_CTX *ctx = EVP_CIPHER_CTX_new();
	unsigned char nonce[NONCE_SIZE], *at;
	int n = 0;

	nonce_of(number, nonce);
	buf_reserve(out, plain.len + GCM_SIZE);
	at = (unsigned char *)out->data + out->len;
	MUST(ctx != NULL && plain.len <= INT32_MAX &&
	    EVP_EncryptInit_ex(ctx, EVP_aes_256_gcm(), NULL, key, nonce) == 1 &&
	    EVP_EncryptUpdate(ctx, NULL, &n, at - n_header,
		(int)n_header) == 1 &&
	    (plain.len == 0 || EVP_EncryptUpdate(ctx, at, &n,
		(const unsigned char *)plain.p, (int)plain.len) == 1) &&
	    EVP_EncryptFinal_ex(ctx, at + plain.len, &n) == 1 &&
	    EVP_CIPHER_CTX_ctrl(ctx, EVP_CTRL_GCM_GET_TAG, GCM_SIZE,
		at + plain.len) == 1);
	out->len += plain.len + GCM_SIZE;
	EVP_CIPHER_CTX_free(ctx);
}

/* Appends what the bytes behind the header say; false where they prove nothing. */
static bool
decrypt(const unsigned char key[SEAL_KEY_SIZE], uint64_t number,
    struct str header, struct str sealed, struct buf *plain)
{
	size_t len = sealed.len < GCM_SIZE ? 0 : sealed.len - GCM_SIZE;
	const unsigned char *from = (const unsigned char *)sealed.p;
	unsigned char nonce[NONCE_SIZE], gcm[GCM_SIZE], *at;
	EVP_CIPHER_CTX *ctx;
	int n = 0;
	bool ok;

	if (sealed.len < GCM_SIZE || sealed.len > INT32_MAX)
		return false;
	ctx = EVP_CIPHER_CTX_new();
	memcpy(gcm, from + len, GCM_SIZE);
	nonce_of(number, nonce);
	buf_reserve(plain, len + 1);
	at = (unsigned char *)plain->data + plain->len;
	ok = ctx != NULL &&
	    EVP_DecryptInit_ex(ctx, EVP_aes_256_gcm(), NULL, key, nonce) == 1 &&
	    EVP_DecryptUpdate(ctx, NULL, &n, (const unsigned char *)header.p,
		(int)header.len) == 1 &&
	    (len == 0 || EVP_DecryptUpdate(ctx, at, &n, from, (int)len) == 1) &&
	    EVP_CIPHER_CTX_ctrl(ctx, EVP_CTRL_GCM_SET_TAG, GCM_SIZE, gcm) == 1 &&
	    EVP_DecryptFinal_ex(ctx, at + len, &n) == 1;
	EVP_CIPHER_CTX_free(ctx);
	ERR_clear_error();
	if (ok)
		plain->len += len;
	return ok;
}

/* Our half of a secret, and what the other is to know of it. */
static EVP_PKEY *
half_new(unsigned char share[SHARE_SIZE])
{
	EVP_PKEY *half = EVP_PKEY_Q_keygen(NULL, NULL, "X25519");
	size_t len = SHARE_SIZE;

	MUST(half != NULL &&
	    EVP_PKEY_get_raw_public_key(half, share, &len) == 1);
	return half;
}

/* The session's keys from both halves and from what was said. False where the
 * other's share is none. */
static bool
agree(struct seal *seal, const unsigned char said[SHA256_SIZE])
{
	EVP_PKEY *other = EVP_PKEY_new_raw_public_key(EVP_PKEY_X25519, NULL,
	    seal->share, SHARE_SIZE);
	EVP_PKEY_CTX *ctx = EVP_PKEY_CTX_new(seal->half, NULL), *kdf;
	unsigned char secret[SHARE_SIZE], keys[2 * SEAL_KEY_SIZE];
	size_t len = sizeof(secret), n_keys = sizeof(keys);
	bool ok = other != NULL && ctx != NULL &&
	    EVP_PKEY_derive_init(ctx) == 1 &&
	    EVP_PKEY_derive_set_peer(ctx, other) == 1 &&
	    EVP_PKEY_derive(ctx, secret, &len) == 1;

	EVP_PKEY_CTX_free(ctx);
	EVP_PKEY_free(other);
	EVP_PKEY_free(seal->half);
	seal->half = NULL;
	ERR_clear_error();
	if (!ok)
		return false;
	kdf = EVP_PKEY_CTX_new_id(EVP_PKEY_HKDF, NULL);
	MUST(kdf != NULL && EVP_PKEY_derive_init(kdf) == 1 &&
	    EVP_PKEY_CTX_set_hkdf_md(kdf, EVP_sha256()) == 1 &&
	    EVP_PKEY_CTX_set1_hkdf_salt(kdf, said, SHA256_SIZE) == 1 &&
	    EVP_PKEY_CTX_set1_hkdf_key(kdf, secret, (int)len) == 1 &&
	    EVP_PKEY_derive(kdf, keys, &n_keys) == 1);
	EVP_PKEY_CTX_free(kdf);
	memcpy(seal->asks, keys, SEAL_KEY_SIZE);
	memcpy(seal->answers, keys + SEAL_KEY_SIZE, SEAL_KEY_SIZE);
	OPENSSL_cleanse(secret, sizeof(secret));
	OPENSSL_cleanse(keys, sizeof(keys));
	return true;
}

/* -- greeting ---------------------------------------------------------------------- */

void
seal_free(struct seal *seal)
{
	if (seal == NULL)
		return;
	EVP_PKEY_free(seal->half);
	pki_peer_free(seal->peer);
	OPENSSL_cleanse(seal, sizeof(*seal));
	mem_free(seal);
}

uint64_t
seal_id(const struct seal *seal)
{
	return seal->id;
}

const struct pki_identity *
seal_peer(const struct seal *seal)
{
	return &seal->identity;
}

int64_t
seal_until_ns(const struct seal *seal)
{
	return seal->until_ns;
}

static void
add_chain(const struct pki *pki, struct buf *out)
{
	struct str chain = pki_chain(pki);

	assert(chain.len <= UINT16_MAX);
	add_number(out, chain.len, 2);
	buf_add_str(out, chain);
}

struct seal *
seal_new(const struct pki *pki, struct buf *hello)
{
	struct seal *seal = mem_zalloc(sizeof(*seal));
	unsigned char share[SHARE_SIZE], signature[PKI_SIGNATURE_MAX];
	size_t at = hello->len, len;
	struct str said;

	seal->half = half_new(share);
	buf_add_byte(hello, SEAL_HELLO);
	buf_add_byte(hello, REGENT_PROTOCOL_AGENT);
	buf_add(hello, share, sizeof(share));
	add_chain(pki, hello);
	said = str_from(hello->data + at, hello->len - at);
	pki_sign(pki, "hello", said, signature, &len);
	buf_add(hello, signature, len);
	sha256_bytes(hello->data + at, hello->len - at, seal->said);
	return seal;
}

static enum err
other_version(unsigned version, struct diag *diag)
{
	return err_set(diag, ERR_VERSION, "it speaks version %u of the agents' "
	    "protocol, this is %d", version, REGENT_PROTOCOL_AGENT);
}

/* Who is it, and is it of the kind that may be here? */
static enum err
take_peer(struct seal *seal, const struct pki *pki, struct str chain,
    enum pki_kind kind, struct diag *diag)
{
	char uri[PKI_URI_MAX];
	enum err e = pki_peer_new(pki, chain, &seal->peer, diag);

	if (e != OK)
		return e;
	seal->identity = *pki_peer_identity(seal->peer);
	seal->until_ns = pki_peer_until_ns(seal->peer);
	if (seal->identity.kind == kind)
		return OK;
	pki_identity_write(&seal->identity, uri);
	return err_set(diag, ERR_DENIED, "%s is no %s", uri,
	    kind == PKI_AGENT ? "agent" : "member");
}

enum err
seal_greeted(const struct pki *pki, struct str hello, struct seal **ret_seal,
    struct diag *diag)
{
	struct seal *seal = mem_zalloc(sizeof(*seal));
	struct str rest = hello, chain = { 0 };
	const unsigned char *head = take(&rest, 2), *share;
	enum err e = OK;

	if (head == NULL || head[0] != SEAL_HELLO)
		e = err_set(diag, ERR_DENIED, "it is no hello");
	else if (head[1] != REGENT_PROTOCOL_AGENT)
		e = other_version(head[1], diag);
	share = e == OK ? take(&rest, SHARE_SIZE) : NULL;
	if (e == OK && (share == NULL || !take_bytes(&rest, &chain)))
		e = err_set(diag, ERR_DENIED, "the hello is cut off");
	if (e == OK)
		e = take_peer(seal, pki, chain, PKI_AGENT, diag);
	if (e == OK)
		e = pki_peer_verify(seal->peer, "hello",
		    str_from(hello.p, hello.len - rest.len), rest, diag);
	if (e != OK) {
		seal_free(seal);
		return e;
	}
	/* Many are kept, and a certificate is large. */
	pki_peer_free(seal->peer);
	seal->peer = NULL;
	memcpy(seal->share, share, SHARE_SIZE);
	sha256_bytes(hello.p, hello.len, seal->said);
	*ret_seal = seal;
	return OK;
}

/* The digest of the hello, and of the welcome so far. */
static void
said_so_far(const struct seal *seal, struct str welcome,
    unsigned char said[SHA256_SIZE])
{
	struct sha256 *sha = sha256_new();

	sha256_add(sha, seal->said, SHA256_SIZE);
	sha256_add(sha, welcome.p, welcome.len);
	sha256_finish(sha, said);
}

static void
add_tuning(const struct seal *seal, const struct seal_tuning *tuning,
    struct buf *out)
{
	struct buf plain = { 0 };

	add_number(&plain, tuning->number, 8);
	for (size_t i = 0; i < ARRAY_LEN(tuning->streams); i++) {
		buf_add(&plain, tuning->streams[i].tag, SEAL_TAG_SIZE);
		buf_add(&plain, tuning->streams[i].key, SEAL_KEY_SIZE);
	}
	encrypt(seal->answers, 0, 0, buf_str(&plain), out);
	buf_fini(&plain);
}

static bool
take_tuning(const struct seal *seal, struct str sealed,
    struct seal_tuning *tuning)
{
	struct buf plain = { 0 };
	struct str rest;
	bool ok = decrypt(seal->answers, 0, STR(""), sealed, &plain) &&
	    plain.len == TUNING_SIZE;

	rest = buf_str(&plain);
	if (ok)
		tuning->number = take_number(&rest, 8);
	for (size_t i = 0; ok && i < ARRAY_LEN(tuning->streams); i++) {
		memcpy(tuning->streams[i].tag, take(&rest, SEAL_TAG_SIZE),
		    SEAL_TAG_SIZE);
		memcpy(tuning->streams[i].key, take(&rest, SEAL_KEY_SIZE),
		    SEAL_KEY_SIZE);
	}
	buf_fini(&plain);
	return ok;
}

void
seal_welcome(struct seal *seal, const struct pki *pki,
    const struct seal_tuning *tuning, struct buf *out)
{
	unsigned char said[SHA256_SIZE], signature[PKI_SIGNATURE_MAX];
	unsigned char share[SHARE_SIZE];
	size_t at = out->len, len;

	assert(seal->id == 0);
	seal->half = half_new(share);
	while (seal->id == 0)
		seal->id = rng_os_u64();
	buf_add_byte(out, SEAL_WELCOME);
	buf_add_byte(out, REGENT_PROTOCOL_AGENT);
	add_number(out, seal->id, 8);
	buf_add(out, share, sizeof(share));
	add_chain(pki, out);
	said_so_far(seal, str_from(out->data + at, out->len - at), said);
	pki_sign(pki, "welcome", str_from((const char *)said, sizeof(said)),
	    signature, &len);
	add_number(out, len, 2);
	buf_add(out, signature, len);
	/* A share that is none gives keys that nobody has: no harm. */
	if (!agree(seal, said))
		MUST(RAND_bytes(seal->answers, SEAL_KEY_SIZE) == 1 &&
		    RAND_bytes(seal->asks, SEAL_KEY_SIZE) == 1);
	add_tuning(seal, tuning, out);
}

enum err
seal_welcomed(struct seal *seal, const struct pki *pki, struct str welcome,
    struct seal_tuning *ret_tuning, struct diag *diag)
{
	struct str rest = welcome, chain, signature, signed_part;
	const unsigned char *head = take(&rest, 2), *share;
	unsigned char said[SHA256_SIZE];
	enum err e;

	assert(seal->half != NULL);
	if (head == NULL || head[0] != SEAL_WELCOME)
		return err_set(diag, ERR_DENIED, "it is no welcome");
	if (head[1] != REGENT_PROTOCOL_AGENT)
		return other_version(head[1], diag);
	seal->id = take_number(&rest, 8);
	share = take(&rest, SHARE_SIZE);
	if (share == NULL || !take_bytes(&rest, &chain))
		return err_set(diag, ERR_DENIED, "the welcome is cut off");
	signed_part = str_from(welcome.p, welcome.len - rest.len);
	if (!take_bytes(&rest, &signature))
		return err_set(diag, ERR_DENIED, "the welcome is cut off");
	e = take_peer(seal, pki, chain, PKI_MEMBER, diag);
	if (e != OK)
		return e;
	said_so_far(seal, signed_part, said);
	e = pki_peer_verify(seal->peer, "welcome",
	    str_from((const char *)said, sizeof(said)), signature, diag);
	if (e != OK)
		return e;
	memcpy(seal->share, share, SHARE_SIZE);
	if (!agree(seal, said) || !take_tuning(seal, rest, ret_tuning))
		return err_set(diag, ERR_DENIED,
		    "the welcome is for somebody else");
	return OK;
}

/* -- messages ------------------------------------------------------------------------ */

static void
add_message(const unsigned char key[SEAL_KEY_SIZE], uint64_t id,
    uint64_t number, struct str plain, struct buf *out)
{
	buf_add_byte(out, SEAL_MESSAGE);
	add_number(out, id, 8);
	add_number(out, number, 8);
	encrypt(key, number, HEADER_SIZE, plain, out);
}

uint64_t
seal_ask(struct seal *seal, struct str plain, struct buf *out)
{
	add_message(seal->asks, seal->id, ++seal->number, plain, out);
	return seal->number;
}

void
seal_answer(const struct seal *seal, uint64_t number, struct str plain,
    struct buf *out)
{
	assert(number != 0);
	add_message(seal->answers, seal->id, number, plain, out);
}

/* A message of this session: its number, 0 where it is none. */
static uint64_t
message_number(const struct seal *seal, struct str bytes, struct str *sealed)
{
	if (seal_kind_of(bytes) != SEAL_MESSAGE ||
	    seal_id_of(bytes) != seal->id || bytes.len < HEADER_SIZE)
		return 0;
	*sealed = str_from(bytes.p + HEADER_SIZE, bytes.len - HEADER_SIZE);
	bytes = str_from(bytes.p + 9, 8);
	return take_number(&bytes, 8);
}

enum err
seal_answered(const struct seal *seal, uint64_t number, struct str bytes,
    struct buf *plain, struct diag *diag)
{
	struct str sealed;

	if (number != 0 && message_number(seal, bytes, &sealed) == number &&
	    decrypt(seal->answers, number, str_from(bytes.p, HEADER_SIZE),
	    sealed, plain))
		return OK;
	return err_set(diag, ERR_DENIED, "it is no answer to this question");
}

/* Did that number come before, or so long ago that nobody can say? */
static bool
is_repeated(const struct seal *seal, uint64_t number)
{
	uint64_t ago = seal->number - number;

	return number <= seal->number &&
	    (ago >= SEAL_WINDOW || (seal->window >> ago & 1) != 0);
}

static void
remember(struct seal *seal, uint64_t number)
{
	uint64_t on;

	if (number <= seal->number) {
		seal->window |= UINT64_C(1) << (seal->number - number);
		return;
	}
	on = number - seal->number;
	seal->window = (on >= SEAL_WINDOW ? 0 : seal->window << on) | 1;
	seal->number = number;
}

enum err
seal_asked(struct seal *seal, struct str bytes, uint64_t *ret_number,
    struct buf *plain, struct diag *diag)
{
	struct str sealed;
	uint64_t number = message_number(seal, bytes, &sealed);

	if (number == 0 || !decrypt(seal->asks, number, str_from(bytes.p,
	    HEADER_SIZE), sealed, plain))
		return err_set(diag, ERR_DENIED,
		    "it is no message of its session");
	if (is_repeated(seal, number)) {
		buf_clear(plain);
		return err_set(diag, ERR_CONFLICT, "it came before");
	}
	remember(seal, number);
	*ret_number = number;
	return OK;
}

/* -- without a session ----------------------------------------------------------------- */

enum seal_kind
seal_kind_of(struct str bytes)
{
	static const enum seal_kind kinds[] = { SEAL_HELLO, SEAL_WELCOME,
		SEAL_MESSAGE, SEAL_REFUSAL, SEAL_PUBLICATION };

	for (size_t i = 0; bytes.len != 0 && i < ARRAY_LEN(kinds); i++)
		if (bytes.p[0] == (char)kinds[i])
			return kinds[i];
	return 0;
}

uint64_t
seal_id_of(struct str bytes)
{
	enum seal_kind kind = seal_kind_of(bytes);
	struct str rest = bytes;

	if ((kind != SEAL_MESSAGE && kind != SEAL_REFUSAL) ||
	    take(&rest, 1) == NULL)
		return 0;
	return take_number(&rest, 8);
}

void
seal_refuse(uint64_t id, enum seal_why why, struct buf *out)
{
	buf_add_byte(out, SEAL_REFUSAL);
	add_number(out, id, 8);
	buf_add_byte(out, (char)why);
}

enum seal_why
seal_why_of(struct str refusal)
{
	if (refusal.len != 10 || refusal.p[9] < SEAL_UNKNOWN ||
	    refusal.p[9] > SEAL_BUSY)
		return 0;
	return (enum seal_why)refusal.p[9];
}

/* -- publications ------------------------------------------------------------------------ */

struct seal_stream
seal_stream(const unsigned char secret[SEAL_KEY_SIZE], struct str name)
{
	unsigned char hash[HASH_MAX];
	struct seal_stream stream;
	unsigned len = 0;

	MUST(HMAC(EVP_sha512(), secret, SEAL_KEY_SIZE,
	    (const unsigned char *)name.p, name.len, hash, &len) != NULL &&
	    len >= SEAL_KEY_SIZE + SEAL_TAG_SIZE);
	memcpy(stream.key, hash, SEAL_KEY_SIZE);
	memcpy(stream.tag, hash + SEAL_KEY_SIZE, SEAL_TAG_SIZE);
	return stream;
}

void
seal_publish(const struct pki *pki, const struct seal_stream *stream,
    uint64_t number, struct str plain, struct buf *out)
{
	unsigned char signature[PKI_SIGNATURE_MAX];
	size_t at = out->len, len;

	buf_add_byte(out, SEAL_PUBLICATION);
	buf_add(out, stream->tag, SEAL_TAG_SIZE);
	add_number(out, number, 8);
	encrypt(stream->key, number, HEADER_SIZE, plain, out);
	pki_sign(pki, "publication", str_from(out->data + at, out->len - at),
	    signature, &len);
	buf_add(out, signature, len);
	add_number(out, len, 2);
}

const struct seal_stream *
seal_stream_of(const struct seal_tuning *tuning, struct str publication)
{
	for (size_t i = 0; i < ARRAY_LEN(tuning->streams); i++)
		if (seal_kind_of(publication) == SEAL_PUBLICATION &&
		    publication.len > HEADER_SIZE && memcmp(publication.p + 1,
		    tuning->streams[i].tag, SEAL_TAG_SIZE) == 0)
			return &tuning->streams[i];
	return NULL;
}

enum err
seal_heard(const struct seal *seal, struct seal_tuning *tuning,
    struct str publication, bool proved, struct buf *plain, struct diag *diag)
{
	const struct seal_stream *stream = seal_stream_of(tuning, publication);
	struct str said, signature, rest;
	uint64_t number;
	size_t len;
	enum err e = OK;

	assert(seal->peer != NULL);
	if (stream == NULL)
		return err_set(diag, ERR_NOTFOUND, "it is for others");
	if (publication.len < HEADER_SIZE + GCM_SIZE + 2)
		return err_set(diag, ERR_DENIED, "it is cut off");
	rest = str_from(publication.p + publication.len - 2, 2);
	len = (size_t)take_number(&rest, 2);
	if (len > publication.len - HEADER_SIZE - GCM_SIZE - 2)
		return err_set(diag, ERR_DENIED, "it is cut off");
	said = str_from(publication.p, publication.len - 2 - len);
	signature = str_from(said.p + said.len, len);
	rest = str_from(said.p + 1 + SEAL_TAG_SIZE, 8);
	number = take_number(&rest, 8);
	if (number <= tuning->number)
		return err_set(diag, ERR_CONFLICT, "it was heard before");
	if (!proved)
		e = pki_peer_verify(seal->peer, "publication", said, signature,
		    diag);
	if (e != OK)
		return e;
	if (!decrypt(stream->key, number, str_from(said.p, HEADER_SIZE),
	    str_from(said.p + HEADER_SIZE, said.len - HEADER_SIZE), plain))
		return err_set(diag, ERR_DENIED, "it is of another stream");
	tuning->number = number;
	return OK;
}
