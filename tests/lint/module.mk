# Lint rules for the architecture, the coding style and the repository, and standard linters.
dist_check_SCRIPTS += tests/lint/lint.py tests/lint/linters.py
EXTRA_DIST += tests/lint/layers.py tests/lint/repository.py \
	tests/lint/sources.py tests/lint/style.py
TESTS += tests/lint/lint.py tests/lint/linters.py
