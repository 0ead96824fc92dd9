/* Which endpoint is it? The same configuration on every node has the same URLs,
 * and 127.0.0.1 is another one on each. */
#include <sys/stat.h>

#include "net/http/http.h"
#include "metrics/collect/internal.h"

enum { PLAIN_MAX = 160 }; /* bytes of the URL in the name */

/* Of this boot and network namespace: containers of one machine differ. */
static void
add_here(struct buf *buf)
{
	struct stat st = { 0 };

	if (file_read("/proc/sys/kernel/random/boot_id", 64, buf, NULL) != OK)
		buf_add_c(buf, "no boot");
	IGNORE_RESULT(stat("/proc/self/ns/net", &st));
	buf_printf(buf, " %llu", (unsigned long long)st.st_ino);
}

/* What may speak of that one: other rules change nothing of what it is told. */
static void
add_rules(const struct source_place *place, enum row_object object,
    struct str name, struct buf *buf)
{
	for (size_t i = 0; i < place->rules.n; i++) {
		const struct source_rule *rule = &place->rules.items[i];

		if (rule->object == object && (str_eq(rule->to, name) ||
		    str_find(rule->to, STR("$"), 0) >= 0))
			value_to_msgpack(place->list.items[i], buf);
	}
}

void
source_endpoint(const struct source_place *place, enum row_object object,
    struct str name, struct buf *ret)
{
	char hex[SHA256_HEX_SIZE];
	struct buf plain = { 0 }, all = { 0 };
	bool here = http_url_is_local(place->url);

	http_url_plain(place->url, &plain, &all);
	add_rules(place, object, name, &all);
	if (here)
		add_here(&all);
	else
		buf_printf(&all, "%.3f", place->started);
	sha256_hex(all.data, all.len, hex);
	buf_clear(ret);
	if (place->started == 0 && !here)
		buf_add_byte(ret, SIGNAL_UNSURE);
	buf_printf(ret, "%.*s #%.16s", (int)MIN(plain.len, (size_t)PLAIN_MAX),
	    buf_cstr(&plain), hex);
	buf_fini(&plain);
	buf_fini(&all);
}
