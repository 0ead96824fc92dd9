/* Verifies bundle signatures against the current keys, and enforces the JWT
 * claims `region` and `exp` (RFC 7519, section 4.1.4). */
#include "controller/bundles/signature.h"

#define CLAIMS(FIELD) \
	FIELD(region, ANY, OPTIONAL, "a region, or an array of regions") \
	FIELD(exp, ANY, OPTIONAL, "expiry, in Unix seconds")
WIRE_STRUCT(claims, CLAIMS)

struct requirement { /* one of `keys` must have signed the bundle */
	struct str region;
	struct bundle_verifier *keys;
};

struct requirements {
	VEC(struct requirement) list;
	char digest[SHA256_HEX_SIZE];
};

static void
add_key(struct requirements *all, struct str region, const struct row_key *key, struct arena *arena)
{
	struct bundle_verifier *verifier = arena_zalloc(arena, sizeof(*verifier));
	const char *text = arena_printf(arena, "%s " STR_FMT " " STR_FMT " " STR_FMT, all->digest,
	    STR_ARG(region), STR_ARG(key->alg), STR_ARG(key->pem));
	struct requirement *last;

	if (all->list.n == 0 || !str_eq(all->list.items[all->list.n - 1].region, region))
		avec_push(arena, &all->list, ((struct requirement){ region, NULL }));
	last = &all->list.items[all->list.n - 1];
	verifier->alg = arena_strndup(arena, key->alg.p, key->alg.len);
	verifier->key = key->pem;
	verifier->alternative = last->keys;
	last->keys = verifier;
	sha256_hex(text, strlen(text), all->digest);
}

static enum err
find_requirements(struct state_view *view, struct str region, struct arena *arena,
    struct requirements *ret, struct diag *diag)
{
	struct value keys, active;
	struct row_key key;
	enum err e = state_list(view, STATE_TABLE_KEY, NULL, arena, &keys, diag);

	*ret = (struct requirements){ .digest = "" };
	if (e != OK)
		return e;
	for (uint32_t i = 0; i < keys.len; i++) {
		row_key_read(keys.items[i], &key);
		if (str_eq(key.region, region) || str_eq_c(key.region, "*"))
			add_key(ret, region, &key, arena);
	}
	/* A key of "*" satisfies every region. */
	if (ret->list.n != 0 || !str_eq_c(region, "*"))
		return OK;
	for (uint32_t i = 0; i < keys.len; i++) {
		row_key_read(keys.items[i], &key);
		if (state_get(view, STATE_TABLE_ACTIVE, key.region, arena, &active, NULL) != OK)
			add_key(ret, key.region, &key, arena);
	}
	return OK;
}

static enum err
current_requirements(const struct replica *replica, struct str region, struct arena *arena,
    struct requirements *ret, struct diag *diag)
{
	struct state_view *view;
	enum err e = replica_open_view(replica, &view, diag);

	if (e != OK)
		return e;
	e = find_requirements(view, region, arena, ret, diag);
	state_view_close(view);
	return e;
}

static enum err
check_expiry(int64_t expires_s, struct diag *diag)
{
	char time[RFC3339_MAX];

	if (clock_wall_ns() / NS_PER_S < expires_s)
		return OK;
	clock_format_rfc3339(MAX(expires_s, (int64_t)0) * NS_PER_S, time);
	return err_set(diag, ERR_REFUSED,
	    "the bundle's signature expired at %s: sign and push it again", time);
}

static enum err
check_claims(struct value payload, struct str owner, int64_t *expires_s, struct diag *diag)
{
	struct claims claims;
	bool allowed;

	claims_read(payload, &claims);
	allowed = !value_defined(claims.region) || value_eq(claims.region, value_string(owner));
	for (uint32_t i = 0; claims.region.tag == VALUE_ARRAY && i < claims.region.len; i++)
		allowed |= value_eq(claims.region.items[i], value_string(owner));
	if (!allowed)
		return err_set(diag, ERR_REFUSED,
		    "the bundle is signed for another region: sign it with --region '" STR_FMT "'",
		    STR_ARG(owner));
	if (value_defined(claims.exp) &&
	    (!value_is_number(claims.exp) || !value_to_int64(claims.exp, expires_s)))
		return err_set(diag, ERR_REFUSED,
		    "the claim exp in the bundle's signature must be a whole number of seconds "
		    "since 1970");
	return check_expiry(*expires_s, diag);
}

static enum err
check_requirement(const struct requirement *required, struct str owner, struct str archive,
    int64_t *expires_s, struct diag *diag)
{
	struct arena *arena = arena_new();
	struct bundle_verifier verifier = *required->keys;
	struct value claims = VALUE_UNDEF;
	struct bundle bundle;
	struct diag inner = { 0 };
	enum err e;

	verifier.ret_claims = &claims;
	if (bundle_read_archive_with(arena, archive,
		&(struct bundle_options){ .verifier = &verifier }, &bundle, &inner) == OK)
		e = check_claims(claims, owner, expires_s, diag);
	else if (str_eq(required->region, owner))
		e = err_set(diag, ERR_REFUSED,
		    "the bundle is not signed by a key of this region (%s): sign it with `regent "
		    "build --signing-key`, and see `regent auth signing-key list`",
		    inner.text);
	else
		e = err_set(diag, ERR_REFUSED,
		    "region " STR_FMT
		    " would use the default bundle, which is not signed by a key of that region "
		    "(%s): sign it, or let the region have its own bundle",
		    STR_ARG(required->region), inner.text);
	arena_free(arena);
	return e;
}

static enum err
check_requirements(const struct requirements *all, struct str owner, struct str archive,
    struct signature_proof *proof, struct diag *diag)
{
	int64_t expires_s = INT64_MAX;
	enum err e = OK;

	for (size_t i = 0; e == OK && i < all->list.n; i++)
		e = check_requirement(&all->list.items[i], owner, archive, &expires_s, diag);
	if (e == OK && proof != NULL) {
		memcpy(proof->keys, all->digest, sizeof(proof->keys));
		proof->expires_s = expires_s;
	}
	return e;
}

bool
signature_is_required(struct state_view *view, struct str region)
{
	struct arena *arena = arena_new();
	struct requirements all;
	bool required = find_requirements(view, region, arena, &all, NULL) != OK || all.list.n != 0;

	arena_free(arena);
	return required;
}

enum err
signature_read_bundle(const struct replica *replica, struct str region, struct str archive,
    struct arena *arena, struct bundle *ret, struct signature_proof *proof, struct diag *diag)
{
	struct requirements all;
	enum err e = current_requirements(replica, region, arena, &all, diag);

	if (e == OK)
		e = check_requirements(&all, region, archive, proof, diag);
	return e == OK ? bundle_read_archive(arena, archive, ret, diag) : e;
}

enum err
signature_check_stored(struct state_view *view, struct str region, struct str owner,
    struct str sha256, struct signature_proof *proof, struct diag *diag)
{
	struct arena *arena = arena_new();
	struct buf archive = { 0 };
	struct requirements all;
	uint64_t size;
	enum err e = find_requirements(view, region, arena, &all, diag);

	if (e == OK && all.list.n != 0)
		e = state_bundle_read(view, sha256, 0, STATE_BUNDLE_MAX, &archive, &size, diag);
	if (e == OK)
		e = check_requirements(&all, owner, buf_str(&archive), proof, diag);
	buf_fini(&archive);
	arena_free(arena);
	return e;
}

enum err
signature_confirm(const struct replica *replica, struct str region,
    const struct signature_proof *proof, struct diag *diag)
{
	struct arena *arena = arena_new();
	struct requirements all;
	enum err e = current_requirements(replica, region, arena, &all, diag);

	if (e == OK && strcmp(all.digest, proof->keys) != 0)
		e = err_set(diag, ERR_REFUSED,
		    "the signing keys changed while the bundle was being verified: repeat the "
		    "command");
	arena_free(arena);
	return e == OK ? check_expiry(proof->expires_s, diag) : e;
}
