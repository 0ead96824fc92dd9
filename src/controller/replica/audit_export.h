/* Writes each committed audit record to the process log and to the optional
 * export sink. Call all functions on the event loop thread. */
#pragma once

#include "controller/replica/replica.h"

struct audit_export;

/* Starts after the last record that this member wrote. The exporter lives until
 * the process exits. Fails like decision_log_new(). */
[[nodiscard]] enum err audit_export_start(const struct runtime *rt, struct replica *replica,
    struct audit_export **ret, struct diag *diag);

/* Flushes the sink and stores the position. */
void audit_export_stop(struct audit_export *exporter);
