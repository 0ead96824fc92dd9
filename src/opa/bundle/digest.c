/* Computes the file digests listed in bundle signatures. */
#include <openssl/evp.h>

#include "opa/bundle/files.h"
#include "rego/tool.h"

static const struct {
	const char *name, *openssl;
} digests[] = {
	{ "MD5", "MD5" },
	{ "SHA-1", "SHA1" },
	{ "SHA-224", "SHA224" },
	{ "SHA-256", "SHA256" },
	{ "SHA-384", "SHA384" },
	{ "SHA-512", "SHA512" },
	{ "SHA-512-224", "SHA512-224" },
	{ "SHA-512-256", "SHA512-256" },
};

/* Writes a document as canonical JSON: sorted keys, no white space, numbers as
 * written. */
[[nodiscard]] static enum err
canonical(struct arena *arena, const struct bundle_file *file, struct buf *out, struct diag *diag)
{
	struct diag inner = { 0 };
	struct value v;
	enum err e;

	e = file->kind == BUNDLE_YAML ? yaml_to_data(arena, file->content, &v, &inner) :
					value_from_json(arena, file->content, NULL, &v, &inner);
	if (e != OK)
		return err_at(diag, e, file->path, inner.row, inner.col, "%s", inner.text);
	if (file->kind == BUNDLE_YAML)
		v = value_to_json_value(arena, v);
	value_to_json(v, JSON_COMPACT, out);
	return OK;
}

enum err
bundle_digest(struct arena *arena, const struct bundle_file *file, struct str alg, struct buf *out,
    struct diag *diag)
{
	unsigned char digest[EVP_MAX_MD_SIZE];
	char hex[2 * EVP_MAX_MD_SIZE + 1];
	struct str content = file->content;
	const EVP_MD *md = NULL;
	struct buf text = { 0 };
	unsigned len;
	enum err e = OK;

	for (size_t i = 0; i < ARRAY_LEN(digests); i++)
		if (str_eq_c(alg, digests[i].name))
			md = EVP_get_digestbyname(digests[i].openssl);
	if (md == NULL)
		return err_set(diag, ERR_REFUSED, "unsupported hashing algorithm: " STR_FMT,
		    STR_ARG(alg));
	if (file->kind == BUNDLE_JSON || file->kind == BUNDLE_YAML ||
	    file->kind == BUNDLE_MANIFEST) {
		e = canonical(arena, file, &text, diag);
		content = buf_str(&text);
	}
	if (e == OK) {
		MUST(EVP_Digest(content.p, content.len, digest, &len, md, NULL) == 1);
		hex_encode(digest, len, hex);
		buf_add(out, hex, 2 * (size_t)len);
	}
	buf_fini(&text);
	return e;
}
