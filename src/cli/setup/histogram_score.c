/* Scores a histogram by its exporter, or else by the words in its name. */
#include "cli/setup/histogram_score.h"

/* A proxy's row matches all of its metrics, and the last row matches any name. */
bool
is_known_library(const struct exporter *exporter)
{
	return !exporter->is_proxy && exporter[1].title != NULL;
}

int
score_histogram(const char *name, const struct exporter *exporter, bool has_status)
{
	static const struct {
		const char *word;
		int score;
	} words[] = { { "http", 4 }, { "rpc", 4 }, { "server", 4 }, { "request", 4 },
		{ "response", 1 }, { "api", 1 }, { "handl", 1 }, { "latency", 1 } };
	int score = 0;

	if (exporter->histogram != NULL && strcmp(name, exporter->histogram) != 0)
		return 0;
	if (is_known_library(exporter))
		return LIKELY_SCORE;
	for (size_t i = 0; i < ARRAY_LEN(words); i++)
		score += strstr(name, words[i].word) != NULL ? words[i].score : 0;
	if (score == 0 && !has_status)
		return 0; /* It times something else, such as a backup. */
	return MIN(1 + score + (strstr(name, "seconds") != NULL ? 4 : 0), (int)LIKELY_SCORE);
}
