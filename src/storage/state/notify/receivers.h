/* The rows of notification receivers and of their incidents. The leader maintains
 * the incidents (controller/notify), and the state machine only stores them. */
#pragma once

#include "storage/state/state.h"

enum {
	RECEIVERS_MAX = 128,
	INCIDENT_BYTES_MAX = 4 << 10, /* encoded */
};

/* The type of the incident that ends all those which a restore or a recovery has lost. */
#define INCIDENTS_LOST_TYPE "incidents_lost"

/* A row of STATE_TABLE_RECEIVER. It also has the fields of api/row/authorship.def. */
#define RECEIVER_ROW(FIELD) \
	FIELD(region, STR, REQUIRED, "region, or * for all regions and the cluster") \
	FIELD(name, STR, REQUIRED, "unique in its region") \
	FIELD(webhook, STR, REQUIRED, "the URL, which is a secret") \
	FIELD(format, STR, REQUIRED, "a name from api/notify_formats.def") \
	FIELD(on, LIST, OPTIONAL, "names of categories; absent for all") \
	FIELD(regional, BOOL, OPTIONAL, "added by a user who is not an admin of all regions") \
	FIELD(created, U64, REQUIRED, "revision of the first write") \
	FIELD(revision, U64, REQUIRED, "revision of the last write by a user") \
	FIELD(delivery, MAP, OPTIONAL, "a receiver_delivery")
WIRE_STRUCT(receiver_row, RECEIVER_ROW)

#define RECEIVER_DELIVERY(FIELD) \
	FIELD(time, I64, OPTIONAL, "of the last accepted message, in Unix ns") \
	FIELD(error, STR, OPTIONAL, "why the last attempt failed") \
	FIELD(failing, BOOL, OPTIONAL, "several attempts in a row have failed") \
	FIELD(overflow, BOOL, OPTIONAL, "some problems have no incident, for lack of room")
WIRE_STRUCT(receiver_delivery, RECEIVER_DELIVERY)

#define INCIDENT_ROW(FIELD) \
	FIELD(number, U64, REQUIRED, "orders the incidents of one receiver") \
	FIELD(problem, MAP, OPTIONAL, "a wire_problem; absent in a command to delete the row") \
	FIELD(started, I64, OPTIONAL, "Unix ns") \
	FIELD(ended, I64, OPTIONAL, "Unix ns; 0 while the problem lasts") \
	FIELD(announced, BOOL, OPTIONAL, "the receiver has accepted its start")
WIRE_STRUCT(incident_row, INCIDENT_ROW)

/* Lists the receiver's incidents in `arena`, oldest first. */
[[nodiscard]] enum err state_incidents(struct state_view *view, const struct receiver_row *receiver,
    struct arena *arena, struct value *ret, struct diag *diag);
