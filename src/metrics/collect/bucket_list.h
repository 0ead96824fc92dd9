/* Builds the cumulative buckets of a pushed histogram from its counts, in ascending order. */
#pragma once

#include "metrics/collect/push_receiver.h"

struct bucket_list {
	struct bucket items[PUSH_BUCKETS_MAX];
	size_t n;
};

/* Appends a bucket with `count` further samples up to `le`. Returns false if the list is full. */
bool bucket_list_add(struct bucket_list *list, double le, double count);

/* Appends the bucket (2^(index / 2^scale), 2^((index + 1) / 2^scale)], unless it is empty. A
 * coarser scale shares every second bound exactly, so increases stay correct after downscaling.
 * Returns false if the list is full. */
bool bucket_list_add_exponential(struct bucket_list *list, int scale, int64_t index, double count);
