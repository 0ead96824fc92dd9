/* Finding libcurl. */
#include "fetch/curl.h"

#include <pthread.h>

static struct curl functions;
LIBRARY(libcurl, "libcurl.so.4", functions, CURL_FUNCTIONS);
static bool found;

static void
find(void)
{
	found = library_load(&libcurl, NULL) == OK &&
	    functions.global_init(CURL_GLOBAL_DEFAULT) == CURLE_OK;
}

const struct curl *
curl_find(struct diag *diag)
{
	static pthread_once_t once = PTHREAD_ONCE_INIT;

	MUST(pthread_once(&once, find) == 0);
	if (found)
		return &functions;
	IGNORED(err_set(diag, ERR_EVAL,
	    "this machine has no libcurl: install libcurl4"));
	return NULL;
}
