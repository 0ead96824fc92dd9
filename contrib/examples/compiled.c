/* An example of libregent: a policy that is a part of the program.
 *
 *	regent build -t c -e shop/allow -o shop.c DIR
 *	cc compiled.c shop.c $(pkg-config --cflags --libs regent)
 *
 * Each line of standard input is an input document, in JSON, and the decision for
 * it goes to standard output. What is wrong goes to standard error, and then the exit
 * status is 1. */
#include <regent/rego.h>
#include <stdio.h>
#include <string.h>

enum { LINE_MAX_BYTES = 1 << 16 };

extern const struct regent_compiled shop_rules; /* in shop.c */

static int
complain(const struct regent_errors *errors)
{
	fprintf(stderr, "compiled: %s\n", regent_errors_text(errors));
	return 1;
}

/* The decision of the policy in shop.c, or NULL. */
static struct regent_query *
open_query(void)
{
	struct regent_policy *policy = NULL;
	struct regent_query *query = NULL;
	struct regent_errors *errors = NULL;

	if (regent_policy_from_compiled(&shop_rules, NULL, &policy, &errors) !=
		REGENT_OK ||
	    regent_query_new(policy, "data.shop.allow", &query, &errors) !=
		REGENT_OK)
		complain(errors);
	regent_errors_free(errors);
	regent_policy_free(policy); /* the query keeps it */
	return query;
}

int
main(void)
{
	static char line[LINE_MAX_BYTES];
	struct regent_query *query = open_query();
	struct regent_eval *eval;
	int status = 0;

	if (query == NULL)
		return 1;
	eval = regent_eval_new();
	while (fgets(line, sizeof(line), stdin) != NULL) {
		if (regent_eval_set_input_json(eval, line, strlen(line)) ==
			REGENT_OK &&
		    regent_eval_run(eval, query) == REGENT_OK)
			puts(regent_value_is_true(regent_eval_result(eval)) ?
				"true" :
				"false");
		else
			status = complain(regent_eval_errors(eval));
	}
	regent_query_free(query);
	regent_eval_free(eval);
	return status;
}
