# src/cli: the program regent, one file and one row of command.def a command
bin_PROGRAMS += regent
regent_SOURCES = \
	src/cli/apply.c \
	src/cli/backup.c \
	src/cli/bench.c \
	src/cli/build.c \
	src/cli/capabilities.c \
	src/cli/careful.c \
	src/cli/careful.h \
	src/cli/changes.c \
	src/cli/chart.c \
	src/cli/chart.h \
	src/cli/check.c \
	src/cli/client.c \
	src/cli/client.h \
	src/cli/command.c \
	src/cli/command.def \
	src/cli/command.h \
	src/cli/configuration.c \
	src/cli/configuration.h \
	src/cli/context.c \
	src/cli/contexts.c \
	src/cli/contexts.h \
	src/cli/data.c \
	src/cli/deps.c \
	src/cli/diff.c \
	src/cli/diff.h \
	src/cli/differ.c \
	src/cli/eval.c \
	src/cli/example.def \
	src/cli/exit.def \
	src/cli/exec.c \
	src/cli/exec_config.c \
	src/cli/exec_config.h \
	src/cli/explain.c \
	src/cli/explain.h \
	src/cli/fmt.c \
	src/cli/help.c \
	src/cli/history.c \
	src/cli/inputs.c \
	src/cli/inputs.h \
	src/cli/inspect.c \
	src/cli/keys.c \
	src/cli/keys.h \
	src/cli/link.c \
	src/cli/link.h \
	src/cli/logging.c \
	src/cli/logging.h \
	src/cli/lsp.c \
	src/cli/main.c \
	src/cli/markup.c \
	src/cli/markup.h \
	src/cli/measure.c \
	src/cli/measure.h \
	src/cli/members.c \
	src/cli/objects.c \
	src/cli/objects.h \
	src/cli/operate.c \
	src/cli/operate.h \
	src/cli/options.c \
	src/cli/options.h \
	src/cli/oracle.c \
	src/cli/parse.c \
	src/cli/pki.c \
	src/cli/past.c \
	src/cli/plot.c \
	src/cli/policy.c \
	src/cli/policy.h \
	src/cli/refactor.c \
	src/cli/replay.c \
	src/cli/replay.h \
	src/cli/replay_holds.c \
	src/cli/replay_policy.c \
	src/cli/replay_tell.c \
	src/cli/rollout.c \
	src/cli/roots.c \
	src/cli/roots.h \
	src/cli/run.c \
	src/cli/screen.c \
	src/cli/screen.h \
	src/cli/serve.c \
	src/cli/serve.h \
	src/cli/sign.c \
	src/cli/signing.c \
	src/cli/signing.h \
	src/cli/simulate.c \
	src/cli/span.c \
	src/cli/span.h \
	src/cli/spec.c \
	src/cli/status.c \
	src/cli/tables.c \
	src/cli/terminal.h \
	src/cli/test.c \
	src/cli/test_run.c \
	src/cli/test_tell.c \
	src/cli/testing.h \
	src/cli/text.c \
	src/cli/token.c \
	src/cli/top.c \
	src/cli/topics.c \
	src/cli/topics.h \
	src/cli/version.c \
	src/cli/watch.c \
	src/cli/watch.h
nodist_regent_SOURCES = src/cli/texts.c

# The reference: what is written by hand, and the schemas that it describes.
topic_names = operating policies editors input manifest settings rollout target circuit agents sources \
	scenarios hook applications cluster access metrics limits errors
topics = $(topic_names:%=src/cli/topic/%.md)
EXTRA_DIST += $(topics)
src/cli/texts.c: $(topics) $(dist_pipeline_schema_DATA) \
		$(dist_agent_schema_DATA) src/cli/module.mk
	$(AM_V_GEN)$(MKDIR_P) src/cli && { \
	    echo '#include "cli/topics.h"'; \
	    echo 'const struct topic_file topic_files[] = {'; \
	    for file in $(filter-out %.mk,$^); do \
		echo "{ \"$${file##*/}\", \"\""; \
		sed 's/[\\"]/\\&/g; s/.*/"&\\n"/' $$file; \
		echo '},'; \
	    done; \
	    echo '{ NULL, NULL } };'; } >$@.new && mv $@.new $@

regent_CFLAGS = $(AM_CFLAGS) $(EDIT_CFLAGS) $(CURSES_CFLAGS) \
	$(UV_CFLAGS)
regent_LDADD = src/loop/libloop.la src/circuit/libcircuit.la \
	src/fetch/libfetch.la $(OPA_LIBS) \
	src/pki/libpki.la \
	src/state/libstate.la \
	src/wire/libwire.la $(PIPELINE_LIBS)

# Manual pages, the reference, schemas and completion, by the program itself.
man1_MANS = regent.1
man7_MANS = $(topic_names:%=regent-%.7)
nodist_doc_DATA = reference.html
nodist_pipeline_schema_DATA = target.json circuit.json
bashcompletiondir = $(datadir)/bash-completion/completions
zshcompletiondir = $(datadir)/zsh/site-functions
fishcompletiondir = $(datadir)/fish/vendor_completions.d
nodist_bashcompletion_DATA = completion/regent
nodist_zshcompletion_DATA = completion/_regent
nodist_fishcompletion_DATA = completion/regent.fish
CLEANFILES += regent.1 $(man7_MANS) $(nodist_doc_DATA) \
	$(nodist_pipeline_schema_DATA) src/cli/texts.c \
	$(nodist_bashcompletion_DATA) \
	$(nodist_zshcompletion_DATA) $(nodist_fishcompletion_DATA)

regent.1: regent$(EXEEXT)
	$(AM_V_GEN)./regent$(EXEEXT) help --man > $@
regent-%.7: regent$(EXEEXT)
	$(AM_V_GEN)./regent$(EXEEXT) help $* --man > $@
reference.html: regent$(EXEEXT)
	$(AM_V_GEN)./regent$(EXEEXT) help --html > $@
target.json circuit.json: regent$(EXEEXT)
	$(AM_V_GEN)./regent$(EXEEXT) help $(@:.json=) --schema > $@
completion/regent: regent$(EXEEXT)
	$(AM_V_GEN)$(MKDIR_P) completion && \
	    ./regent$(EXEEXT) completion bash > $@
completion/_regent: regent$(EXEEXT)
	$(AM_V_GEN)$(MKDIR_P) completion && \
	    ./regent$(EXEEXT) completion zsh > $@
completion/regent.fish: regent$(EXEEXT)
	$(AM_V_GEN)$(MKDIR_P) completion && \
	    ./regent$(EXEEXT) completion fish > $@
