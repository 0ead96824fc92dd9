/* Outlier detection: finds a replica that fails most of its calls, or is many times slower, while
 * its peers are well. Two can fail at once. The functions are pure. */
#pragma once

#include "metrics/replica/replica_calls.h"

enum outlier_kind {
	OUTLIER_NONE,
	/* It fails far more calls than its peers, but not most. One that fails all of them looks
	 * like this for the first half of a window. */
	OUTLIER_FAILS_SOME,
	OUTLIER_FAILS,
	OUTLIER_IS_SLOW,
};

struct outlier {
	enum outlier_kind kind; /* With OUTLIER_NONE, the other fields are zero. */
	struct replica_calls replica; /* It borrows the summary's names. */
	struct replica_counts peers;
	uint32_t n_peers;
	bool is_one_of_two; /* Another replica fails too, and does not count as a peer. */
};

/* Returns the outlier of `summary`. The replica `known` has been one already, and needs fewer calls
 * to remain one. It also comes first of two. That name may be empty. */
struct outlier outlier_find(const struct replica_summary *summary, struct str known);

/* Returns true if few calls fail on the replicas other than `name`, or if the summary is empty. */
bool outlier_peers_are_well(const struct replica_summary *summary, struct str name);

/* Returns the number of listed replicas that clearly fail most of their calls, if there are others
 * and those are well; otherwise 0. They are the first of the list. Stores the others' sum. */
size_t outlier_count_failing(const struct replica_summary *summary,
    struct replica_counts *ret_peers);

/* Returns true if any replica fails most of its calls, however few those are. */
bool outlier_any_fails(const struct replica_summary *summary);
