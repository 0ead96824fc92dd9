# src/rego/partial: adds to src_rego_librego_la_SOURCES
src_rego_librego_la_SOURCES += \
	src/rego/partial/apart.c \
	src/rego/partial/ask.c \
	src/rego/partial/inline.c \
	src/rego/partial/inner.h \
	src/rego/partial/known.c \
	src/rego/partial/logic.c \
	src/rego/partial/partial.h \
	src/rego/partial/query.c \
	src/rego/partial/rules.c \
	src/rego/partial/solve.c \
	src/rego/partial/terms.c \
	src/rego/partial/tidy.c
