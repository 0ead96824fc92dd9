/* What applications post: checked as a whole before any of it counts. */
#pragma once

#include "agent/internal.h"

enum {
	INTAKE_OUTCOMES_MAX = 10000, /* of one request */
	INTAKE_PER_S_MAX = 50000, /* outcomes and signals in a second */
	INTAKE_FEW = 10, /* of one request: the last to be refused */
	INTAKE_REPLICAS_MAX = 100000,
	INTAKE_DEPTH_MAX = 8, /* of the JSON */
	INTAKE_UNKNOWN_MAX = 10, /* unknown names that an answer lists */
};

/* The fields of one outcome and of a signal; schema/ says the same. */
extern const struct wire_spec intake_outcome_fields[];
extern const size_t intake_outcome_n_fields;
extern const struct wire_spec intake_signal_fields[];
extern const size_t intake_signal_n_fields;

/* The key of a target's signals: its own, or that of the service that its spec
 * names: REGION/NAMESPACE/service/SERVICE. */
struct str intake_signal_key(struct arena *arena, struct str key,
    const struct row_target *row);

/* The name of a circuit's instance; "" = of the circuit itself. */
struct str intake_instance(struct arena *arena, struct str name,
    struct str instance);

/* How calls ended, as somebody says. */
struct intake_said {
	enum row_object object; /* that it is about, and its name: */
	struct str name, instance;
	struct outcome outcome;
	bool has_generation;
	uint64_t generation; /* that let them through, or denied them */
};

/* Counts it. ERR_BUSY: too much for one second, and nothing was counted. */
MUST_CHECK enum err intake_take(struct agent *agent, struct arena *arena,
    const struct intake_said *said, size_t n, int64_t now_ns,
    struct diag *diag);

/* Take a body and give what the answer says, in `arena`. ERR_SYNTAX, ERR_INVAL,
 * ERR_LIMIT name the field; ERR_BUSY: too much for one second. Nothing was
 * counted then. */
MUST_CHECK enum err intake_outcomes(struct agent *agent, struct arena *arena,
    struct str body, int64_t now_ns, struct value *ret, struct diag *diag);
MUST_CHECK enum err intake_signals(struct agent *agent, struct arena *arena,
    struct str body, int64_t now_ns, struct value *ret, struct diag *diag);
