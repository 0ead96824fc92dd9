/* libregent example: evaluates a query for each line of standard input.
 *
 *   eval_stdin POLICY QUERY
 *
 * POLICY is a Rego file, a bundle directory or a .tar.gz bundle. Each input
 * line is a JSON document. Each result is printed as a line of JSON, or as an
 * empty line if it is undefined. Errors go to standard error and set the exit
 * status to 1.
 *
 *   cc eval_stdin.c $(pkg-config --cflags --libs regent) */
#include <regent/rego.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { STATUS_USAGE = 64, POLICY_MAX = 1 << 20 };

static int
print_errors(const struct regent_errors *errors)
{
	fprintf(stderr, "eval_stdin: %s\n", regent_errors_text(errors));
	return 1;
}

/* Reads a file into a malloc() buffer. Prints an error and returns NULL on failure. */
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
open_policy(const char *path, struct regent_policy **ret, struct regent_errors **errors)
{
	struct regent_module module = { .file = path };
	size_t len = strlen(path);
	enum regent_status status;
	char *text;

	if (len < 5 || strcmp(path + len - 5, ".rego") != 0)
		return regent_policy_open(path, NULL, ret, errors) == REGENT_OK ?
		    0 :
		    print_errors(*errors);
	text = read_file(path, &module.len);
	if (text == NULL)
		return 1;
	module.text = text;
	status = regent_policy_new(&module, 1, NULL, ret, errors);
	free(text);
	return status == REGENT_OK ? 0 : print_errors(*errors);
}

static int
eval_line(struct regent_eval *eval, const struct regent_query *query, const char *line, size_t len)
{
	const char *json;

	if (regent_eval_set_input_json(eval, line, len) != REGENT_OK ||
	    regent_eval_run(eval, query) != REGENT_OK)
		return print_errors(regent_eval_errors(eval));
	json = regent_value_to_json(regent_eval_memory(eval), regent_eval_result(eval), NULL);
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
		fprintf(stderr, "usage: eval_stdin POLICY QUERY < INPUTS\n");
		regent_eval_free(eval);
		return STATUS_USAGE;
	}
	status = open_policy(argv[1], &policy, &errors);
	if (status == 0 && regent_query_new(policy, argv[2], &query, &errors) != REGENT_OK)
		status = print_errors(errors);
	regent_eval_set_batch(eval, true);
	while (query != NULL && (len = getline(&line, &size, stdin)) > 0)
		if (eval_line(eval, query, line, (size_t)len) != 0)
			status = 1;
	free(line);
	regent_errors_free(errors);
	regent_eval_free(eval);
	regent_query_free(query);
	regent_policy_free(policy);
	return status;
}
