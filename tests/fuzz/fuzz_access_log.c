/* Fuzzes the decoders for the access logs of Envoy, nginx and HAProxy, and checks that
 * decoded outcomes are in range. */
#include <stdlib.h>

#include "agent/envoy/access_log.h"
#include "agent/envoy/http_proxies.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void
must(bool condition)
{
	if (!condition)
		abort();
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct access_log_entry entry = { 0 };
	struct proxy_log_line line;
	const struct outcome *outcome = &entry.outcome;

	if (proxy_log_parse(str_from((const char *)data, size), &line))
		outcome = &line.report.outcome;
	else if (!access_log_decode_entry(str_from((const char *)data, size), false, &entry))
		return 0;
	must(outcome->error + outcome->rejected + outcome->neutral <= 1);
	must(outcome->duration_ms == -1 ||
	    (outcome->duration_ms >= 0 && outcome->duration_ms <= OUTCOME_DURATION_MAX_MS));
	must(outcome->service_ms >= 0 && outcome->service_ms <= OUTCOME_DURATION_MAX_MS);
	must(outcome->attempts <= OUTCOME_ATTEMPTS_MAX && (outcome->error || !outcome->overload));
	must(entry.target_outcome.service_ms <= OUTCOME_DURATION_MAX_MS);
	must(entry.checked_circuit.len <= size && entry.tag.len <= size);
	return 0;
}
