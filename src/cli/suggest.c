/* Suggestions for an unknown command: matches the typed words, in any order, against the name
 * and the summary of every command. */
#include "base/typo_suggest.h"
#include "cli/help.h"

enum {
	TERMS_MAX = 4, /* as in the longest name, "auth signing-key delete" */
	SHOWN_MAX = 10,
	SCORE_PER_TERM = TERMS_MAX * MATCH_EXACT + 1, /* One more term beats closer matches. */
};

#define SEPARATORS " -"

struct terms {
	struct str items[TERMS_MAX];
	size_t n;
};

/* Splits the words that precede the first flag. */
static struct terms
split_terms(const char *const *words, size_t n)
{
	struct terms terms = { 0 };

	for (size_t i = 0; i < n && words[i][0] != '-'; i++) {
		for (const char *p = words[i]; *p != '\0' && terms.n < TERMS_MAX;) {
			size_t len = strcspn(p, SEPARATORS);

			terms.items[terms.n++] = str_from(p, len);
			p += len + strspn(p + len, SEPARATORS);
		}
	}
	return terms;
}

/* Scores the terms up to the first that does not match, which is presumably an argument. */
static size_t
score_command(const struct terms *typed, const struct command *command)
{
	const struct terms name = split_terms(&command->name, 1);
	size_t score = 0;

	for (size_t i = 0; i < typed->n; i++) {
		enum name_match best = MATCH_NONE;

		for (size_t k = 0; k < name.n; k++) {
			enum name_match match = name_match(typed->items[i], name.items[k],
			    command->summary);

			best = MAX(best, match);
		}
		if (best == MATCH_NONE)
			break;
		score += (size_t)SCORE_PER_TERM + best;
	}
	return score;
}

/* If each command of the group needs an argument, the word after the group's `n_known` words is
 * presumably that. Appends those commands with it, or returns false. */
static bool
suggest_subcommands(const char *const *words, size_t n_known, struct buf *out)
{
	struct buf group = { 0 };
	size_t start = out->len;
	bool needs_argument = n_known != 0 && words[n_known][0] != '-';

	for (size_t i = 0; i < n_known; i++)
		buf_printf(&group, "%s ", words[i]);
	for (size_t i = 0; needs_argument && commands[i] != NULL; i++) {
		if (!str_starts_with(str_from_c(commands[i]->name), buf_str(&group)))
			continue;
		needs_argument = commands[i]->args_min != 0;
		buf_printf(out, "%s regent %s %s", out->len == start ? "; did you mean" : " or",
		    commands[i]->name, words[n_known]);
	}
	buf_fini(&group);
	buf_add_byte(out, '?');
	if (!needs_argument)
		out->len = start;
	return needs_argument;
}

bool
help_suggest(const char *const *words, size_t n, size_t n_known, struct buf *out)
{
	const struct terms typed = split_terms(words, n);
	const struct command *shown[SHOWN_MAX];
	size_t best = 0, n_shown = 0;

	for (size_t i = 0; commands[i] != NULL; i++) {
		size_t score = score_command(&typed, commands[i]);

		best = MAX(best, score);
	}
	if (best / SCORE_PER_TERM <= split_terms(words, n_known).n)
		return n_known < n && suggest_subcommands(words, n_known, out);
	/* Show the commands that match as many terms as the best one, the closest first. */
	for (size_t score = best; score % SCORE_PER_TERM != 0; score--)
		for (size_t i = 0; commands[i] != NULL && n_shown < SHOWN_MAX; i++)
			if (score_command(&typed, commands[i]) == score)
				shown[n_shown++] = commands[i];
	if (n_shown == 1) {
		buf_printf(out, "; did you mean %s?", shown[0]->name);
		return true;
	}
	buf_add_c(out, "; did you mean one of these?\n");
	help_add_list(shown, n_shown, 0, out);
	out->len--; /* The caller ends the last line. */
	return true;
}
