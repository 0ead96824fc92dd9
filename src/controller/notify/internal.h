/* The interface between the notifier and its admin commands. */
#pragma once

#include "controller/notify/message.h"
#include "controller/notify/notifier.h"

extern const struct rpc_command notify_commands[];

/* Returns the addresses that a receiver may use. `regional` is as in receiver_row. */
const struct egress_allowlist *notifier_allowlist(const struct notifier *notifier, bool regional);

/* Sends a test message to the receiver "REGION/NAME", and responds with the outcome. */
void notifier_test(struct notifier *notifier, const char *key, struct request *request);
