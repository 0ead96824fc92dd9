/* Calibration loop: a machine-independent unit for benchmark thresholds.
 *
 * A time in nanoseconds depends on the machine and its other load. A fixed
 * workload that runs between the measurements, in the same process and on the
 * same core, is slowed down equally, so results are expressed as multiples of
 * it. One loop takes about 5 us on a 2023 processor. */
#pragma once

#include <stddef.h>

/* Runs the workload once: arithmetic with L2 cache accesses and unpredictable
 * branches. */
void calibrate_loop(void);
/* Returns the current CPU time of one loop in nanoseconds, as the median of
 * several samples. */
double calibrate_ns(void);

/* Measurements, each paired with a calibration taken right after it. Initialize
 * it to zero. */
struct calibrated_samples {
	double ns[64], loops[64];
	size_t n;
};

/* Records a measurement and calibrates it. Ignores it if the arrays are full. */
void calibrated_add(struct calibrated_samples *c, double ns);
/* Returns the median in nanoseconds, sorting the samples. There must be at
 * least one. */
double calibrated_ns(struct calibrated_samples *c);

/* Returns the median in calibration loops, sorting the samples. */
double calibrated_loops(struct calibrated_samples *c);

/* A thread that runs one loop per request on a socket. A round trip to it is a
 * lower bound for a request to another process. */
struct calibrate_echo;

/* Starts the thread. Aborts on failure. */
struct calibrate_echo *calibrate_echo_new(void);

/* Stops the thread and frees it. */
void calibrate_echo_free(struct calibrate_echo *echo);
/* Sends one request and waits for the response. */
void calibrate_round_trip(struct calibrate_echo *echo);
