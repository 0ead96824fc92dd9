/* Initializes libcurl exactly once, and gives its handles the process's trust store. */
#include "base/libcurl_init.h"

#include <pthread.h>
#include <stdlib.h>

#include "base/base.h"

static bool initialized;

static void
init_once(void)
{
	initialized = curl_global_init(CURL_GLOBAL_DEFAULT) == CURLE_OK;
}

bool
libcurl_init(void)
{
	static pthread_once_t once = PTHREAD_ONCE_INIT;

	MUST(pthread_once(&once, init_once) == 0);
	return initialized;
}

void
libcurl_apply_ssl_cert_file(CURL *easy)
{
	const char *file = getenv("SSL_CERT_FILE");

	if (file == NULL || file[0] == '\0')
		return;
	MUST(curl_easy_setopt(easy, CURLOPT_CAINFO, file) == CURLE_OK);
	MUST(curl_easy_setopt(easy, CURLOPT_CAPATH, NULL) == CURLE_OK);
	MUST(curl_easy_setopt(easy, CURLOPT_PROXY_CAINFO, file) == CURLE_OK);
	MUST(curl_easy_setopt(easy, CURLOPT_PROXY_CAPATH, NULL) == CURLE_OK);
}
