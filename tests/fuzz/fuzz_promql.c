/* What a Prometheus server answers: no bytes may do harm, only a finite number
 * is one, and a refusal says why in UTF-8. */
#include <math.h>
#include <stdlib.h>

#include "metrics/promql/promql.h"
#include "net/http/http.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void
must(bool holds)
{
	if (!holds)
		abort();
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct str body = str_from((const char *)data, size);
	char why[PROMQL_WHY_MAX];
	double number = NAN;
	struct buf url = { 0 };
	enum promql_answer answer = promql_read(200, body, &number, why);

	must((answer == PROMQL_NUMBER) == (isfinite(number) != 0));
	must((why[0] == '\0') ==
	    (answer == PROMQL_NUMBER || answer == PROMQL_NOTHING));
	must(utf8_valid(str_from_c(why)));
	/* As a query it makes a URL of printable ASCII, whatever it is. */
	promql_url("http://h", body, 1, &url);
	for (size_t i = 0; i < url.len; i++)
		must(url.data[i] > ' ' && url.data[i] < 0x7f);
	buf_fini(&url);
	return 0;
}
