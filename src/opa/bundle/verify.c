/* Verifies a bundle's signature. .signatures.json holds one JWT, whose payload
 * lists every file with its digest:
 *
 *   {"signatures": ["eyJhbGciOi..."], "plugin": "_default"}
 *   {"files": [{"name", "hash", "algorithm"}, ...], "scope": ...}
 *
 * The algorithm comes from the verifier, never from the token's header, which
 * prevents algorithm confusion attacks. */
#include <fnmatch.h>
#include <strings.h>

#include "base/jws.h"
#include "opa/bundle/files.h"

#define SIGNATURES ".signatures.json"

[[nodiscard]] static enum err
find(const struct bundle_files *files, const struct bundle_file **ret, struct diag *diag)
{
	const struct bundle_file *found = NULL;

	for (size_t i = 0; i < files->list.n; i++) {
		const struct bundle_file *file = &files->list.items[i];

		if (file->kind != BUNDLE_SIGNATURES)
			continue;
		if (found != NULL)
			return err_set(diag, ERR_REFUSED,
			    "bundle contains multiple signatures files: \"%s\" and \"%s\"",
			    found->path, file->path);
		found = file;
	}
	*ret = found;
	return OK;
}

/* Reads a string field, or "" if it is absent. */
[[nodiscard]] static enum err
get_string(struct value object, const char *key, struct str *ret, struct diag *diag)
{
	const struct value *v = value_object_get_c(object, key);

	if (v != NULL && v->tag != VALUE_STRING)
		return err_set(diag, ERR_REFUSED, SIGNATURES ": %s must be a string", key);
	*ret = v == NULL ? STR("") : value_str(*v);
	return OK;
}

[[nodiscard]] static enum err
read_token(struct arena *arena, const struct bundle_file *file, struct str *ret, struct diag *diag)
{
	const struct value *list;
	struct diag inner = { 0 };
	struct value root;
	struct str plugin;
	enum err e;

	if (value_from_json(arena, file->content, NULL, &root, &inner) != OK)
		return err_at(diag, ERR_SYNTAX, SIGNATURES, inner.row, inner.col, "%s", inner.text);
	if (root.tag != VALUE_OBJECT)
		return err_set(diag, ERR_REFUSED, SIGNATURES ": not an object");
	e = get_string(root, "plugin", &plugin, diag);
	if (e != OK)
		return e;
	if (plugin.len > 0 && !str_eq_c(plugin, "_default"))
		return err_set(diag, ERR_REFUSED, "no verifier exists under id " STR_FMT,
		    STR_ARG(plugin));
	list = value_object_get_c(root, "signatures");
	if (list == NULL || list->tag != VALUE_ARRAY || list->len == 0)
		return err_set(diag, ERR_REFUSED,
		    SIGNATURES ": missing JWT (expected exactly one)");
	if (list->len > 1)
		return err_set(diag, ERR_REFUSED,
		    SIGNATURES ": multiple JWTs not supported (expected exactly one)");
	if (list->items[0].tag != VALUE_STRING)
		return err_set(diag, ERR_REFUSED, SIGNATURES ": the JWT must be a string");
	*ret = value_str(list->items[0]);
	return OK;
}

/* Splits a compact JWS. The signed input is the header and payload with the dot
 * between them. */
[[nodiscard]] static enum err
split(struct str token, struct str *ret_signed, struct str *ret_payload, struct str *ret_signature,
    struct diag *diag)
{
	ptrdiff_t first = str_find(token, STR("."), 0), second = -1;

	if (first >= 0)
		second = str_find(token, STR("."), (size_t)first + 1);
	if (second < 0 || str_find(token, STR("."), (size_t)second + 1) >= 0)
		return err_set(diag, ERR_REFUSED,
		    "failed to split compact JWT: expected three parts");
	*ret_signed = str_from(token.p, (size_t)second);
	*ret_payload = str_from(token.p + first + 1, (size_t)(second - first - 1));
	*ret_signature = str_from(token.p + second + 1, token.len - (size_t)second - 1);
	return OK;
}

[[nodiscard]] static enum err
check_signature(const struct bundle_verifier *verifier, struct str input, struct str signature,
    struct diag *diag)
{
	const struct jws_alg *alg = jws_alg_find(str_from_c(verifier->alg));
	struct buf bytes = { 0 };
	enum err e;

	if (alg == NULL)
		return err_set(diag, ERR_REFUSED, "unknown signature algorithm: %s", verifier->alg);
	if (jws_decode(signature, &bytes) != OK)
		e = err_set(diag, ERR_REFUSED, "failed to base64 decode JWT signature");
	else
		e = jws_verify(alg, verifier->key, input, buf_str(&bytes), diag);
	buf_fini(&bytes);
	return e;
}

/* Verifies the token's signature and scope, and returns its payload. */
[[nodiscard]] static enum err
read_payload(struct arena *arena, struct str token, const struct bundle_verifier *verifier,
    struct value *ret, struct diag *diag)
{
	struct str input, encoded, signature, scope;
	const char *expected = verifier->scope == NULL ? "" : verifier->scope;
	struct buf text = { 0 };
	struct diag inner = { 0 };
	struct value payload;
	enum err e;

	e = split(token, &input, &encoded, &signature, diag);
	if (e != OK)
		return e;
	e = check_signature(verifier, input, signature, diag);
	for (const struct bundle_verifier *other = verifier->alternative; e != OK && other != NULL;
	    other = other->alternative)
		e = check_signature(other, input, signature, diag);
	if (e == OK &&
	    (jws_decode(encoded, &text) != OK ||
		value_from_json(arena, buf_str(&text), NULL, &payload, &inner) != OK ||
		payload.tag != VALUE_OBJECT))
		e = err_set(diag, ERR_REFUSED, "failed to decode JWT payload: %s", inner.text);
	buf_fini(&text);
	if (e == OK)
		e = get_string(payload, "scope", &scope, diag);
	if (e == OK && !str_eq_c(scope, expected))
		e = err_set(diag, ERR_REFUSED, "scope mismatch");
	if (e == OK)
		*ret = payload;
	return e;
}

/* Indexes the payload's "files" by name. */
[[nodiscard]] static enum err
read_list(struct value payload, struct map *list, struct diag *diag)
{
	const struct value *files = value_object_get_c(payload, "files");

	if (files == NULL || files->tag == VALUE_NULL)
		return OK;
	if (files->tag != VALUE_ARRAY || files->len > BUNDLE_ENTRIES_MAX)
		return err_set(diag, ERR_REFUSED,
		    "the signature's \"files\" must be a list of at most %d entries",
		    BUNDLE_ENTRIES_MAX);
	for (uint32_t i = 0; i < files->len; i++) {
		const struct value *file = &files->items[i];
		struct str name;
		enum err e;

		if (file->tag != VALUE_OBJECT)
			return err_set(diag, ERR_REFUSED,
			    "an entry of the signature's \"files\" is not an object");
		e = get_string(*file, "name", &name, diag);
		if (e != OK)
			return e;
		(void)map_put(list, name, (void *)(uintptr_t)file);
	}
	return OK;
}

static bool
is_excluded(const struct bundle_verifier *verifier, const char *name)
{
	for (size_t i = 0; i < verifier->n_exclude; i++)
		if (fnmatch(verifier->exclude[i], name, FNM_PATHNAME) == 0)
			return true;
	return false;
}

[[nodiscard]] static enum err
check_file(struct arena *arena, const struct bundle_file *file, const struct map *list,
    struct diag *diag)
{
	const char *name = file->path;
	const struct value *entry = map_get(list, str_from_c(name));
	struct str hash, alg;
	struct buf digest = { 0 };
	enum err e;

	if (entry == NULL)
		return err_set(diag, ERR_REFUSED, "file %s not included in bundle signature", name);
	e = get_string(*entry, "hash", &hash, diag);
	if (e == OK)
		e = get_string(*entry, "algorithm", &alg, diag);
	if (e == OK && alg.len == 0)
		e = err_set(diag, ERR_REFUSED, "no hashing algorithm provided for file %s", name);
	if (e == OK)
		e = bundle_digest(arena, file, alg, &digest, diag);
	if (e == OK &&
	    (hash.len != digest.len || strncasecmp(hash.p, digest.data, digest.len) != 0))
		e = err_set(diag, ERR_REFUSED,
		    "%s: digest mismatch (want: " STR_FMT ", got: " STR_FMT ")", name,
		    STR_ARG(hash), STR_ARG(buf_str(&digest)));
	buf_fini(&digest);
	return e;
}

/* Checks that the files and the signed list match exactly. */
[[nodiscard]] static enum err
check_files(const struct bundle_files *files, struct map *list,
    const struct bundle_verifier *verifier, struct diag *diag)
{
	struct arena *arena = arena_new();
	const struct map_entry *left;
	enum err e = OK;
	size_t at = 0;

	for (size_t i = 0; i < files->list.n && e == OK; i++) {
		const struct bundle_file *file = &files->list.items[i];

		if (file->kind == BUNDLE_SIGNATURES)
			continue;
		if (!is_excluded(verifier, file->path))
			e = check_file(arena, file, list, diag);
		if (e == OK)
			(void)map_delete(list, str_from_c(file->path));
	}
	left = map_next(list, &at);
	if (e == OK && left != NULL)
		e = err_set(diag, ERR_REFUSED,
		    "file(s) [" STR_FMT
		    "] specified in bundle signatures but not found in the target bundle",
		    STR_ARG(left->key));
	arena_free(arena);
	return e;
}

enum err
bundle_verify(const struct bundle_files *files, const struct bundle_verifier *verifier,
    struct diag *diag)
{
	const struct bundle_file *file;
	struct map list = { 0 };
	struct value payload;
	struct str token;
	enum err e;

	e = find(files, &file, diag);
	if (e != OK)
		return e;
	if (file == NULL && verifier == NULL)
		return OK;
	if (file == NULL)
		return err_set(diag, ERR_REFUSED, "bundle missing " SIGNATURES " file");
	if (verifier == NULL)
		return err_set(diag, ERR_REFUSED, "verification key not provided");
	e = read_token(files->arena, file, &token, diag);
	if (e == OK)
		e = read_payload(files->arena, token, verifier, &payload, diag);
	if (e == OK)
		e = read_list(payload, &list, diag);
	if (e == OK)
		e = check_files(files, &list, verifier, diag);
	if (e == OK && verifier->ret_claims != NULL)
		*verifier->ret_claims = payload;
	map_fini(&list);
	return e;
}
