# tests/lib: what the tests share. It contains no test.
EXTRA_DIST += tests/README.md tests/pytest.ini tests/lib/bin tests/lib/data tests/lib/harness \
	tests/lib/py tests/lib/lsan.supp tests/lib/tsan.supp

# The implementation of contrib/check, and the pinned downloads of contrib/peers.
EXTRA_DIST += tests/check tests/lockfiles
