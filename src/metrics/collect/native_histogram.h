/* Decoder for the native histograms of Prometheus remote write 1.0. */
#pragma once

#include "metrics/collect/bucket_list.h"

struct native_histogram {
	int64_t time_ms;
	double count;
	double sum; /* NAN in a staleness marker. */
	struct bucket_list buckets;
};

/* Decodes a Histogram message. Returns false if it is malformed, is a gauge, has custom bounds or
 * has too many buckets; `ret` is then unusable. */
bool native_histogram_decode(struct str message, struct native_histogram *ret);
