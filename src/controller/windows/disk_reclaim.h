/* Keeps disk space free for the Raft log and snapshots, by deleting the oldest metric
 * blocks, decisions and rollups. Call all functions on the event loop thread. */
#pragma once

#include "controller/replica/replica.h"

struct disk_reclaimer;

/* Checks the disk at once, and then every second. The result lives until the process exits. */
struct disk_reclaimer *disk_reclaimer_start(const struct runtime *rt, struct replica *replica);

/* Returns the bytes deleted since the disk last had ample space. Accepts NULL. */
uint64_t disk_reclaimer_deleted_bytes(const struct disk_reclaimer *reclaimer);
