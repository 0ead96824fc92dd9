/* The result of a backtest, as the controller sends it to `regent policy replay`. */
#pragma once

#include "decision/backtest/backtest.h"

enum { /* These keep a result within one message. Targets that differ longest have priority. */
	BACKTEST_CHARTS_MAX = 200, /* Targets with the `points` of both policies. */
	BACKTEST_REASONS_MAX = 5000, /* Targets with the reasons for their divergences. */
};

struct backtest_result {
	const struct backtest_target *targets; /* Without the internal fields. */
	size_t n_targets;
	struct backtest_coverage coverage;
	unsigned period_s;
	bool has_circuits; /* They took part. */
	bool timed_out; /* The time limit ended the replay at coverage.to_s. */
};

/* Appends the result of a finished backtest as MessagePack. */
void backtest_result_encode(const struct backtest *backtest, bool has_circuits, struct buf *out);

/* Decodes an untrusted result in `arena`. Returns ERR_SYNTAX or ERR_LIMIT if it is malformed. */
[[nodiscard]] enum err backtest_result_decode(struct arena *arena, struct str bytes,
    struct backtest_result *ret, struct diag *diag);

/* Lists in `arena` the targets whose counts differ, longest divergence first, and returns their
 * number. */
size_t backtest_find_divergent(struct arena *arena, const struct backtest_target targets[],
    size_t n_targets, const struct backtest_target ***ret);
