/* Blocking download of a configured bundle, and selection of the key that
 * verifies its signature. */
#include "cli/rego/bundle_source.h"

struct download {
	struct arena *arena;
	struct str archive;
	enum err e;
	struct diag *diag;
};

enum err
bundle_source_check_reply(const struct http_reply *reply, struct diag *diag)
{
	if (reply->e != OK)
		return err_set(diag, ERR_IO, "%s", reply->text);
	return reply->status == 200 ? OK : err_set(diag, ERR_IO,
	    "download failed with HTTP status %u%s", reply->status,
	    reply->status / 100 == 3 && reply->status != 304 ?
	    ": too many redirects, or one to an insecure or invalid URL" : "");
}

static void
on_reply(void *owner, const struct http_reply *reply)
{
	struct download *d = owner;

	d->e = bundle_source_check_reply(reply, d->diag);
	if (d->e == OK)
		d->archive = str_from(arena_strndup(d->arena, reply->body.p,
		    reply->body.len), reply->body.len);
}

enum err
bundle_source_download(struct arena *arena, const struct bundle_source *source,
    unsigned timeout_ms, struct str *ret, struct diag *diag)
{
	struct download d = { .arena = arena, .diag = diag };
	const struct http_call_options request = { .url = source->url,
		.reply_max = BUNDLE_ARCHIVE_BYTES_MAX, .timeout_ms = timeout_ms,
		.fn = on_reply, .owner = &d };
	struct http_client *client;
	uv_loop_t loop;

	MUST(uv_loop_init(&loop) == 0);
	client = http_client_new(&loop);
	d.e = http_service_call(client, source->service, &request, diag);
	while (d.e == OK && d.archive.p == NULL)
		IGNORE_RESULT(uv_run(&loop, UV_RUN_ONCE));
	http_client_free(client);
	IGNORE_RESULT(uv_run(&loop, UV_RUN_DEFAULT));
	MUST(uv_loop_close(&loop) == 0);
	if (d.e == OK)
		*ret = d.archive;
	return d.e;
}

static enum err
read_with_key(struct arena *arena, const struct bundle_source *source,
    const struct signing_options *key, struct str archive, struct bundle *ret,
    struct diag *diag)
{
	struct bundle_options options = { .delta = true, .empty = true };
	enum err e;

	*diag = (struct diag){ 0 };
	e = signing_verifier(arena, key, &options.verifier, diag);
	if (e != OK)
		return e;
	return source->path != NULL ?
	    bundle_read_with(arena, source->path, &options, ret, diag) :
	    bundle_read_archive_with(arena, archive, &options, ret, diag);
}

enum err
bundle_source_read(struct arena *arena, const struct bundle_source *source,
    const struct signing_options *flags, struct str archive, struct bundle *ret,
    struct diag *diag)
{
	struct diag other;
	enum err e = ERR_REFUSED;

	if (!source->must_be_signed) {
		e = read_with_key(arena, source, flags, archive, ret, diag);
		if (flags->verification_key != NULL)
			return e;
	}
	for (size_t i = 0; i < source->keys.n && e != OK; i++)
		e = read_with_key(arena, source, &source->keys.items[i], archive,
		    ret, source->must_be_signed ? diag : &other);
	return e;
}
