# src/rego/code: adds to src_rego_librego_la_SOURCES
src_rego_librego_la_SOURCES += \
	src/rego/code/code.def \
	src/rego/code/code.h \
	src/rego/code/conditions.c \
	src/rego/code/conditions.h \
	src/rego/code/direct.c \
	src/rego/code/draft.c \
	src/rego/code/draft.h \
	src/rego/code/emit.c \
	src/rego/code/emit.h \
	src/rego/code/emit_inner.h \
	src/rego/code/emit_instr.c \
	src/rego/code/emit_straight.c \
	src/rego/code/index.c \
	src/rego/code/index.h \
	src/rego/code/make.c \
	src/rego/code/patterns.c \
	src/rego/code/patterns.h \
	src/rego/code/print.c \
	src/rego/code/product.c \
	src/rego/code/reads.c \
	src/rego/code/sieve.c \
	src/rego/code/splice.c \
	src/rego/code/straight.c \
	src/rego/code/straight.def \
	src/rego/code/straight.h \
	src/rego/code/straight_trim.c
