# What a machine can check of the house rules; needs no build.
dist_check_SCRIPTS += tests/lint/lint.py tests/lint/rings.py \
	tests/lint/figures.py
EXTRA_DIST += tests/lint/tree.py
TESTS += tests/lint/lint.py
