/* Test fixture: a collector sink that records all updates, outcomes and metrics. */
#pragma once

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "metrics/collect/internal.h"

enum { GATHER_NAMES_MAX = 32, GATHER_FACTS_MAX = 64 };

struct gather_name {
	char name[SOURCE_NAME_MAX + 1];
	bool circuit;
	struct signal_sums sums; /* Totals over all updates. */
	struct hist latency;
	uint64_t replicas, ready;
	double gauge; /* The last custom gauge value. */
	size_t n_gauges;
	size_t takes;
};

struct gather {
	struct source_owner owner;
	struct gather_name names[GATHER_NAMES_MAX];
	size_t n_names;
	const char *unknown; /* A name that the sink rejects. */
	uint64_t fates[SOURCE_FATE__COUNT];
	struct {
		char what[32];
		double value;
	} facts[GATHER_FACTS_MAX]; /* The last value of each. */
	size_t n_facts;
};

/* Initializes an empty recorder. */
void gather_init(struct gather *recorder);
/* Returns the totals of a target or circuit; all zero if it had no update. */
const struct gather_name *gather_get(const struct gather *recorder,
    const char *name);
/* Returns the last value of a collector's own metric, or -1. */
double gather_fact(const struct gather *recorder, const char *name);
/* Parses mapping rules from YAML, failing the test on error. */
struct source_rules gather_rules(struct arena *arena, const char *yaml,
    double unit_us);

/* Parses YAML, failing the test on error. */
struct value gather_yaml(struct arena *arena, const char *yaml);
