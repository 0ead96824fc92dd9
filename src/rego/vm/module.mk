# src/rego/vm: adds to src_rego_librego_la_SOURCES
src_rego_librego_la_SOURCES += \
	src/rego/vm/batch.c \
	src/rego/vm/build.c \
	src/rego/vm/call.c \
	src/rego/vm/conflict.c \
	src/rego/vm/doc.c \
	src/rego/vm/eval.h \
	src/rego/vm/exec.c \
	src/rego/vm/fast.c \
	src/rego/vm/inner.h \
	src/rego/vm/join.c \
	src/rego/vm/meter.c \
	src/rego/vm/native.c \
	src/rego/vm/nondet.c \
	src/rego/vm/small.h \
	src/rego/vm/stack.c \
	src/rego/vm/steady.c \
	src/rego/vm/straight.c \
	src/rego/vm/straight.h \
	src/rego/vm/trace.c \
	src/rego/vm/vm.c \
	src/rego/vm/vm.h \
	src/rego/vm/world.c
