/* Checks the download of a configured bundle, and selects the key that verifies its signature. */
#include "cli/rego/bundle_source.h"

enum err
bundle_source_check_reply(const struct http_reply *reply, struct diag *diag)
{
	if (reply->e != OK)
		return err_set(diag, ERR_IO, "%s", reply->text);
	return reply->status == 200 ?
	    OK :
	    err_set(diag, ERR_IO, "download failed with HTTP status %u", reply->status);
}

static enum err
read_with_key(struct arena *arena, const struct bundle_source *source,
    const struct signing_options *key, struct str archive, struct bundle *ret, struct diag *diag)
{
	struct bundle_options options = { .delta = true, .empty = true };
	enum err e;

	*diag = (struct diag){ 0 };
	e = signing_verifier(arena, key, &options.verifier, diag);
	if (e != OK)
		return e;
	return source->path != NULL ? bundle_read_with(arena, source->path, &options, ret, diag) :
				      bundle_read_archive_with(arena, archive, &options, ret, diag);
}

enum err
bundle_source_read(struct arena *arena, const struct bundle_source *source,
    const struct signing_options *flags, struct str archive, struct bundle *ret, struct diag *diag)
{
	struct diag other;
	enum err e = ERR_REFUSED;

	if (!source->must_be_signed) {
		e = read_with_key(arena, source, flags, archive, ret, diag);
		if (flags->verification_key != NULL)
			return e;
	}
	for (size_t i = 0; i < source->keys.n && e != OK; i++)
		e = read_with_key(arena, source, &source->keys.items[i], archive, ret,
		    source->must_be_signed ? diag : &other);
	return e;
}
