# Lint rules for the architecture, the coding style and the repository.
dist_check_SCRIPTS += tests/lint/lint.py
EXTRA_DIST += tests/lint/layers.py tests/lint/repository.py \
	tests/lint/sources.py tests/lint/style.py
TESTS += tests/lint/lint.py
