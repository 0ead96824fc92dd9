/* What the bundle of a namespace may contain.
 *
 * The evaluator and every agent of the region compile the bundles of all its teams, so each must
 * be small. Entry points, authorization and the OPA API never come from a namespace, so a package
 * that no rule uses would silently have no effect. */
#pragma once

#include "api/catalog.h"
#include "opa/bundle/bundle.h"

enum {
	NAMESPACE_FILES_MAX = 200,
	NAMESPACE_UNPACKED_MAX = 1 << 20, /* Bytes of all files, including tests and data. */
	NAMESPACE_POLICY_BYTES_MAX = 128 << 10, /* Of Rego, without the tests. */
	NAMESPACE_DEFINITIONS_MAX = 500, /* Rules and functions, without the tests. */
	/* The sizes above leave loopholes, such as YAML whose aliases expand to a large value. */
	NAMESPACE_COMPILE_MS = 100, /* Of CPU time. */
	NAMESPACE_COMPILED_BYTES_MAX = 8 << 20,
	NAMESPACE_TESTS_CPU_S = 5, /* For all tests together. */
};

/* Checks the size of an archive and of its files, without parsing any. Returns ERR_LIMIT, or fails
 * like bundle_read_archive(). */
[[nodiscard]] enum err namespace_bundle_check_archive(struct str archive, struct diag *diag);

/* Checks what is known before compiling. Returns ERR_LIMIT for too much Rego, and ERR_REFUSED for
 * entry points in the manifest. */
[[nodiscard]] enum err namespace_bundle_check_sources(const struct bundle *bundle,
    struct diag *diag);

/* Returns a map whose keys, in `arena`, are the packages that Regent evaluates for targets and
 * circuits, and those that they use. `rego` is the compiled `bundle` of any scope. The caller
 * finishes the map. */
struct map bundle_used_packages(const struct bundle *bundle, const struct rego_policy *rego,
    struct arena *arena);

/* Checks `rego`, the bundle's policies without its tests. Returns ERR_LIMIT for too many
 * definitions, and ERR_REFUSED for an entry point or a package that no rule uses. */
[[nodiscard]] enum err namespace_bundle_check_packages(const struct bundle *bundle,
    const struct rego_policy *rego, struct diag *diag);

/* Returns a hint in `arena` if a rule reads a document that `external`, its data.external, lacks.
 * Otherwise returns NULL. The hint does not depend on the documents that the namespace cannot
 * read, so it reveals none. */
const char *namespace_bundle_missing_document(const struct rego_policy *rego, struct value external,
    struct arena *arena);
