/* Compares stored archives by their files. */
#include "controller/admission/duplicates/duplicates.h"

#include "controller/admission/signature.h"

static bool
read_archive(const struct replica *replica, struct str sha256, struct buf *out)
{
	struct state_view *view;
	uint64_t size;
	enum err e;

	if (sha256.len == 0 || replica_open_view(replica, &view, NULL) != OK)
		return false;
	e = state_bundle_read(view, sha256, 0, STATE_BUNDLE_MAX, out, &size, NULL);
	state_view_close(view);
	return e == OK;
}

enum bundle_match
stored_bundle_compare(const struct replica *replica, struct scope scope, struct str sha256,
    struct str archive)
{
	enum bundle_match match = BUNDLES_DIFFER;
	struct buf stored = { 0 };

	if (read_archive(replica, sha256, &stored))
		match = bundle_archives_compare(buf_str(&stored), archive);
	if (match == BUNDLES_DIFFER_IN_SIGNATURE &&
	    signature_is_equivalent(replica, scope, archive, buf_str(&stored)))
		match = BUNDLES_MATCH;
	buf_fini(&stored);
	return match;
}

bool
stored_bundles_have_same_files(const struct replica *replica, struct str a, struct str b)
{
	struct buf x = { 0 }, y = { 0 };
	bool is_same = str_eq(a, b) ||
	    (read_archive(replica, a, &x) && read_archive(replica, b, &y) &&
		bundle_archives_compare(buf_str(&x), buf_str(&y)) != BUNDLES_DIFFER);

	buf_fini(&x);
	buf_fini(&y);
	return is_same;
}

struct rollback_search
rollback_search(const struct replica *replica, const struct row_active *active, struct arena *arena)
{
	const struct value stack = active->rollback_stack;
	struct rollback_search search = { 0 };

	for (uint32_t i = stack.tag == VALUE_ARRAY ? stack.len : 0; i > 0; i--) {
		struct row_version version;
		struct state_view *view;
		uint64_t number;
		enum err e;

		if (!value_to_u64(stack.items[i - 1], &number) ||
		    replica_open_view(replica, &view, NULL) != OK)
			break;
		e = state_get_version(view, SCOPE_OF(*active), number, arena, &version, NULL);
		state_view_close(view);
		if (e != OK)
			continue; /* The stack may name deleted versions. */
		if (!stored_bundles_have_same_files(replica, version.sha256, active->sha256)) {
			search.target = version;
			break;
		}
		avec_push(arena, &search.duplicates, stack.items[i - 1]);
	}
	return search;
}
