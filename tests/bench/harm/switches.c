/* Sets and reads the switches of decision/ablation.h by the names of their rules. */
#include "switches.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>

#include "base/invariant.h"

static const char *const ids[] = {
#define RULE(id, ...) #id,
#include "decision/ablation.def"
};

static struct ablation switches;

static size_t
find_rule(const char *name, size_t len)
{
	for (size_t i = 0; i < ARRAY_LEN(ids); i++)
		if (strlen(ids[i]) == len && strncasecmp(ids[i], name, len) == 0)
			return i;
	fprintf(stderr, "unknown rule %.*s: see src/decision/ablation.def\n", (int)len, name);
	exit(2);
}

void
switches_init(int *argc, char ***argv)
{
	const char *names = "";

	if (*argc > 2 && strcmp((*argv)[1], "--without") == 0) {
		names = (*argv)[2];
		*argc -= 2;
		*argv += 2;
	}
	while (*names != '\0') {
		size_t len = strcspn(names, ",");

		switches.is_off[find_rule(names, len)] = true;
		names += len + (names[len] == ',');
	}
	/* An invariant can rest on the rule that is off. */
	invariants_enabled = memchr(switches.is_off, true, sizeof(switches.is_off)) == NULL;
	ablation = &switches;
}

void
switches_print_acted(void)
{
	const char *separator = "";

	printf("\"acted\": [");
	for (size_t i = 0; i < ARRAY_LEN(ids); i++) {
		if (!switches.has_acted[i])
			continue;
		switches.has_acted[i] = false;
		printf("%s\"", separator);
		for (const char *c = ids[i]; *c != '\0'; c++)
			putchar(tolower((unsigned char)*c));
		putchar('"');
		separator = ", ";
	}
	printf("], ");
}
