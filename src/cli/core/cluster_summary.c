/* Formats the one-line cluster health summary from a dashboard overview. */
#include "cli/core/cluster_summary.h"

#include <inttypes.h>

#define COUNTS(FIELD) \
	FIELD(leader, U64, OPTIONAL, "member ID; 0 if there is no leader") \
	FIELD(members, U64, OPTIONAL, "number of members") \
	FIELD(members_down, U64, OPTIONAL, "number of members that are down") \
	FIELD(agents, U64, OPTIONAL, "number of registered agents") \
	FIELD(reporting, U64, OPTIONAL, "number of agents that report")
WIRE_STRUCT(counts, COUNTS)

void
cluster_summary_write(struct value overview, struct buf *out)
{
	struct counts counts;

	counts_read(overview, &counts);
	if (counts.leader == 0)
		buf_add_c(out, "no leader");
	else
		buf_printf(out, "leader %" PRIu64, counts.leader);
	buf_printf(out, ", %" PRIu64 "/%" PRIu64 " members up",
	    counts.members - MIN(counts.members_down, counts.members), counts.members);
	/* A user with a role in only a namespace cannot see agents. */
	if (counts.agents != 0)
		buf_printf(out, ", %" PRIu64 "/%" PRIu64 " agents reporting", counts.reporting,
		    counts.agents);
}
