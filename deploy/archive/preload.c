/* A preloaded library that adapts the archive's Debian libraries to any host. They use the host's
 * data, which its administrator keeps current, and the archive's where the host has none. They
 * do not load the host's NSS modules or OpenSSL providers, which need the host's C library. */
#include <curl/curl.h>
#include <dlfcn.h>
#include <limits.h>
#include <nss.h>
#include <openssl/crypto.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static const char *const ca_files[] = {
	"/etc/ssl/certs/ca-certificates.crt", /* Debian, Ubuntu, Alpine, Arch */
	"/etc/pki/tls/certs/ca-bundle.crt", /* RHEL, Amazon Linux */
	"/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem", /* Fedora */
	"/etc/ssl/ca-bundle.pem", /* SUSE */
	"/etc/ssl/cert.pem", /* Alpine without the package ca-certificates */
	NULL,
};
static const char *const zone_files[] = { "/usr/share/zoneinfo/UTC", NULL };

static char ca_file[PATH_MAX];
static CURL *(*real_curl_easy_init)(void);

/* Returns the first of `paths` that is readable, or NULL. */
static const char *
first_readable(const char *const *paths)
{
	while (*paths != NULL && access(*paths, R_OK) != 0)
		paths++;
	return *paths;
}

/* Writes the path of a file beside this library, and returns it. */
static const char *
bundled(const char *name, char path[PATH_MAX])
{
	Dl_info self;

	if (dladdr(ca_file, &self) == 0)
		abort();
	snprintf(path, PATH_MAX, "%.*s/%s", (int)(strrchr(self.dli_fname, '/') - self.dli_fname),
	    self.dli_fname, name);
	return path;
}

__attribute__((constructor)) static void
adapt_to_host(void)
{
	const char *host_ca_file = first_readable(ca_files);
	char path[PATH_MAX];

	/* These two services are built into glibc. */
	__nss_configure_lookup("hosts", "files dns");
	__nss_configure_lookup("passwd", "files");
	/* Only the first call decides about atexit(), which src/net/sp/tls_engine.c disables. */
	OPENSSL_init_crypto(OPENSSL_INIT_NO_LOAD_CONFIG | OPENSSL_INIT_NO_ATEXIT, NULL);
	if (first_readable(zone_files) == NULL)
		setenv("TZDIR", bundled("zoneinfo", path), 0);
	if (host_ca_file != NULL)
		strcpy(ca_file, host_ca_file);
	else
		bundled("ca-certificates.crt", ca_file);
	real_curl_easy_init = dlsym(RTLD_NEXT, "curl_easy_init");
}

/* Replaces the default CA file, which is compiled into libcurl. Only libcurl uses the system's
 * authorities: Regent gives OpenSSL and GnuTLS its own. */
CURL *
curl_easy_init(void)
{
	CURL *easy = real_curl_easy_init();

	if (easy != NULL) {
		curl_easy_setopt(easy, CURLOPT_CAINFO, ca_file);
		curl_easy_setopt(easy, CURLOPT_PROXY_CAINFO, ca_file);
	}
	return easy;
}
