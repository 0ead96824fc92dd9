noinst_LTLIBRARIES += src/base/libbase.la
src_base_libbase_la_CFLAGS = $(AM_CFLAGS) $(SHARED_CFLAGS)
src_base_libbase_la_SOURCES = \
	src/base/arena.c \
	src/base/arena.h \
	src/base/ascii.h \
	src/base/backoff.h \
	src/base/base.h \
	src/base/big_endian.h \
	src/base/clock.c \
	src/base/clock.h \
	src/base/control_chars.c \
	src/base/control_chars.h \
	src/base/embed.h \
	src/base/err.c \
	src/base/err.def \
	src/base/err.h \
	src/base/fair_queue.c \
	src/base/fair_queue.h \
	src/base/fair_share.h \
	src/base/file.c \
	src/base/file.h \
	src/base/namespace_share.c \
	src/base/namespace_share.h \
	src/base/scope.c \
	src/base/scope.h \
	src/base/scoped_name.c \
	src/base/scoped_name.h \
	src/base/sha256.c \
	src/base/sha256.h \
	src/base/invariant.c \
	src/base/invariant.h \
	src/base/jws.c \
	src/base/jws.h \
	src/base/libcurl_init.c \
	src/base/libcurl_init.h \
	src/base/region_key.h \
	src/base/resource_limits.def \
	src/base/resource_limits.h \
	src/base/resource_quotas.def \
	src/base/limit_events.c \
	src/base/limit_events.h \
	src/base/log.c \
	src/base/log.h \
	src/base/log_fields.h \
	src/base/log_output.c \
	src/base/log_output.h \
	src/base/macros.h \
	src/base/hash_map.c \
	src/base/hash_map.h \
	src/base/mem.c \
	src/base/mem.h \
	src/base/name_validation.c \
	src/base/name_kinds.def \
	src/base/name_validation.h \
	src/base/protobuf.c \
	src/base/protobuf.h \
	src/base/redact.c \
	src/base/redact.h \
	src/base/rng.c \
	src/base/rng.h \
	src/base/str.c \
	src/base/str.h \
	src/base/str_split.h \
	src/base/typo_suggest.c \
	src/base/typo_suggest.h \
	src/base/version.c \
	src/base/version.h \
	src/base/telemetry.c \
	src/base/telemetry.def \
	src/base/telemetry.h \
	src/base/text_diff.c \
	src/base/text_diff.h \
	src/base/timezone.c \
	src/base/timezone.h \
	src/base/utf8.c \
	src/base/utf8.h \
	src/base/vec.c \
	src/base/vec.h

# The file changes only with the identity, so that an unchanged tree links nothing again.
EXTRA_DIST += src/base/commit.txt src/base/identity.sh
generated_inputs += src/base/identity.inc
version_object = src/base/libbase_la-version.lo
$(version_object): src/base/identity.inc
src/base/identity.inc: check-identity
	@$(MKDIR_P) $(@D) && identity=\"$$($(srcdir)/src/base/identity.sh $(srcdir))\" && \
		{ echo "$$identity" | cmp -s - $@ || echo "$$identity" >$@; }
.PHONY: check-identity
