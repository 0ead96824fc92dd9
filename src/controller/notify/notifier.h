/* Notifications: one message to each receiver when an incident starts, and one when
 * it ends.
 *
 * The leader compares the health model's problems with each receiver's incidents
 * (outbox.h). It commits a change, sends the message, and commits the acknowledgment,
 * so the next leader repeats at most the message that was in flight. Other members
 * report only that they have no leader. Everything runs on the event loop thread. */
#pragma once

#include "controller/health/health.h"

struct notifier;

/* Starts delivery and registers the commands. The notifier lives until the process
 * exits, and starts nothing once the runtime is stopping. */
struct notifier *notifier_start(const struct runtime *rt, struct replica *replica, struct rpc *rpc,
    struct health *health);
