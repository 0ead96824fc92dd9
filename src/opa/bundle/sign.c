/* Signs a bundle: generates .signatures.json, a JWT that lists the digest of
 * every file. */
#include "base/jws.h"
#include "opa/bundle/files.h"

static void
add_json(const char *text, struct buf *out)
{
	value_to_json(value_string_c(text), JSON_HTML_ESCAPE, out);
}

/* Writes [{"name": ..., "hash": ..., "algorithm": ...}, ...]. */
[[nodiscard]] static enum err
add_files(const struct bundle_files *files, struct buf *out, struct diag *diag)
{
	struct arena *arena = arena_new();
	bool first = true;
	enum err e = OK;

	buf_add_byte(out, '[');
	for (size_t i = 0; i < files->list.n && e == OK; i++) {
		const struct bundle_file *file = &files->list.items[i];

		if (file->kind == BUNDLE_SIGNATURES)
			continue;
		buf_add_c(out, first ? "{\"name\":" : ",{\"name\":");
		first = false;
		add_json(file->path, out);
		buf_add_c(out, ",\"hash\":\"");
		e = bundle_digest(arena, file, STR("SHA-256"), out, diag);
		buf_add_c(out, "\",\"algorithm\":\"SHA-256\"}");
	}
	buf_add_byte(out, ']');
	arena_free(arena);
	return e;
}

/* Writes the JWT payload with sorted keys, inserting "files" among the claims. */
[[nodiscard]] static enum err
add_payload(const struct bundle_files *files, const struct bundle_signer *signer, struct buf *out,
    struct diag *diag)
{
	const struct value files_key = value_string_c("files");
	struct value claims = signer->claims;
	enum err e = OK;
	uint32_t i = 0;

	if (!value_defined(claims))
		claims = signer->key_id == NULL ?
		    value_object_from(NULL, 0) :
		    value_object_with(files->arena, VALUE_UNDEF, value_string_c("keyid"),
			value_string_c(signer->key_id));
	if (value_object_get(claims, files_key) != NULL)
		return err_set(diag, ERR_REFUSED, "the claims must not contain \"files\"");
	buf_add_byte(out, '{');
	for (bool done = false; e == OK && (i < claims.len || !done);) {
		if (out->data[out->len - 1] != '{')
			buf_add_byte(out, ',');
		if (!done && (i == claims.len || value_cmp(claims.pairs[i].key, files_key) > 0)) {
			buf_add_c(out, "\"files\":");
			e = add_files(files, out, diag);
			done = true;
			continue;
		}
		value_to_json(claims.pairs[i].key, JSON_HTML_ESCAPE, out);
		buf_add_byte(out, ':');
		value_to_json(claims.pairs[i].val, JSON_HTML_ESCAPE, out);
		i++;
	}
	buf_add_byte(out, '}');
	return e;
}

static void
add_header(const struct bundle_signer *signer, struct buf *out)
{
	buf_add_c(out, "{\"alg\":");
	add_json(signer->alg, out);
	if (signer->key_id != NULL) {
		buf_add_c(out, ",\"kid\":");
		add_json(signer->key_id, out);
	}
	buf_add_c(out, ",\"typ\":\"JWT\"}");
}

[[nodiscard]] static enum err
add_token(const struct bundle_files *files, const struct bundle_signer *signer, struct buf *out,
    struct diag *diag)
{
	const struct jws_alg *alg = jws_alg_find(str_from_c(signer->alg));
	struct buf part = { 0 };
	size_t from = out->len;
	enum err e;

	if (alg == NULL)
		return err_set(diag, ERR_REFUSED, "unknown signature algorithm: %s", signer->alg);
	add_header(signer, &part);
	jws_encode(buf_str(&part), out);
	buf_add_byte(out, '.');
	buf_clear(&part);
	e = add_payload(files, signer, &part, diag);
	if (e == OK) {
		jws_encode(buf_str(&part), out);
		buf_clear(&part);
		e = jws_sign(alg, signer->key, str_from(out->data + from, out->len - from), &part,
		    diag);
	}
	if (e == OK) {
		buf_add_byte(out, '.');
		jws_encode(buf_str(&part), out);
	}
	buf_fini(&part);
	return e;
}

enum err
bundle_signatures(const struct bundle_files *files, bool plugin, const struct bundle_signer *signer,
    struct buf *out, struct diag *diag)
{
	size_t before = out->len;
	enum err e;

	buf_add_c(out, "{\n \"signatures\": [\n  \"");
	e = add_token(files, signer, out, diag);
	buf_printf(out, "\"\n ]%s\n}", plugin ? ",\n \"plugin\": \"_default\"" : "");
	if (e != OK)
		out->len = before;
	return e;
}
