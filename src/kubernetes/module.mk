noinst_LTLIBRARIES += src/kubernetes/libkubernetes.la
src_kubernetes_libkubernetes_la_SOURCES = \
	src/kubernetes/resources/convert.c \
	src/kubernetes/resources/convert.h \
	src/kubernetes/resources/quantity.c \
	src/kubernetes/resources/quantity.h \
	src/kubernetes/resources/selector.c \
	src/kubernetes/resources/selector.h
