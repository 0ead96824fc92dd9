/* Verifies bundle signatures against the current keys, and enforces the JWT
 * claims `region` and `exp` (RFC 7519, section 4.1.4).
 *
 * A namespace is written as "eu/shop" in the claim `region`. With a claim of its own, a verifier
 * that overlooked it would accept a team's bundle for the whole region. */
#include "controller/admission/signature.h"

#include "controller/replica/eval_inputs.h"

#define CLAIMS(FIELD) \
	FIELD(region, ANY, OPTIONAL, "*, REGION or REGION/NAMESPACE, or an array of these") \
	FIELD(exp, ANY, OPTIONAL, "expiry, in Unix seconds")
WIRE_STRUCT(claims, CLAIMS)

struct requirement { /* One of `keys` must have signed the bundle. */
	struct scope signer; /* The keys belong to it. */
	struct bundle_verifier *keys; /* NULL if no signature is required. */
	char digest[SHA256_HEX_SIZE];
};

static bool
contains(struct value list, struct value item)
{
	for (uint32_t i = 0; list.tag == VALUE_ARRAY && i < list.len; i++)
		if (value_eq(list.items[i], item))
			return true;
	return false;
}

/* A region's key lists NAMESPACE, and a key of "*" lists REGION/NAMESPACE. */
static bool
key_exempts(const struct row_key *key, struct scope scope, struct arena *arena)
{
	if (scope_level(scope) != LEVEL_NAMESPACE)
		return false;
	if (scope_level(SCOPE_OF(*key)) == LEVEL_GLOBAL)
		return contains(key->exempt, value_string_c(scope_text(arena, scope)));
	return scope_level(SCOPE_OF(*key)) == LEVEL_REGION &&
	    contains(key->exempt, value_string(scope.namespace));
}

static void
add_key(struct requirement *required, const struct row_key *key, struct arena *arena)
{
	struct bundle_verifier *verifier = arena_zalloc(arena, sizeof(*verifier));
	const char *text = arena_printf(arena, "%s " STR_FMT " " STR_FMT, required->digest,
	    STR_ARG(key->alg), STR_ARG(key->pem));

	verifier->alg = arena_strndup(arena, key->alg.p, key->alg.len);
	verifier->key = key->pem;
	verifier->alternative = required->keys;
	required->keys = verifier;
	sha256_hex(text, strlen(text), required->digest);
}

/* Sets *ret to all keys of `signer`, if any of them binds `scope`. */
static enum err
read_binding_keys(struct state_view *view, struct scope signer, struct scope scope,
    struct arena *arena, struct requirement *ret, struct diag *diag)
{
	const struct state_list_query query = { .region = signer.region,
		.space = signer.namespace };
	struct requirement required = { .signer = signer };
	bool binds = false;
	struct value rows;
	enum err e = state_list(view, STATE_TABLE_KEY, &query, arena, &rows, diag);

	for (uint32_t i = 0; e == OK && i < rows.len; i++) {
		struct row_key key;

		row_key_read(rows.items[i], &key);
		if (!scope_eq(SCOPE_OF(key), signer))
			continue;
		add_key(&required, &key, arena);
		binds |= !key_exempts(&key, scope, arena);
	}
	if (binds)
		*ret = required;
	return e;
}

static enum err
find_requirement(struct state_view *view, struct scope scope, struct arena *arena,
    struct requirement *ret, struct diag *diag)
{
	enum err e = OK;

	*ret = (struct requirement){ .signer = scope };
	for (int level = LEVEL_GLOBAL; level >= (int)scope_level(scope); level--) {
		e = read_binding_keys(view, scope_outer(scope, (enum scope_level)level), scope,
		    arena, ret, diag);
		if (e != OK || ret->keys != NULL)
			break;
	}
	return e;
}

static enum err
current_requirement(const struct replica *replica, struct scope scope, struct arena *arena,
    struct requirement *ret, struct diag *diag)
{
	struct state_view *view;
	enum err e = replica_open_view(replica, &view, diag);

	if (e != OK)
		return e;
	e = find_requirement(view, scope, arena, ret, diag);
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
check_claims(struct value payload, struct scope scope, struct arena *arena, int64_t *expires_s,
    struct diag *diag)
{
	struct value name = value_string_c(scope_text(arena, scope));
	struct claims claims;

	claims_read(payload, &claims);
	if (value_defined(claims.region) && !value_eq(claims.region, name) &&
	    !contains(claims.region, name))
		return err_set(diag, ERR_REFUSED,
		    "the bundle is signed for another scope: sign it with %s",
		    scope_flags(arena, scope));
	if (value_defined(claims.exp) &&
	    (!value_is_number(claims.exp) || !value_to_int64(claims.exp, expires_s)))
		return err_set(diag, ERR_REFUSED,
		    "the claim exp in the bundle's signature must be a whole number of seconds "
		    "since 1970");
	return check_expiry(*expires_s, diag);
}

static enum err
verify(const struct requirement *required, struct scope scope, struct str archive,
    int64_t *expires_s, struct diag *diag)
{
	bool can_be_exempted = scope_level(scope) == LEVEL_NAMESPACE &&
	    !scope_eq(required->signer, scope);
	struct arena *arena = arena_new();
	struct bundle_verifier verifier = *required->keys;
	struct value claims = VALUE_UNDEF;
	struct bundle bundle;
	struct diag inner = { 0 };
	enum err e;

	verifier.ret_claims = &claims;
	if (bundle_read_archive_with(arena, archive,
		&(struct bundle_options){ .verifier = &verifier }, &bundle, &inner) == OK)
		e = check_claims(claims, scope, arena, expires_s, diag);
	else
		e = err_set(diag, ERR_REFUSED,
		    "the bundle is not signed by a key of %s (%s): sign it with `regent policy "
		    "build --signing-key`, %s",
		    scope_describe(arena, required->signer), inner.text,
		    can_be_exempted ? "or ask an admin of that scope to exempt the namespace" :
				      "and see `regent auth signing-key list`");
	arena_free(arena);
	return e;
}

static enum err
check_requirement(const struct requirement *required, struct scope scope, struct str archive,
    struct signature_proof *proof, struct diag *diag)
{
	int64_t expires_s = INT64_MAX;
	enum err e = required->keys == NULL ? OK :
					      verify(required, scope, archive, &expires_s, diag);

	if (e == OK && proof != NULL) {
		memcpy(proof->keys, required->digest, sizeof(proof->keys));
		proof->expires_s = expires_s;
	}
	return e;
}

bool
signature_is_required(struct state_view *view, struct scope scope, struct scope *ret_signer)
{
	struct arena *arena = arena_new();
	struct requirement required;
	bool is_required = find_requirement(view, scope, arena, &required, NULL) != OK ||
	    required.keys != NULL;

	if (is_required && ret_signer != NULL)
		*ret_signer = required.signer;
	arena_free(arena);
	return is_required;
}

enum err
signature_read_bundle(const struct replica *replica, struct scope scope, struct str archive,
    struct arena *arena, struct bundle *ret, struct signature_proof *proof, struct diag *diag)
{
	struct requirement required;
	enum err e = current_requirement(replica, scope, arena, &required, diag);

	if (e == OK)
		e = check_requirement(&required, scope, archive, proof, diag);
	return e == OK ? bundle_read_archive(arena, archive, ret, diag) : e;
}

enum err
signature_check_stored(struct state_view *view, struct scope scope, struct str sha256,
    struct signature_proof *proof, struct diag *diag)
{
	struct arena *arena = arena_new();
	struct buf archive = { 0 };
	struct requirement required;
	uint64_t size;
	enum err e = find_requirement(view, scope, arena, &required, diag);

	if (e == OK && required.keys != NULL)
		e = state_bundle_read(view, sha256, 0, STATE_BUNDLE_MAX, &archive, &size, diag);
	if (e == OK)
		e = check_requirement(&required, scope, buf_str(&archive), proof, diag);
	buf_fini(&archive);
	arena_free(arena);
	return e;
}

/* Returns the claims that outlast a new build, or undefined unless exactly `key` has signed. */
static struct value
lasting_claims(const struct bundle_verifier *key, struct str archive, struct arena *arena)
{
	struct arena *scratch = arena_new();
	struct bundle_verifier verifier = *key;
	struct value claims = VALUE_UNDEF, lasting = VALUE_UNDEF;
	struct diag diag = { 0 };
	struct bundle bundle;

	verifier.alternative = NULL;
	verifier.ret_claims = &claims;
	if (bundle_read_archive_with(scratch, archive,
		&(struct bundle_options){ .verifier = &verifier }, &bundle, &diag) == OK) {
		claims = value_object_without(scratch, claims, value_string_c("files"));
		lasting = value_copy(arena,
		    value_object_without(scratch, claims, value_string_c("iat")));
	}
	arena_free(scratch);
	return lasting;
}

bool
signature_is_equivalent(const struct replica *replica, struct scope scope, struct str a,
    struct str b)
{
	struct arena *arena = arena_new();
	struct requirement required = { .keys = NULL };
	bool is_equivalent = false;

	(void)current_requirement(replica, scope, arena, &required, NULL);
	for (const struct bundle_verifier *key = required.keys; key != NULL;
	    key = key->alternative) {
		const struct value claims = lasting_claims(key, a, arena);

		if (value_defined(claims)) {
			is_equivalent = value_eq(claims, lasting_claims(key, b, arena));
			break;
		}
	}
	arena_free(arena);
	return is_equivalent;
}

static enum err
check_removal(struct state_view *view, struct scope scope, struct scope signer, struct arena *arena,
    struct diag *diag)
{
	struct value row = VALUE_UNDEF;
	struct row_active active;
	struct bundle bundle;
	enum err e = state_get_in_scope(view, STATE_TABLE_ACTIVE, scope, STR(""), arena, &row,
	    diag);

	row_active_read(row, &active);
	if (active.version == 0)
		return e == ERR_NOTFOUND ? OK : e;
	e = stored_bundle_read(view, VIEW_KEEP, active.sha256, arena, &bundle, diag);
	if (e != OK || !value_defined(bundle.signatures))
		return e;
	return err_set(diag, ERR_DENIED,
	    "cannot remove the signed bundle of %s: that needs the role admin for %s, whose keys "
	    "bind it; ask such an admin, or replace the bundle with another signed one",
	    scope_describe(arena, scope), scope_describe(arena, signer));
}

enum err
signature_check_removal(struct state_view *view, struct scope scope,
    const struct state_access *access, struct diag *diag)
{
	struct scope signer;
	struct arena *arena;
	enum err e;

	if (!signature_is_required(view, scope, &signer) ||
	    state_access_role(access, signer.region, signer.namespace) >= (int)ROW_ADMIN)
		return OK;
	arena = arena_new();
	e = check_removal(view, scope, signer, arena, diag);
	arena_free(arena);
	return e;
}

enum err
signature_confirm(const struct replica *replica, struct scope scope,
    const struct signature_proof *proof, struct diag *diag)
{
	struct arena *arena = arena_new();
	struct requirement required;
	enum err e = current_requirement(replica, scope, arena, &required, diag);

	if (e == OK && strcmp(required.digest, proof->keys) != 0)
		e = err_set(diag, ERR_REFUSED,
		    "the signing keys changed while the bundle was being verified: repeat the "
		    "command");
	arena_free(arena);
	return e == OK ? check_expiry(proof->expires_s, diag) : e;
}
