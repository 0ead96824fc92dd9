/* Finds notification receivers that miss messages, from the status in their rows. */
#include "storage/state/notify/receivers.h"

#include "controller/health/internal.h"

static void
check_receiver(struct health_scan *scan, const struct receiver_row *row)
{
	struct problem problem = { .region = row->region, .instance = row->name };
	struct arena *arena = scan->arena;
	struct receiver_delivery delivery;

	receiver_delivery_read(row->delivery, &delivery);
	if (delivery.failing) {
		problem.type = PROBLEM_RECEIVER_FAILING;
		problem.summary = arena_printf(arena, "Notifications to " STR_FMT " fail",
		    STR_ARG(row->name));
		problem.cause = arena_strndup(arena, delivery.error.p, delivery.error.len);
		problem.remedy =
		    "Repair the webhook, or replace its URL with regent notify add. Its messages "
		    "are kept and retried.";
		problem.command = arena_printf(arena, "regent notify test " STR_FMT "%s",
		    STR_ARG(row->name),
		    str_eq_c(row->region, "*") ?
			"" :
			arena_printf(arena, " --region " STR_FMT, STR_ARG(row->region)));
		problem_add(scan, &problem);
	}
	if (delivery.overflow) {
		problem.type = PROBLEM_RECEIVER_OVERFLOW;
		problem.summary = arena_printf(arena, "Some problems are not sent to " STR_FMT,
		    STR_ARG(row->name));
		problem.cause = "The receiver has too many open or undelivered incidents.";
		problem.remedy =
		    "Resolve the other problems, or divide them among several receivers with --on "
		    "and --region.";
		problem.command = "regent status";
		problem_add(scan, &problem);
	}
}

void
health_check_receivers(struct health_scan *scan)
{
	struct receiver_row row;
	struct value rows;

	if (state_list(scan->view, STATE_TABLE_RECEIVER, NULL, scan->arena, &rows, NULL) != OK)
		return;
	for (uint32_t i = 0; i < rows.len; i++) {
		receiver_row_read(rows.items[i], &row);
		check_receiver(scan, &row);
	}
}
