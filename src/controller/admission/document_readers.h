/* Finds the bundles that read a document, from the text of their policies.
 *
 * The text needs no compilation, so a costly bundle cannot delay the document of another scope. */
#pragma once

#include "api/catalog.h"
#include "controller/replica/replica.h"
#include "opa/bundle/document_refs.h"

struct document_readers { /* Those of other scopes than the document's own. */
	/* The namespaces that can see the document, and whose bundle or rollout may read it. */
	VEC(struct scope) inner;
	/* Advice if a bundle names the path but cannot see the document, or NULL. It tells the
	 * author of the document nothing else about an outer bundle. */
	const char *warning;
};

/* Finds the readers of `document`, in `arena`. Blocks; call on a worker without an open view. */
[[nodiscard]] enum err document_readers_find(const struct replica *replica,
    const struct catalog_document *document, struct arena *arena, struct document_readers *ret,
    struct diag *diag);
