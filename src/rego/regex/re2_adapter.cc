/* The C interface to RE2. This is Regent's only C++ file.
 *
 * RE2 throws an exception only if memory runs out. Nothing catches it, so the process aborts, as
 * it does after any failed allocation. */
#include "rego/regex/re2_adapter.h"

#include <re2/re2.h>

#include <vector>

struct re2_program : RE2 {
	using RE2::RE2;
};

/* translate.c has already reported unbalanced brackets and parentheses. */
static const char *
error_message(RE2::ErrorCode code)
{
	switch (code) {
	case RE2::ErrorBadEscape:
		return "invalid escape sequence";
	case RE2::ErrorBadCharClass:
	case RE2::ErrorBadCharRange:
		return "invalid character class range";
	case RE2::ErrorTrailingBackslash:
		return "trailing backslash at end of expression";
	case RE2::ErrorRepeatArgument:
		return "missing argument to repetition operator";
	case RE2::ErrorRepeatSize:
		return "invalid repeat count";
	case RE2::ErrorRepeatOp:
		return "invalid nested repetition operator";
	case RE2::ErrorBadPerlOp:
	case RE2::ErrorBadNamedCapture: /* translate.c has removed all valid names. */
		return "invalid or unsupported Perl syntax";
	case RE2::ErrorBadUTF8:
		return "invalid UTF-8";
	default:
		return "internal error";
	}
}

struct re2_program *
re2_compile(const char *pattern, size_t len, size_t max_bytes)
{
	RE2::Options options;

	options.set_log_errors(false);
	options.set_max_mem(static_cast<int64_t>(max_bytes));
	return new re2_program(re2::StringPiece(pattern, len), options);
}

void
re2_free(struct re2_program *program)
{
	delete program;
}

bool
re2_is_valid(const struct re2_program *program, struct re2_error *ret_error)
{
	if (program->ok())
		return true;

	const std::string &part = program->error_arg();
	RE2::ErrorCode code = program->error_code();

	*ret_error = { code == RE2::ErrorPatternTooLarge, error_message(code), part.data(),
		part.size() };
	return false;
}

bool
re2_search(const struct re2_program *program, const char *text, size_t len, size_t from,
    uint32_t *captures, size_t n)
{
	/* RE2 reports a group that did not match as a null pointer, so the text must not be one. */
	const re2::StringPiece whole(len == 0 ? "" : text, len);
	std::vector<re2::StringPiece> groups(n / 2);

	if (!program->Match(whole, from, len, RE2::UNANCHORED, groups.data(),
		static_cast<int>(groups.size())))
		return false;
	for (const re2::StringPiece &group : groups) {
		bool has_matched = group.data() != nullptr;
		size_t start = has_matched ? group.data() - whole.data() : UINT32_MAX;

		*captures++ = static_cast<uint32_t>(start);
		*captures++ = static_cast<uint32_t>(start + group.size());
	}
	return true;
}
