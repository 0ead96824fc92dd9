/* The interface between the notifier and its admin commands. */
#pragma once

#include "controller/notify/message.h"
#include "controller/notify/notifier.h"

extern const struct rpc_command notify_commands[];

/* Returns the controller's current configuration. */
const struct controller_config *notifier_config(const struct notifier *notifier);

/* Sends a test message to the receiver "REGION/NAME", and responds with the outcome. */
void notifier_test(struct notifier *notifier, const char *key, struct request *request);
