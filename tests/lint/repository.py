"""Lint rules for the repository: committed files, the tarball, stale references."""
import os
import re
import subprocess

from sources import TOP, Skip, code_lines, exists, files, lines, read, tracked_files

GENERATED = re.compile(
    r"(^(configure|config\.h(\.in)?|Makefile|aclocal\.m4|libtool)"
    r"|Makefile\.in|\.(o|lo|la|so|a|pyc|gcda|gcno|tar\.gz|tar\.xz))$"
)

# A path from the top of the tree that has no wildcard or variable in it.
SOURCE_PATH = re.compile(
    r"(?:(?<![\w./-])|(?<=top/))"
    r"(?:src|tests|contrib|deploy|policies)/[\w./-]*\w"
    r"(?![\w./-]*[*$<{%\w])"
)

COUNTED_REPORTS = ("AT_ONCE", "AGENT", "SUSTAINED", "NOTICE")

DECISION_README = "src/decision/README.md"
ABLATION = "src/decision/ablation"
FAILURE_MODES = "src/docs/guides/failure-modes.md"
THREAT_MODEL = "src/docs/guides/threat-model.md"
LIMITATIONS = "src/docs/limitations.md"
TEST_REFERENCE = re.compile(r"^(?:  )?<!-- test: (tests/\S+)::(\w+) -->$", re.M)


def no_generated_file_is_committed():
    for path in tracked_files():
        if GENERATED.search(path) and "fuzz/corpus/" not in path:
            yield f"{path}: generated files must not be committed"


def make_words(*variables):
    """Returns the words of Makefile variables of the build in $builddir."""
    build = os.environ.get("builddir", ".")
    if not os.path.exists(os.path.join(build, "Makefile")):
        raise Skip("no Makefile: run it with make check, or set builddir")
    words = " ".join(f"$({name})" for name in variables)
    return subprocess.check_output(
        [
            "make",
            "-s",
            "-f",
            "Makefile",
            "-o",
            "Makefile",
            f"--eval=print: ; $(info {words})",
            "print",
        ],
        cwd=build,
        env={**os.environ, "MAKEFLAGS": ""},
        text=True,
    ).split()


def require_complete_build():
    if "regentd" not in make_words("sbin_PROGRAMS"):
        raise Skip("configured with --disable-daemons")


def make_dist_ships_every_committed_file():
    require_complete_build()
    tracked = tracked_files()
    (srcdir,) = make_words("srcdir")
    shipped = {
        os.path.normpath(word.removeprefix(srcdir + "/")) for word in make_words("DISTFILES")
    }
    for path in tracked:
        parts = path.split("/")
        if not path.startswith(".git") and not any(
            "/".join(parts[: n + 1]) in shipped for n in range(len(parts))
        ):
            yield f"{path}: not in the tarball; list it in a module.mk"
    for path in make_words("EXTRA_DIST", "SOURCES"):
        if not exists(path) and path.startswith(("tests/", "contrib/", "deploy/")):
            yield f"{path}: listed in a module.mk, but does not exist"


def scripts_name_existing_paths():
    """Covers scripts that the test suite does not run, such as the benchmarks."""
    require_complete_build()
    programs = set(make_words("check_PROGRAMS", "noinst_PROGRAMS", "check_LTLIBRARIES"))
    for path in tracked_files():
        if not path.startswith(
            ("contrib/", "deploy/", ".ci/", "tests/check/", "tests/bench/groups/")
        ):
            continue
        for number, line in lines(path):
            for name in SOURCE_PATH.findall(line):
                if (
                    name not in programs
                    and "/.libs" not in name
                    and not os.path.exists(os.path.join(TOP, name))
                ):
                    yield f"{path}:{number}: {name} does not exist"


def missing_tests(page, references):
    for path, name in references:
        definition = rf"^(def )?{name}\(|^TEST(_WITH)?\(\s*{name}[,)]"
        if not exists(path) or not re.search(definition, read(path), re.M):
            yield f"{page}: {path} has no test {name}"


def each_failure_mode_names_existing_tests():
    """Covers each paragraph and list item."""
    text = re.sub(r"\n\n(?= *<!--)", "\n", read(FAILURE_MODES).strip())
    for block in re.split(r"\n\n|\n(?=- )", text):
        references = TEST_REFERENCE.findall(block)
        if len(references) != block.count("<!--") or not references and not block.startswith("#"):
            yield f'{FAILURE_MODES}: "{block[:50]}..." must end with lines of the form ' "<!-- test: tests/FILE::NAME -->"
        yield from missing_tests(FAILURE_MODES, references)


def threat_model_names_existing_tests():
    text = read(THREAT_MODEL)
    references = TEST_REFERENCE.findall(text)
    if len(references) != text.count("tests/"):
        yield f"{THREAT_MODEL}: name tests only in lines <!-- test: tests/FILE::NAME -->"
    yield from missing_tests(THREAT_MODEL, references)


def limitations_have_one_page():
    """A list at the end of a guide repeats that page, and the two soon differ."""
    for path in tracked_files():
        if path.startswith("src/docs/") and path.endswith(".md") and path != LIMITATIONS:
            for number, line in lines(path):
                if re.match(r"#+ (known )?limitations\b", line, re.I):
                    yield f"{path}:{number}: move this section to {LIMITATIONS}"


def each_limit_is_enforced_and_reported():
    """A limit that the code does not count would be reached silently."""
    words = {
        word
        for path in files("src")
        if not path.endswith(".def")
        for _, line in code_lines(path)
        for word in re.findall(r"\bLIMIT_\w+", line)
    }
    for path in ("src/base/resource_limits.def", "src/base/resource_quotas.def"):
        for kind, name, report in re.findall(
            r'^(LIMIT|QUOTA)\((\w+), .*", ([A-Z_]+),', read(path), re.M
        ):
            if kind == "LIMIT" and f"LIMIT_{name}" not in words:
                yield f"{path}: nothing enforces LIMIT_{name}"
            if (report in COUNTED_REPORTS) != (f"LIMIT_ID_{name}" in words):
                yield f"{path}: call limit_reached(LIMIT_ID_{name}) if and only if its " f"report is one of {', '.join(COUNTED_REPORTS)}"


def decision_readme_table(heading):
    """Returns the first and the last code span of each row of the table with that first heading."""
    table = re.search(rf"^\| {heading} \|.*\n.*\n((\|.*\n)+)", read(DECISION_README), re.M)[1]
    return [(s[0], s[-1]) for s in (re.findall("`(.*?)`", row) for row in table.splitlines())]


def decision_readme_covers_explain():
    """A reader must find the file behind each line of `regent explain target` from that page."""
    # The labels that only a circuit has are those of summarize_circuit().
    summary = re.sub(r"(?ms)^summarize_circuit\(.*?^}", "", read("src/cli/explain/summary.c"))
    labels = re.findall(r'"([A-Z][a-z ]*:)"', summary + read("src/cli/explain/rule_results.c"))
    for label in sorted(set(labels) ^ {label for label, _ in decision_readme_table("Line")}):
        yield f'{DECISION_README}: the line "{label}" must be in both explain and the table'
    for heading, path, pattern in (
        ("Guard", "src/decision/guards/guard.def", r"^GUARD\((\w+)"),
        ("Limit", "src/decision/limits/limit.def", r'^LIMIT\(\w+, "(\w+)"'),
    ):
        names = re.findall(pattern, read(path), re.M)
        if names != [name for name, _ in decision_readme_table(heading)]:
            yield f"{DECISION_README}: the rows of {path} are {', '.join(names)}"
    for name, file in decision_readme_table("Guard"):
        if exists(f"src/decision/{file}") and f"\nguard_{name}(" not in read(
            f"src/decision/{file}"
        ):
            yield f"{DECISION_README}: {file} does not define guard_{name}()"


def decision_readme_names_existing_paths():
    text = read(DECISION_README)
    for path in re.findall(r"`(\w+/[\w/.]*|\w+\.(?:c|h|def))`", text):
        if not any(exists(folder + path) for folder in ("src/decision/", "src/", "")):
            yield f"{DECISION_README}: {path} does not exist"
    for folder in sorted({os.path.dirname(path) for path in files("src/decision")}):
        if folder != "src/decision" and f"{os.path.basename(folder)}/" not in text:
            yield f"{DECISION_README}: describe {folder}"


def only_tests_switch_rules_off():
    """Code that cannot name the pointer `ablation` cannot set it."""
    for path in files("src"):
        for number, line in code_lines(path):
            is_definition = path == f"{ABLATION}.c" and line == "struct ablation *ablation;"
            if re.search(r"\bablation\b", line) and path != f"{ABLATION}.h" and not is_definition:
                yield f"{path}:{number}: only tests may use `ablation`; call rule_acts()"


def each_rule_has_a_switch_and_a_row():
    code = "".join(line + "\n" for path in files("src/decision") for _, line in code_lines(path))
    switches = set(re.findall(r"\bCONTROL_RULE_(\w+)", code))
    rules = set(re.findall(r"^RULE\((\w+),", read(f"{ABLATION}.def"), re.M))
    table = read(f"{ABLATION}.md")
    rows = {name.upper() for name in re.findall(r"^\| `(\w+)`: ", table, re.M)}
    for name in sorted(rules - switches):
        yield f"{ABLATION}.def: no code passes CONTROL_RULE_{name} to rule_acts()"
    for name in sorted(rules ^ rows):
        fault = "lacks the rule" if name in rules else "has the deleted rule"
        yield f"{ABLATION}.md: the table {fault} {name.lower()}; run `contrib/bench harm --without each`"


RULES = [
    no_generated_file_is_committed,
    make_dist_ships_every_committed_file,
    scripts_name_existing_paths,
    each_failure_mode_names_existing_tests,
    threat_model_names_existing_tests,
    limitations_have_one_page,
    each_limit_is_enforced_and_reported,
    decision_readme_covers_explain,
    decision_readme_names_existing_paths,
    only_tests_switch_rules_off,
    each_rule_has_a_switch_and_a_row,
]
