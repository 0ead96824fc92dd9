# Lint rules for the architecture, the coding style and the repository, and standard linters.
dist_check_SCRIPTS += tests/lint/lint.py tests/lint/linters.py tests/lint/new_code.py
EXTRA_DIST += tests/lint/README.md
EXTRA_DIST += tests/lint/layers.py tests/lint/manual_tables.py tests/lint/repository.py \
	tests/lint/sources.py tests/lint/style.py tests/lint/tools.py tests/lint/baseline \
	tests/lint/clang-tidy.yaml tests/lint/mypy.ini tests/lint/ruff.toml
TESTS += tests/lint/lint.py tests/lint/linters.py tests/lint/new_code.py

# Rewrites the generated tables in src/docs, which the lint compares with the code.
.PHONY: update-tables
update-tables: regent$(EXEEXT)
	python3 $(srcdir)/tests/lint/manual_tables.py

# Rewrites the recorded decisions of the worked examples.
.PHONY: update-examples
update-examples: regent$(EXEEXT)
	REWRITE_EXAMPLES=1 $(srcdir)/tests/lib/py $(srcdir)/tests/system/test_worked_examples.py
