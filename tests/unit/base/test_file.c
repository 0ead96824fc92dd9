/* Tests file reads, atomic writes and change detection in a temporary directory. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/base.h"
#include "unit/harness.h"

static int
make_dir(void **state)
{
	char *dir = mem_strdup("/tmp/regent-test-XXXXXX");

	*state = dir;
	return mkdtemp(dir) == NULL;
}

static int
remove_dir(void **state)
{
	struct diag diag;
	enum err e = file_remove_tree(*state, &diag);

	mem_free(*state);
	return e != OK;
}

TEST_FIXTURE(make_dir, remove_dir);

static const char *
path_in(void **state, const char *name)
{
	static char path[300];

	(void)snprintf(path, sizeof(path), "%s/%s", (char *)*state, name);
	return path;
}

TEST(atomic_write_round_trips)
{
	struct buf buf = { 0 };
	struct diag diag;

	assert_int_equal(file_write_atomic(path_in(state, "f"), "one\0two", 7, &diag), OK);
	assert_int_equal(file_write_atomic(path_in(state, "f"), "three", 5, &diag), OK);
	assert_int_equal(file_read(path_in(state, "f"), 100, &buf, &diag), OK);
	assert_true(str_eq_c(buf_str(&buf), "three"));
	assert_int_not_equal(access(path_in(state, "f.new"), F_OK), 0);
	buf_fini(&buf);
}

/* Another user could plant a symbolic link in a shared directory. */
TEST(public_write_does_not_follow_planted_symlink)
{
	struct diag diag = { 0 };
	struct buf buf = { 0 };
	struct stat st;

	assert_int_equal(file_write_atomic(path_in(state, "own"), "own", 3, &diag), OK);
	assert_int_equal(stat(path_in(state, "own"), &st), 0);
	assert_int_equal(st.st_mode & 0777, 0600);
	assert_int_equal(symlink("own", path_in(state, "f.new")), 0);
	assert_int_equal(file_write_public(path_in(state, "f"), "all", 3, &diag), OK);
	assert_int_equal(lstat(path_in(state, "f"), &st), 0);
	assert_int_equal(st.st_mode, S_IFREG | 0644);
	assert_int_equal(file_read(path_in(state, "own"), 100, &buf, &diag), OK);
	assert_true(str_eq_c(buf_str(&buf), "own"));
	buf_fini(&buf);
}

TEST(plain_write_follows_symlink)
{
	struct buf buf = { 0 };
	struct diag diag = { 0 };
	struct stat st;

	assert_int_equal(symlink("f", path_in(state, "link")), 0);
	assert_int_equal(file_write(path_in(state, "link"), "one", 3, &diag), OK);
	assert_int_equal(lstat(path_in(state, "link"), &st), 0);
	assert_true(S_ISLNK(st.st_mode));
	assert_int_equal(file_read(path_in(state, "f"), 100, &buf, &diag), OK);
	assert_true(str_eq_c(buf_str(&buf), "one"));
	buf_fini(&buf);
	assert_int_not_equal(file_write(*state, "one", 3, &diag), OK);
	assert_non_null(strstr(diag.text, *state));
}

TEST(oversized_file_is_rejected)
{
	struct buf buf = { 0 };
	struct diag diag = { 0 };

	buf_add_c(&buf, "kept");
	assert_int_equal(file_write_atomic(path_in(state, "f"), "12345", 5, &diag), OK);
	assert_int_equal(file_read(path_in(state, "f"), 4, &buf, &diag), ERR_LIMIT);
	assert_true(str_eq_c(buf_str(&buf), "kept"));
	assert_int_equal(file_read(path_in(state, "none"), 4, &buf, &diag), ERR_NOTFOUND);
	buf_fini(&buf);
}

TEST(make_dirs_creates_parents)
{
	struct diag diag;

	assert_int_equal(file_make_dirs(path_in(state, "a/b/c"), &diag), OK);
	assert_int_equal(file_make_dirs(path_in(state, "a/b/c"), &diag), OK);
	assert_int_equal(access(path_in(state, "a/b/c"), X_OK), 0);
	assert_int_equal(file_remove_tree(path_in(state, "a"), &diag), OK);
	assert_int_equal(file_remove_tree(path_in(state, "a"), &diag), OK);
	assert_int_not_equal(access(path_in(state, "a"), F_OK), 0);
}

TEST(watch_reports_change_once_file_is_stable)
{
	const char *path = path_in(state, "watched");
	struct file_watch watch = { .last_polled = file_stamp(path, 0) };
	struct diag diag;

	watch.last_reported = watch.last_polled;
	assert_false(file_watch_poll(&watch, file_stamp(path, 0)));
	assert_int_equal(file_write_atomic(path, "a", 1, &diag), OK);
	assert_false(file_watch_poll(&watch, file_stamp(path, 0)));
	assert_true(file_watch_poll(&watch, file_stamp(path, 0)));
	assert_false(file_watch_poll(&watch, file_stamp(path, 0)));
	/* No change is reported while the file keeps changing. */
	for (int i = 2; i < 5; i++) {
		assert_int_equal(file_write_atomic(path, "abcde", (size_t)i, &diag), OK);
		assert_false(file_watch_poll(&watch, file_stamp(path, 0)));
	}
	assert_true(file_watch_poll(&watch, file_stamp(path, 0)));
	assert_int_equal(unlink(path), 0);
	assert_false(file_watch_poll(&watch, file_stamp(path, 0)));
	assert_true(file_watch_poll(&watch, file_stamp(path, 0)));
	assert_true(file_stamp(path, 1) != file_stamp(path, 2));
}

TEST_WITH(close_others_keeps_only_one_descriptor, NULL, NULL)
{
	int fds[3], status;
	pid_t pid;

	for (int i = 0; i < 3; i++)
		fds[i] = dup(STDERR_FILENO);
	pid = fork();
	if (pid == 0) {
		file_close_others(fds[1]);
		_exit(close(fds[0]) == 0 || close(fds[1]) != 0 || close(fds[2]) == 0 ||
		    close(STDERR_FILENO) != 0);
	}
	assert_int_equal(waitpid(pid, &status, 0), pid);
	assert_int_equal(status, 0);
	for (int i = 0; i < 3; i++)
		assert_int_equal(close(fds[i]), 0);
}
