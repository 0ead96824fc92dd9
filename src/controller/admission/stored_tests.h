/* Runs the tests of stored bundles with the documents that they see.
 *
 * A document must pass the tests of its own scope, but an inner scope's tests must neither block
 * nor delay it. The leader therefore repeats the tests of each active bundle in the background
 * after its documents have changed, and the health model reports a failure to that scope. The
 * results are not replicated, because a new leader can compute them again. In the same way, it
 * finds the bundles and specs that an earlier version has admitted, and that this one would not. */
#pragma once

#include "api/catalog.h"
#include "controller/admission/service.h"
#include "controller/admission/stored_specs.h"
#include "controller/admission/validate.h"

struct stored_test {
	const struct catalog *catalog; /* gives the documents and the outer bundles */
	struct catalog_bundle bundle;
	/* The digest and the JSON text of a document in the catalog that is not stored yet. */
	struct str new_sha256, new_json;
	/* The catalog before that change, or NULL. A failure that it has too does not count. */
	const struct catalog *earlier_catalog;
	const struct joint_change *joint; /* has further blobs that are not stored; may be NULL */
};

/* Runs the bundle's tests, and records the result in `validation`. Returns an error only if the
 * state cannot be read. Blocks; call on a worker without an open view. */
[[nodiscard]] enum err stored_test_run(const struct replica *replica,
    const struct stored_test *test, struct validation *validation, struct diag *diag);

/* The monitor. Call its functions on the event loop thread. */

struct test_monitor;

/* Starts the monitor, which lives until the process exits. */
struct test_monitor *test_monitor_start(struct bundle_service *service);

/* Starts no further tests. Accepts NULL. */
void test_monitor_stop(struct test_monitor *monitor);

struct test_failure {
	struct scope scope;
	uint64_t version; /* of the active bundle */
	const char *text; /* of the failed tests, or NULL */
	const char *refusal; /* why admission would refuse the bundle today, or NULL */
	const char *clashes; /* a region's packages that "*" has too (package_clashes.h), or NULL */
};

/* Gets the failure at or after *position, which starts at 0, and advances that. Returns false at
 * the end. The result is valid until the caller returns to the event loop. `monitor` may be
 * NULL. */
bool test_monitor_next_failure(const struct test_monitor *monitor, size_t *position,
    struct test_failure *ret);

/* Returns the stored specs that admission would refuse today, which are valid until the caller
 * returns to the event loop. `monitor` may be NULL. */
const struct refused_specs *test_monitor_refused_specs(const struct test_monitor *monitor);
