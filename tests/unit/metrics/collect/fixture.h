/* An owner of sources that keeps what it is told. */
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
	struct signal_sums sums; /* all together */
	struct hist latency;
	uint64_t replicas, ready;
	double gauge; /* by name, the last; and how often it was told */
	size_t n_gauges;
	size_t takes;
};

struct gather {
	struct source_owner owner;
	struct gather_name names[GATHER_NAMES_MAX];
	size_t n_names;
	const char *unknown; /* a name that nobody knows */
	uint64_t fates[SOURCE_FATE__COUNT];
	struct {
		char what[32];
		double value;
	} facts[GATHER_FACTS_MAX]; /* the last of each */
	size_t n_facts;
};

void gather_init(struct gather *gather);
/* All zero where nothing was said of it. */
const struct gather_name *gather_get(const struct gather *gather,
    const char *name);
/* -1 where it was never told. */
double gather_fact(const struct gather *gather, const char *what);
/* Rules of YAML text; fails the test where they are refused. */
struct source_rules gather_rules(struct arena *arena, const char *yaml,
    double unit_us);
struct value gather_yaml(struct arena *arena, const char *yaml);
