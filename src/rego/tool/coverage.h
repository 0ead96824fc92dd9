/* Code coverage for Rego: records which rule heads and expressions were evaluated. */
#pragma once

#include "rego/rego.h"
#include "rego/tool/result_format.h"

enum cover_pass {
	COVER_PLAIN,
	COVER_NO_INDEX, /* rule indexing off; reported as "index_excluded" */
	COVER_NO_EARLY_EXIT, /* early exit off; reported as "early_exit" */
	COVER__PASSES,
};

struct cover_set {
	struct rego_trace sink;
	struct cover *cover;
	struct map files; /* name -> struct cover_ranges */
};

struct cover {
	struct arena *arena;
	bool enabled[COVER__PASSES];
	struct cover_set sets[COVER__PASSES];
};

/* Initializes the collector with all passes enabled. The struct must not move
 * afterwards, because its trace sinks point into it. */
void cover_init(struct cover *cover, struct arena *arena);

/* Frees the collector's maps. Everything else belongs to the arena. */
void cover_fini(struct cover *cover);
/* Enables only the plain pass and the named extra passes ("index_excluded",
 * "early_exit"). Returns ERR_INVAL for any other name. */
[[nodiscard]] enum err cover_select_passes(struct cover *cover, const char *const *names, size_t n,
    struct diag *diag);

struct cover_report {
	struct str json; /* {"files": ...} */
	double percent;
	struct str missing; /* the uncovered lines, each as "\n\tfile:rows"; may be empty */
};
/* Builds the coverage report in the collector's arena. Parses the sources again
 * to find the code that was not evaluated. */
struct cover_report cover_report(struct cover *cover, const struct rego_source *sources, size_t n);
