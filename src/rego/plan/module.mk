# src/rego/plan: adds to src_rego_librego_la_SOURCES
src_rego_librego_la_SOURCES += \
	src/rego/plan/emit.c \
	src/rego/plan/expr.c \
	src/rego/plan/index.c \
	src/rego/plan/inner.h \
	src/rego/plan/ir.c \
	src/rego/plan/ir.def \
	src/rego/plan/ir.h \
	src/rego/plan/ir_print.c \
	src/rego/plan/join.c \
	src/rego/plan/place.c \
	src/rego/plan/plan.c \
	src/rego/plan/plan.h \
	src/rego/plan/ref.c \
	src/rego/plan/rule.c \
	src/rego/plan/term.c \
	src/rego/plan/trace.c \
	src/rego/plan/trace.h \
	src/rego/plan/unify.c \
	src/rego/plan/wanted.c \
	src/rego/plan/wanted.h \
	src/rego/plan/with.c
