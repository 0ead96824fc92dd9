/* Measures the part of the node status that controllers and agents have in common. */
#include "daemon/host_status.h"

#include <sys/statvfs.h>

#include "base/utf8.h"
#include "daemon/reload.h"

enum { RELOAD_ERROR_BYTES_MAX = 300 };

struct value
host_status_read(const char *data_dir, const struct pki *pki, struct arena *arena)
{
	struct value_pair *pairs = arena_array(arena, 7, sizeof(*pairs));
	struct statvfs disk;
	int64_t until_ns;
	bool is_expiring;
	size_t n = 0;

	if (data_dir != NULL && statvfs(data_dir, &disk) == 0) {
		/* Without a free inode, no space can be used. Some file systems count none. */
		uint64_t blocks = disk.f_files != 0 && disk.f_favail == 0 ? 0 : disk.f_bavail;

		pairs[n++] = (struct value_pair){ value_string_c("disk_free"),
			value_int((int64_t)(blocks * disk.f_frsize)) };
		pairs[n++] = (struct value_pair){ value_string_c("disk_size"),
			value_int((int64_t)((uint64_t)disk.f_blocks * disk.f_frsize)) };
	}
	if (pki != NULL) {
		pairs[n++] = (struct value_pair){ value_string_c("certificate_until"),
			value_int(pki_until_ns(pki)) };
		pairs[n++] = (struct value_pair){ value_string_c("certificate_expiring"),
			value_bool(pki_needs_renewal(pki, clock_wall_ns())) };
	}
	if (pki != NULL && pki_issuer_expiry(pki, clock_wall_ns(), &until_ns, &is_expiring)) {
		pairs[n++] = (struct value_pair){ value_string_c("issuer_until"),
			value_int(until_ns) };
		pairs[n++] = (struct value_pair){ value_string_c("issuer_expiring"),
			value_bool(is_expiring) };
	}
	if (config_reload_error()[0] != '\0') {
		char *error = arena_printf(arena, "%.*s", RELOAD_ERROR_BYTES_MAX,
		    config_reload_error());

		utf8_sanitize(error);
		pairs[n++] = (struct value_pair){ value_string_c("reload_error"),
			value_string_c(error) };
	}
	return value_object_from(pairs, n);
}
