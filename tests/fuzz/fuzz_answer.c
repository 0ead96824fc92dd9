/* The agent's answer to a question: no bytes may do harm to the application. */
#include <stdlib.h>

#include "libregent/circuit/response_parser.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct scan_answer answer;

	if (scan_answer(str_from((const char *)data, size), &answer) &&
	    (memchr(answer.reason, '\0', sizeof(answer.reason)) == NULL ||
	    !utf8_valid(str_from_c(answer.reason)) ||
	    answer.retry_after_ms < 0))
		abort();
	return 0;
}
