/* The main() of a fuzz harness that is built without libFuzzer. Replays the
 * files and directories on the command line, or by default the harness's
 * corpus. */
#include <dirent.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/base.h"

enum { REPLAY_FILE_MAX = 16 << 20 };

int LLVMFuzzerTestOneInput(const unsigned char *data, size_t size);

static unsigned replayed;

static void
replay_file(const char *path)
{
	struct buf buf = { 0 };
	struct diag diag;

	if (file_read(path, REPLAY_FILE_MAX, &buf, &diag) != OK) {
		fprintf(stderr, "%s: %s\n", path, diag.text);
		exit(1);
	}
	(void)LLVMFuzzerTestOneInput((const unsigned char *)buf.data, buf.len);
	buf_fini(&buf);
	replayed++;
}

static void
replay_dir(const char *path)
{
	DIR *dir = opendir(path);
	struct dirent *entry;

	if (dir == NULL) {
		fprintf(stderr, "%s: no corpus\n", path);
		exit(1);
	}
	while ((entry = readdir(dir)) != NULL) {
		char file[8192];

		if (entry->d_name[0] == '.')
			continue;
		if (snprintf(file, sizeof(file), "%s/%s", path, entry->d_name) < (int)sizeof(file))
			replay_file(file);
	}
	closedir(dir);
}

static void
replay_path(const char *path)
{
	struct stat info;

	if (stat(path, &info) == 0 && S_ISDIR(info.st_mode))
		replay_dir(path);
	else
		replay_file(path);
}

int
main(int argc, char **argv)
{
	const char *srcdir = getenv("srcdir"), *name = strstr(argv[0], "fuzz_");
	int i;

	if (argc > 1) {
		for (i = 1; i < argc; i++)
			replay_path(argv[i]);
	} else if (name != NULL) {
		char path[4096];

		(void)snprintf(path, sizeof(path), "%s/tests/fuzz/corpus/%s",
		    srcdir == NULL ? "." : srcdir, name + strlen("fuzz_"));
		replay_dir(path);
	}
	printf("%u passed, 0 failed\n", replayed);
	return replayed == 0;
}
