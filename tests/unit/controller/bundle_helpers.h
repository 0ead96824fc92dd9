/* Builds bundles for tests that use fixture.h. */
#pragma once

#include "fixture.h"

#include "controller/admission/validate.h"

/* Returns an archive with one file of Rego. */
static inline struct str
bundle_of_file(const char *file, const char *text, struct value data)
{
	const struct rego_source source = { .file = file, .text = str_from_c(text) };
	const struct bundle_parts parts = {
		.sources = &source, .n_sources = 1, .manifest = json(m.f, "{}"), .data = data
	};
	struct buf archive = { 0 };
	struct str kept;

	assert_int_equal(bundle_write(&parts, &archive, &m.f->diag), OK);
	kept = keep(archive.data, archive.len);
	buf_fini(&archive);
	return kept;
}

/* Returns an archive whose policy sets desired_replicas to the expression
 * `replicas`. */
static inline struct str
bundle_with(const char *replicas, struct value data)
{
	return bundle_of_file("scaling.rego",
	    arena_printf(m.f->arena, "package scaling\n\ndesired_replicas := %s\n", replicas),
	    data);
}

/* Stores an archive of one chunk, and returns its digest. */
static inline const char *
upload_bundle(struct str archive)
{
	char *hex = arena_alloc(m.f->arena, SHA256_HEX_SIZE);

	sha256_hex(archive.p, archive.len, hex);
	if (apply_body(m.f, STATE_PUT_CHUNK, json(m.f, "{\"sha256\":\"%s\",\"chunk\":0}", hex),
		archive)
		->code != OK)
		fail_msg("%s", m.f->results->items[0].text);
	return hex;
}

/* Activates a bundle with the package `text` in a region, past admission. */
static inline void
activate_rules(const char *region, const char *text)
{
	struct str archive = bundle_of_file("rules.rego", text, json(m.f, "{}"));

	does(m.f, STATE_PUSH_BUNDLE,
	    json(m.f, "{\"region\":\"%s\",\"sha256\":\"%s\",\"size\":%zu,\"activate\":true}",
		region, upload_bundle(archive), archive.len));
}

/* Returns an archive like bundle_with(), with `n_random` bytes of incompressible data. */
static inline struct str
bundle_with_padding(const char *replicas, size_t n_random)
{
	struct buf random = { 0 };
	struct value data;
	struct rng rng;

	rng_seed(&rng, 1);
	while (random.len < n_random)
		buf_printf(&random, "%016llx", (unsigned long long)rng_below(&rng, UINT64_MAX));
	data = json(m.f, "{\"random\":\"%s\"}", buf_cstr(&random));
	buf_fini(&random);
	return bundle_with(replicas, data);
}

/* Returns the active version of region eu, or 0. */
static inline uint64_t
active(void)
{
	struct state_view *view = view_of(m.f);
	struct value row = VALUE_UNDEF;
	enum err e = state_get_in_scope(view, STATE_TABLE_ACTIVE, REGION_SCOPE(STR("eu")), STR(""),
	    m.f->arena, &row, &m.f->diag);

	state_view_close(view);
	return e == OK ? wire_u64_or(row, "version", 0) : 0;
}
