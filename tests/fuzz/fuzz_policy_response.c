/* Fuzzes libregent's parser for the agent's policy check responses. A parsed
 * reason must be terminated and valid UTF-8. */
#include <stdlib.h>

#include "libregent/circuit/response_parser.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct check_response response;

	if (check_response_parse(str_from((const char *)data, size), &response) &&
	    (memchr(response.reason, '\0', sizeof(response.reason)) == NULL ||
		!utf8_valid(str_from_c(response.reason)) || response.retry_after_ms < 0))
		abort();
	return 0;
}
