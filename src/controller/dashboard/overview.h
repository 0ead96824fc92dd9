/* What the dashboard asks for, as commands that any member takes. viewer.c serves them
 * over HTTP, and says what the answers look like. */
#pragma once

#include "controller/internal.h"

enum {
	BOARD_FRESH_MS = 900, /* an answer is given again for so long */
	BOARD_KEPT_MAX = 32, /* answers */
	BOARD_NEEDS_MAX = 80, /* of `now`; the others are counted */
	BOARD_MARKS_MAX = 40, /* the same */
	BOARD_HELD_MAX = 1000, /* objects that operators hold */
	BOARD_PAGE_MAX = 100, /* objects, */
	BOARD_PAGE_POINTS = 130, /* and the points of their lines */
	BOARD_PAGE_OLDER = 8, /* decisions of each from before this leader */
	BOARD_POINTS_MAX = 1080, /* of one object's, */
	BOARD_OLDER = 200, /* and its decisions; */
	BOARD_PAST_S = 7 * 24 *
	    3600, /* where older ones are asked for, so far back */
	BOARD_PAST_MAX = 5000, /* and so many */
	BOARD_SILENT_MS = 5000, /* of a member that is away */
	BOARD_REPORT_MS = 10000, /* of an agent that does not report */
	SHELF_TEXT_MAX = 4 << 20, /* bytes of a bundle's files */
	SHELF_ODD_MAX = 50, /* agents that are told by name */
};

/* At the leader, which alone knows what its ticks came to. */
void board_now(struct request *request);
void board_objects(struct request *request);
void board_history(struct request *request);

/* The answers that are given again; NULL is fine. */
void board_free(struct board *board);

/* -- who sees what ------------------------------------------------------------ */

struct board_sight {
	struct state_view *view;
	struct str who; /* whose roles count; "" = all regions are seen */
};
/* Is the region seen? `sight` is a struct board_sight. */
bool board_sees(void *sight, struct str region);

/* Of an object's key, or of what else the audit is about. */
struct str board_region(struct str key);

/* -- marks.c: what was done just before --------------------------------------- */

/* What people did to objects and bundles, by the audit from its row `first` on: marks of
 * a time line, the newest first. Sets the number of the next row. */
MUST_CHECK enum err marks_read(struct board_sight *sight, struct arena *arena,
    uint64_t first, struct value *ret, uint64_t *ret_next, struct diag *diag);

/* -- shelf.c: bundles and agents, at any member -------------------------------- */

void shelf_bundles(struct request *request);
void shelf_files(struct request *request);
void shelf_agents(struct request *request);
