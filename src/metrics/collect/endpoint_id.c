/* Computes a fleet-wide identity for a scraped endpoint, for deduplication. The
 * URL is not enough, because 127.0.0.1 is a different endpoint on each node. */
#include <sys/stat.h>

#include "net/http/http.h"
#include "metrics/collect/internal.h"

enum { PLAIN_MAX = 160 }; /* URL bytes included in the ID. */

/* Appends the boot ID and the network namespace, which distinguishes containers
 * on one host. */
static void
add_host_id(struct buf *buf)
{
	struct stat st = { 0 };

	if (file_read("/proc/sys/kernel/random/boot_id", 64, buf, NULL) != OK)
		buf_add_c(buf, "no boot");
	(void)stat("/proc/self/ns/net", &st);
	buf_printf(buf, " %llu", (unsigned long long)st.st_ino);
}

/* Appends the rules that can apply to this target or circuit, so that unrelated
 * rules do not change the ID. */
static void
add_rules(const struct scrape_endpoint *endpoint, enum row_object object, struct str name,
    struct buf *buf)
{
	for (size_t i = 0; i < endpoint->list.len; i++) {
		const struct mapping_rule *rule = &endpoint->rules.items[i];

		if (rule->object == object &&
		    (str_eq(rule->to, name) || str_find(rule->to, STR("$"), 0) >= 0))
			value_to_msgpack(endpoint->list.items[i], buf);
	}
}

void
scrape_endpoint_id(const struct scrape_endpoint *endpoint, enum row_object object, struct str name,
    struct buf *ret)
{
	char hex[SHA256_HEX_SIZE];
	struct buf plain = { 0 }, all = { 0 };
	bool is_local = http_url_is_local(endpoint->url);

	http_url_normalize(endpoint->url, &plain, &all);
	add_rules(endpoint, object, name, &all);
	if (is_local)
		add_host_id(&all);
	else
		buf_printf(&all, "%.3f", endpoint->started);
	sha256_hex(all.data, all.len, hex);
	buf_clear(ret);
	if (endpoint->started == 0 && !is_local)
		buf_add_byte(ret, METRIC_ENDPOINT_AMBIGUOUS);
	buf_printf(ret, "%.*s #%.16s", (int)MIN(plain.len, (size_t)PLAIN_MAX), buf_cstr(&plain),
	    hex);
	buf_fini(&plain);
	buf_fini(&all);
}
