/* An example of libregent: a decision for each line of standard input.
 *
 *	decide POLICY QUERY
 *
 * POLICY is a file of Rego, or a bundle: a folder or a .tar.gz. Each line of
 * standard input is an input document, in JSON, and what QUERY says of it goes
 * to standard output as a line of JSON; an undefined one is an empty line. What is
 * wrong goes to standard error, and then the exit status is 1.
 *
 *	cc decide.c $(pkg-config --cflags --libs regent) */
#include <regent/rego.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { STATUS_USAGE = 64, POLICY_MAX = 1 << 20 };

static int
complain(const struct regent_errors *errors)
{
	fprintf(stderr, "decide: %s\n", regent_errors_text(errors));
	return 1;
}

/* The text of a module; NULL with a message where it cannot be read. */
static char *
read_file(const char *path, size_t *ret_len)
{
	FILE *file = fopen(path, "rb");
	char *text = malloc(POLICY_MAX);

	if (file == NULL || text == NULL) {
		perror(path);
		free(text);
		text = NULL;
	} else {
		*ret_len = fread(text, 1, POLICY_MAX, file);
	}
	if (file != NULL)
		fclose(file);
	return text;
}

static int
open_policy(const char *path, struct regent_policy **ret,
    struct regent_errors **errors)
{
	struct regent_module module = { .file = path };
	size_t len = strlen(path);
	enum regent_status status;
	char *text;

	if (len < 5 || strcmp(path + len - 5, ".rego") != 0)
		return regent_policy_open(path, NULL, ret, errors) ==
		    REGENT_OK ? 0 : complain(*errors);
	text = read_file(path, &module.len);
	if (text == NULL)
		return 1;
	module.text = text;
	status = regent_policy_new(&module, 1, NULL, ret, errors);
	free(text);
	return status == REGENT_OK ? 0 : complain(*errors);
}

static int
decide(struct regent_eval *eval, const struct regent_query *query,
    const char *line, size_t len)
{
	const char *json;

	if (regent_eval_set_input_json(eval, line, len) != REGENT_OK ||
	    regent_eval_run(eval, query) != REGENT_OK)
		return complain(regent_eval_errors(eval));
	json = regent_value_to_json(regent_eval_memory(eval),
	    regent_eval_result(eval), NULL);
	puts(json != NULL ? json : "");
	return 0;
}

int
main(int argc, char **argv)
{
	struct regent_policy *policy = NULL;
	struct regent_query *query = NULL;
	struct regent_eval *eval = regent_eval_new();
	struct regent_errors *errors = NULL;
	char *line = NULL;
	size_t size = 0;
	ssize_t len;
	int status;

	if (argc != 3) {
		fprintf(stderr, "usage: decide POLICY QUERY < INPUTS\n");
		regent_eval_free(eval);
		return STATUS_USAGE;
	}
	status = open_policy(argv[1], &policy, &errors);
	if (status == 0 && regent_query_new(policy, argv[2], &query,
	    &errors) != REGENT_OK)
		status = complain(errors);
	regent_eval_set_batch(eval, true);
	while (query != NULL && (len = getline(&line, &size, stdin)) > 0)
		if (decide(eval, query, line, (size_t)len) != 0)
			status = 1;
	free(line);
	regent_errors_free(errors);
	regent_eval_free(eval);
	regent_query_free(query);
	regent_policy_free(policy);
	return status;
}
