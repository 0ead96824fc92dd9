# src/controller: regentd
noinst_LTLIBRARIES += src/controller/libcontroller.la
src_controller_libcontroller_la_CFLAGS = $(AM_CFLAGS) $(UV_CFLAGS)
src_controller_libcontroller_la_CPPFLAGS = $(AM_CPPFLAGS) -I$(builddir)/src
src_controller_libcontroller_la_SOURCES = \
	src/controller/admin.c \
	src/controller/apart.c \
	src/controller/apart.h \
	src/controller/ask.c \
	src/controller/ask.h \
	src/controller/backup.c \
	src/controller/board.c \
	src/controller/board.h \
	src/controller/certify.c \
	src/controller/commands.c \
	src/controller/config.c \
	src/controller/config.h \
	src/controller/controller.h \
	src/controller/course.c \
	src/controller/course.h \
	src/controller/credentials.c \
	src/controller/data.c \
	src/controller/desired.c \
	src/controller/desired.h \
	src/controller/diary.c \
	src/controller/diary.h \
	src/controller/enrol.c \
	src/controller/explain.c \
	src/controller/feed.c \
	src/controller/feed.h \
	src/controller/fetch.c \
	src/controller/follow.c \
	src/controller/forget.c \
	src/controller/gauges.c \
	src/controller/gauges.h \
	src/controller/heard.c \
	src/controller/hooks.c \
	src/controller/marks.c \
	src/controller/members.c \
	src/controller/methods.c \
	src/controller/minutes.c \
	src/controller/minutes.h \
	src/controller/names.c \
	src/controller/news.c \
	src/controller/observed.c \
	src/controller/owns.c \
	src/controller/page.c \
	src/controller/inner.h \
	src/controller/keda.c \
	src/controller/keda.h \
	src/controller/leases.c \
	src/controller/lessor.c \
	src/controller/lessor.h \
	src/controller/main.c \
	src/controller/past.c \
	src/controller/past.h \
	src/controller/past_ask.c \
	src/controller/past_read.c \
	src/controller/people.c \
	src/controller/plan.c \
	src/controller/plan.h \
	src/controller/pull.c \
	src/controller/publish.c \
	src/controller/push.c \
	src/controller/queries.c \
	src/controller/reads.c \
	src/controller/release.c \
	src/controller/replay.c \
	src/controller/replica.c \
	src/controller/reports.c \
	src/controller/request.c \
	src/controller/rest.c \
	src/controller/rest.h \
	src/controller/rollout.c \
	src/controller/rollout.h \
	src/controller/roster.c \
	src/controller/seen.c \
	src/controller/seen.h \
	src/controller/sessions.c \
	src/controller/share.c \
	src/controller/share.h \
	src/controller/shelf.c \
	src/controller/slots.c \
	src/controller/slots.h \
	src/controller/ticks.c \
	src/controller/ticks.h \
	src/controller/ticks_decide.c \
	src/controller/ticks_propose.c \
	src/controller/ticks_read.c \
	src/controller/trial.c \
	src/controller/trial.h \
	src/controller/upload.c \
	src/controller/vet.c \
	src/controller/vet.h \
	src/controller/viewer.c \
	src/controller/viewer.h \
	src/controller/web.c \
	src/controller/write.c \
	src/controller/write.h

# The page is one document, packed, in page.c.
page_parts = src/controller/page/join src/controller/page/index.html \
	src/controller/page/page.css src/controller/page/page.js \
	src/controller/page/rollout.js
EXTRA_DIST += $(page_parts)
CLEANFILES += src/controller/page.inc
$(src_controller_libcontroller_la_OBJECTS): | src/controller/page.inc
src/controller/page.inc: $(page_parts)
	$(AM_V_GEN)$(srcdir)/src/controller/page/join \
		$(srcdir)/src/controller/page >$@.new && mv $@.new $@

sbin_PROGRAMS += regentd
regentd_SOURCES = src/controller/regentd.c
regentd_LDADD = $(CONTROLLER_LIBS)

man8_MANS = regentd.8
CLEANFILES += regentd.8
regentd.8: regentd$(EXEEXT)
	$(AM_V_GEN)./regentd$(EXEEXT) --man > $@
