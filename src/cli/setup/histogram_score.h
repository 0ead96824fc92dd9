/* Tells the histogram of a service's calls from its other histograms. */
#pragma once

#include "api/row/dialect.h"

enum { LIKELY_SCORE = 13 }; /* The highest score, as of the name http_request_seconds. */

/* Returns true if the exporter is a library that has its own row in the table. */
bool is_known_library(const struct exporter *exporter);

/* Rates how likely a histogram is to time the service's calls. 0 rules it out. */
int score_histogram(const char *name, const struct exporter *exporter, bool has_status);
