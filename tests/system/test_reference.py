"""Tests of the manual (src/docs): its generated tables, output forms, search, links and
examples, and the JSON Schemas that `regent help` and `regent check` use."""
import functools
import glob
import itertools
import json
import os
import re
import runpy
import shlex
import subprocess
import urllib.request
from html import unescape

import pytest
from harness.fleet import BUILD, OK, REFUSED, SLOW, SOURCE, USAGE, free_port, run_regent

DOCS = os.path.join(SOURCE, "src/docs")
PAGES = {
    os.path.basename(path)[:-3]: path
    for path in sorted(glob.glob(f"{DOCS}/**/*.md", recursive=True))
    if not path.endswith("README.md")
}
SUBSYSTEM_READMES = set(glob.glob(f"{SOURCE}/src/*/README.md")) - {f"{DOCS}/README.md"}
MARKDOWN_FILES = [
    *PAGES.values(),
    f"{DOCS}/README.md",
    *glob.glob(f"{SOURCE}/*.md"),
    f"{SOURCE}/tests/README.md",
    f"{SOURCE}/tests/lint/README.md",
    f"{SOURCE}/deploy/README.md",
    f"{SOURCE}/contrib/clients/README.md",
    *glob.glob(f"{SOURCE}/src/decision/*/README.md"),
    *SUBSYSTEM_READMES,
]


def read(*path):
    with open(os.path.join(SOURCE, *path), encoding="utf-8") as file:
        return file.read()


def help_text(*words):
    """Returns the output of `regent help` with its line breaks removed."""
    result = run_regent("help", *words)
    assert result.code == OK, result
    return re.sub(r"\s+", " ", result.out)


def without_code(markdown):
    return re.sub(r"^```.*?^```", "", markdown, flags=re.M | re.S)


def without_generated_tables(markdown):
    return re.sub(r"^<!-- table: .*?^<!-- end of table -->", "", markdown, flags=re.M | re.S)


def shell_blocks(markdown):
    return re.findall(r"^```sh\n(.*?)^```", markdown, re.M | re.S)


@pytest.mark.parametrize(
    "topic,table,row",
    [
        ("metrics", "base/telemetry.def", r'^X\(\w+,\s*"(\w+)"'),
        ("errors", "base/err.def", r"^X\((\w+),"),
        ("errors", "cli/core/exit.def", r"^X\(\w+, (\d+),"),
        ("limits", "base/resource_limits.def", r"^LIMIT\((\w+),"),
        ("limits", "base/resource_quotas.def", r'^QUOTA\(\w+, "(\w+)"'),
        ("manifest", "opa/bundle/manifest.def", r"^(?:KEY|ENTRY)\((\w+), "),
        ("target", "api/row/spec_fields.h", r"^\tFIELD\((?!scope|each|zone|strategy|error_)(\w+),"),
        (
            "circuit",
            "api/row/spec_fields.h",
            r"^\tFIELD\((mode|scope|each|zone|strategy|error_\w+),",
        ),
        ("settings", "decision/settings/settings.def", r'^(?:TARGET|CIRCUIT)\w*\(\w+, "([\w.]+)"'),
        ("settings", "api/row/rollout_rules.def", r"^RULE\w*\((\w+),"),
        ("settings", "decision/guards/guard.def", r"^GUARD\((\w+),"),
        ("sources", "metrics/collect/config_keys.h", r"^\tFIELD\((\w+),"),
        ("sources", "metrics/collect/signal_types.def", r'^X\(\w+, "(\w+)"'),
        ("input", "decision/policy/schema/scaling-input.json", r'^ {4}"(\w+)": \{'),
        ("input", "decision/policy/schema/circuit-input.json", r'^ {4}"(\w+)": \{'),
        ("input", "decision/policy/schema/scaling-answer.json", r'^ {4}"(\w+)": \{'),
        ("input", "decision/policy/schema/circuit-answer.json", r'^ {4}"(\w+)": \{'),
        ("input", "decision/policy/rule_kinds.def", r'^RULE\(\w+, "(\w+)"'),
    ],
)
def test_topic_has_every_row_of_its_generated_table(topic, table, row):
    rows, text = re.findall(row, read("src", table), re.M), help_text(topic)
    assert len(rows) >= 2
    for name in rows:
        assert re.search(rf" - (\S+[.\[\]])?{name}(_total|_info|_bucket)?[ :[]", text), name


def undescribed(schema, path=""):
    """Yields the properties of a schema that have no description."""
    for name, inner in schema.get("properties", {}).items():
        if "description" not in inner:
            yield path + name
        yield from undescribed(inner, f"{path}{name}.")
    for inner in [
        schema.get("additionalProperties"),
        schema.get("items"),
        *schema.get("anyOf", []),
    ]:
        if isinstance(inner, dict):
            yield from undescribed(inner, path + "*.")


def test_every_schema_property_has_a_description():
    for folder in ("decision/policy", "agent/ingest"):
        for name in os.listdir(os.path.join(SOURCE, "src", folder, "schema")):
            schema = json.loads(read("src", folder, "schema", name))
            assert not list(undescribed(schema)), name


def test_every_page_is_listed_and_rendered_in_every_form():
    html = run_regent("help", "--html").out
    listed = run_regent("help", "topics").out
    assert html.startswith("<!DOCTYPE html>") and not re.search("<!-- (table|end|test|topic)", html)
    # The committed copy of a table must not appear beside the generated one.
    assert html.count("<li><code>actuator.plugin</code> (") == 1
    for topic, path in PAGES.items():
        title = read(path).splitlines()[0].removeprefix("# ")
        man_page = run_regent("help", topic, "--man").out
        assert man_page.startswith(f".TH regent\\-{topic} 7") and "\n.SH NAME\n" in man_page
        assert f"{title}\n{'=' * len(title)}\n" in run_regent("help", topic).out
        assert f'<a href="#{topic}">{title}</a>' in html
        assert re.search(rf"^  {topic}  +\S", listed, re.M), topic
    anchors = set(re.findall(r' id="([^"]+)"', html))
    assert set(re.findall(r'<a href="#([^"]+)"', html)) <= anchors


# These were pages of their own, so links and habits lead to them.
SECTION_TOPICS = """agents circuit company-networks datadog envoy errors exporters feed files incidents
    kubernetes-ingress logging manifest model-servers multi-region notifications oidc opa-server
    overrides plugin retention retries settings uninstall audit backup restore""".split()


def test_section_is_a_topic_in_every_form():
    html, listed = run_regent("help", "--html").out, run_regent("help", "topics").out
    marked = [
        (name, page, title)
        for page, path in PAGES.items()
        for name, title in re.findall(r"^<!-- topic: (\S+) -->\n\n#+ (.*)", read(path), re.M)
    ]
    assert sorted(name for name, _, _ in marked) == sorted(SECTION_TOPICS)
    for name, page, title in marked:
        text = run_regent("help", name).out
        assert f"{title}\n{'=' * len(title)}\n" in text, name
        assert text.endswith(f"This is a section of: regent help {page}\n"), name
        man_page = run_regent("help", name, "--man").out
        assert man_page.startswith(f".TH regent\\-{name} 7") and f"\\-{page} (7)" in man_page
        assert html.count(f' id="{name}"') == 1 and re.search(rf"^    {name} ", listed, re.M), name


def test_section_ends_at_the_next_heading_of_its_level():
    text = help_text("circuit")
    assert "error_percent" in text and "max_observation_age" not in text


def test_link_within_a_section_does_not_name_its_page():
    assert "Prefer DogStatsD for" in help_text("datadog")


def pictures(topic):
    """Returns the description and the URL of each picture of a page."""
    return re.findall(r"^!\[(.+)\]\((.+)\)$", read(PAGES[topic]), re.M)


def test_html_embeds_every_picture_unchanged():
    urls = re.findall(r'<img src="([^"]*)" alt="[^"]+"', run_regent("help", "--html").out)
    assert all(url.startswith("data:image/svg+xml,") for url in urls)
    embedded = {urllib.request.urlopen(unescape(url)).read().decode() for url in urls}
    assert embedded == {read(path) for path in glob.glob(f"{DOCS}/images/*")}


def test_text_and_man_pages_omit_pictures():
    illustrated = list(filter(pictures, PAGES))
    assert {"concepts", "autoscaling", "circuit-breaking", "rollout"} <= set(illustrated)
    for topic in illustrated:
        man_page = run_regent("help", topic, "--man").out
        assert ".PP\n.PP\n" not in man_page and ".PP\n.SH" not in man_page, topic
        for text in (help_text(topic), man_page):
            assert "[IMAGE" not in text and ".svg" not in text, topic
            assert not any(description in text for description, _ in pictures(topic)), topic


@pytest.mark.parametrize(
    "words,title",
    [
        ("role", "RBAC"),
        ("RBAC", "RBAC"),
        ("high availability", "High availability"),
    ],
)
def test_alias_or_title_shows_the_topic(words, title):
    assert f"{title} ===" in help_text(*words.split())


@pytest.mark.parametrize(
    "query,topic",
    [
        ("certificate rotation", "tls"),
        ("how do I rotate certificates", "tls"),
        ("scale to zero", "autoscaling"),
        ("fail open", "circuit-breaking"),
        ("firewall", "ports"),
        ("quorum loss", "disaster-recovery"),
        ("downgrade", "upgrades"),
        ("rollback", "rollout"),
        ("disk space", "sizing"),
        ("log level", "logging"),
        ("stop scaling", "overrides"),
        ("undo push", "rollout"),
        ("too many replicas", "troubleshooting"),
    ],
)
def test_search_shows_the_best_section_first(query, topic):
    assert re.match(rf"\[[^]]*: regent help {topic}\]", help_text(*query.split()))


def test_search_finds_standard_terms():
    for term in (
        "rotation",
        "RBAC",
        "disaster recovery",
        "scale to zero",
        "troubleshooting",
        "fail open",
        "high availability",
        "retention",
    ):
        assert re.search(term.replace(" ", "[ -]"), help_text(*term.split()), re.I), term


@pytest.mark.parametrize(
    "topic,terms",
    {
        "autoscaling": "cooldown, cron, rate limiting",
        "circuit-breaking": "backpressure, load shedding, outlier detection",
        "forecasting": "predictive scaling",
        "high-availability": "leader election, split brain",
        "monitoring": "health check, liveness probe",
        "overrides": "kill switch",
        "cookbook": "maintenance window",
        "process-pools": "graceful shutdown",
        "rbac": "multi-tenancy",
        "retries": "bulkhead, exponential backoff, retry storm, thundering herd",
        "rollout": "blue/green, dry run",
    }.items(),
)
def test_search_finds_the_terms_of_other_systems(topic, terms):
    for term in terms.split(", "):
        assert f": regent help {topic}]" in help_text(*term.split()), term


def test_search_shows_only_the_matching_rows_of_a_long_table():
    text = help_text("max_observation_age").split(": regent help ")[1]  # the first section
    assert "max_observation_age (duration" in text and "scale_up.tolerance" not in text


def test_plugin_protocol_allows_busy_after_a_partial_step():
    """The AWS plugin answers so when it has scaled in only to the minimum in AWS."""
    assert "may have gone part of the way" in " ".join(run_regent("help", "plugin").out.split())


def test_search_without_a_match_is_a_usage_error():
    for words in (["xyzzy"], ["xyzzy", "plugh"], [""], ["the"]):
        result = run_regent("help", *words)
        assert result.code == USAGE and result.out == "", result


def test_relative_links_point_to_existing_files_and_headings():
    broken = []
    for path in MARKDOWN_FILES:
        for url in re.findall(r"\]\(([^):]+)\)", without_code(read(path))):
            name, _, fragment = url.partition("#")
            target = os.path.join(os.path.dirname(path), name) if name else path
            if not os.path.exists(target):
                broken.append((path, url))
            elif fragment:
                headings = re.findall(r"^#+ (.*)", without_code(read(target)), re.M)
                if fragment not in [
                    re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-")
                    for heading in headings
                ]:
                    broken.append((path, url))
    assert not broken


def has_heading(topic, name):
    return re.search(rf"{re.escape(name)} (---|===)", help_text(topic))


def test_messages_cite_existing_headings():
    cited = set()
    for pattern in "src/**/*.[ch]", "src/**/*.def", "src/**/*.in", "CHANGELOG.md":
        for path in glob.glob(f"{SOURCE}/{pattern}", recursive=True):
            # A C string can be written in several parts.
            text = re.sub(r'(?<!\\)"[\s\\]+"', "", read(path)).replace('\\"', '"')
            text = re.sub(r"\s+#? ?", " ", text)
            cited |= set(re.findall(r'"([A-Z][^"]*)" in `?regent help ([a-z-]+)', text))
    assert len(cited) > 5
    assert [(name, topic) for name, topic in cited if not has_heading(topic, name)] == []


def test_repository_paths_in_code_spans_exist():
    paths = {
        name
        for path in MARKDOWN_FILES
        for name in re.findall(
            r"`((?:src|tests|contrib|deploy|include)/[\w./*-]+)", without_code(read(path))
        )
    }
    not_committed = {"tests/chaos/raft_sim/sim", "tests/fuzz/fuzz_NAME", "src/X/file.c"}
    assert [
        name for name in paths - not_committed if not glob.glob(os.path.join(SOURCE, name))
    ] == []


def test_configuration_reference_has_exactly_the_keys_of_the_daemons():
    keys, advanced = set(), set()
    for program in ("regentd", "regent-agent"):
        example = subprocess.check_output([f"{BUILD}/{program}", "--example"], text=True)
        keys |= set(re.findall(r"^#([a-z-]+):", example, re.M))
        advanced |= set(re.findall(r"^#([a-z-]+):", example.partition("Advanced keys")[2], re.M))
    tables = re.findall(r"^\| Advanced key .*\n((?:\|.*\n)+)", read(PAGES["configuration"]), re.M)
    cells = re.findall(r"^\| (`.*?) \|", "".join(tables), re.M)
    assert set(re.findall(r"`(.*?)`", " ".join(cells))) == advanced
    cells = re.findall(r"^\| (`.*?) \|", read(PAGES["configuration"]), re.M)
    assert set(re.findall(r"`(.*?)`", " ".join(cells))) == keys


def test_contrib_check_counts_every_kind_of_name():
    size = runpy.run_path(os.path.join(SOURCE, "tests/check/size.py"))
    counts = size["count_names"](BUILD)
    assert min(counts.values()) > 10, counts


def test_every_alert_and_problem_type_has_a_runbook():
    rules = read("contrib/integrations/prometheus/regent.rules.yml").split("- alert: ")[1:]
    types = set(re.findall(r'^X\(\w+, "(\w+)"', read("src/api/problem.def"), re.M))
    sections = {
        text.split()[0].lower(): text for text in read(PAGES["runbooks"]).split("\n### ")[1:]
    }
    html, linked = run_regent("help", "--html").out, set()
    for rule in rules:
        anchor = re.search(r'runbook_url: ".*/manual.html#runbooks/(.*)"', rule)[1]
        assert "description: " in rule and set(re.findall(r"type: (\w+)", rule)) <= types, rule
        if anchor != "{{ $labels.type }}":
            assert rule.split()[0] in sections[anchor]
            linked.add(anchor)
    assert set(sections) == types | linked
    for anchor, text in sections.items():
        assert re.findall(r"\*\*(\w+):", text) == ["Impact", "Diagnosis", "Remedy"], anchor
        assert f'id="runbooks/{anchor}"' in html
    for page in PAGES.values():
        assert set(re.findall(r"`(Regent[A-Z]\w+)`", read(page))) <= {
            rule.split()[0] for rule in rules
        }, page


def test_metrics_and_settings_named_in_the_manual_exist():
    generated = re.findall(r"<li><code>(.*?)</code> \(", run_regent("help", "--html").out)
    known = {name.removesuffix("_bucket").rpartition(".")[2] for name in generated}
    known |= set(re.findall(r"\w+", read("src/decision/guards/guard.def")))
    known |= set(re.findall(r'"(\w+)"', read("src/api/row/builtin_metrics.def")))
    known |= {"regent_desired_replicas", "retry_after_ms", "timeout_ms", "at_s"}
    known |= {
        "slow_ms",
        "wait_ms",
        "max_wait_ms",
        "interval_s",
        "time_s",
        "used_s",
    }  # Of the client and plugin protocols.
    for path in (
        "src/cli/backtest/simulate_trace.c",
        "src/api/row/dialects.def",
        "src/decision/forecast/forecast_input.c",
    ):
        known |= set(re.findall(r'"(\w+)"', read(path)))
    for topic, path in PAGES.items():
        text = without_generated_tables(read(path))
        named = re.findall(r"`(regent_\w+|\w+_(?:s|ms|percent))`", text)
        assert set(named) <= known, topic


def test_no_documented_command_copies_the_key_of_the_charts_ca():
    """Only the public certificate may be read, which has a Secret of its own."""
    deployment_guides = glob.glob(f"{SOURCE}/deploy/**/*.md", recursive=True)
    for path in *MARKDOWN_FILES, *deployment_guides:
        commands = read(path).replace("\\\n", " ")
        assert not re.search(r"\bget\b.* secrets?\b.*[ /]regent-ca(?!-)", commands), path


def test_every_documented_command_line_parses():
    """Appending --help makes regent parse a command line without running it."""
    for path in MARKDOWN_FILES:
        for line in re.findall(
            r"(?:^|sudo |\| )regent (.*)", "".join(shell_blocks(read(path))), re.M
        ):
            words = list(
                itertools.takewhile(
                    lambda word: word[0] not in "|&<>", shlex.split(line, comments=True)
                )
            )
            result = run_regent(*words, "--help")
            assert result.code == OK and result.err == "", (path, line, result.err)


def test_every_command_and_flag_named_in_markdown_exists():
    """Covers incomplete command lines too, such as those in prose."""

    @functools.cache
    def usage(program, *words):
        return subprocess.check_output([f"{BUILD}/{program}", *words, "--help"], text=True)

    commands = [
        name.split()
        for name in re.findall(r"^ *regent ([a-z -]+): ", run_regent("help", "commands").out, re.M)
    ]
    commands += [
        name[1:]
        for name in commands
        if name[0] == "policy" and run_regent(name[1], "--help").code == OK
    ]
    readmes = [
        path
        for folder in ("policies", "contrib/clients/*", "deploy/**")
        for path in glob.glob(f"{SOURCE}/{folder}/README.md", recursive=True)
    ]
    unknown = []
    for path in sorted({*MARKDOWN_FILES, *readmes} - {f"{SOURCE}/CHANGELOG.md"}):
        text = without_generated_tables(read(path)).replace("\\\n", " ")
        code = re.findall(r"`([^`]+)`", without_code(text))
        code += re.findall(r"^    (.*)", without_code(text), re.M)
        code += "".join(
            re.findall(r"^ *```(?:sh|console|text)\n(.*?)```", text, re.M | re.S)
        ).splitlines()
        for program, rest in itertools.chain(
            *(
                re.findall(
                    r"(?:^ *|\$\(|(?:[|&$}]|--|sudo|until) )(regent|regentd|regent-agent)\s([^|&;#)]*)",
                    line,
                )
                for line in code
            )
        ):
            words = list(itertools.takewhile(re.compile("[a-z]").match, rest.split()))
            named = (
                [[]]
                if program != "regent"
                else [name for name in commands if name[: len(words)] == words[: len(name)]]
            )
            if not named or not all(
                any(re.search(rf" {flag}[ ,\n]", usage(program, *name)) for name in named)
                for flag in re.findall(r"(?<!\S)--?[a-zA-Z][\w-]*", rest)
            ):
                unknown.append(f"{os.path.relpath(path, SOURCE)}: {program} {rest}")
    assert not unknown, "\n".join(unknown)


def examples():
    """Yields the shell code under the heading "Example" of each page."""
    for topic, path in PAGES.items():
        for section in re.findall(r"^#+ Example.*?\n(.*?)(?=^##+ |\Z)", read(path), re.M | re.S):
            yield "".join(shell_blocks(section)).replace("/tmp/example", f"/tmp/{topic}")


@pytest.mark.parametrize(
    "topic,chart", [("autoscaling", "autoscaling"), ("forecasting", "slo-steps")]
)
def test_chart_has_the_sizes_that_its_example_simulates(tmp_path, topic, chart):
    """The text of the page explains these sizes, so correct it together with the chart."""
    script = shell_blocks(read(PAGES[topic]))[-1].replace("/tmp/example", str(tmp_path))
    env = {**os.environ, "PATH": f"{BUILD}:{os.environ['PATH']}"}
    output = subprocess.check_output(["bash", "-ec", script], env=env, text=True)
    runs = [re.findall(r" -> (\d+): ", run) for run in output.split("built-in policy\n")[1:]]
    lines = re.findall(r' d="M0 \d+((?: H\d+ V\d+)+) H', read(DOCS, f"images/{chart}.svg"))
    assert runs and sorted(runs) == sorted(re.findall(r"V(\d+)", line) for line in lines)


START_CONTROLLER = """\
set -ex
regentd --dev --admin-socket "$REGENT_SOCKET" --http-address 127.0.0.1:7413 \\
    --agent-address 127.0.0.1:7410 &
trap 'kill $(jobs -p) || :; wait' EXIT
until regent cluster status; do sleep 0.1; done
"""


def test_every_example_succeeds(tmp_path):
    """The examples run in one shell against one controller, on free ports."""
    ports = {}
    script = (START_CONTROLLER + "\n".join(examples())).replace("/tmp/", f"{tmp_path}/")
    script = re.sub(
        r"\b74[12]\d\b", lambda match: ports.setdefault(match[0], str(free_port())), script
    )
    env = {
        **os.environ,
        "PATH": f"{BUILD}:{os.environ['PATH']}",
        "REGENT_SOCKET": str(tmp_path / "socket"),
    }
    result = subprocess.run(
        ["bash", "-c", script],
        capture_output=True,
        env=env,
        stdin=subprocess.DEVNULL,
        text=True,
        timeout=90 * SLOW,
    )
    assert result.returncode == 0, result.stderr[-3000:]
    assert "exit status 66" in result.stdout and '"replicas": 3' in result.stdout


# -- JSON Schemas ---------------------------------------------------------------

TARGET = {"min": 1, "max": 9}
CIRCUIT = {"service": "payments"}
SPECS = (
    [
        ("target", {**TARGET, **more})
        for more in [
            {},
            {"replicas": 3},
            {"mode": "observe"},
            {"mode": "shadow"},
            {"mode": 1},
            {"min": -1},
            {"min": "1"},
            {"max": 1.5},
            {"min_replicas": 1},
            {"actuator": {"agent": "node-1"}},
            {"actuator": {"agent": "no/de"}},
            {"actuator": {"labels": {"role": "scaler"}}},
            {"actuator": {"labels": {}}},
            {"actuator": {"agent": "a", "labels": {"b": "c"}}},
            {"actuator": {}},
            {"actuator": {"agnet": "a"}},
            {"actuator": "node-1"},
            {"actuator": {"agent": "a", "plugin": "aws", "resource": "asg/web"}},
            {"actuator": {"agent": "a", "plugin": "aws"}},
            {"actuator": {"agent": "a", "resource": "b"}},
            {"actuator": {"plugin": "aws", "resource": "asg/web"}},
            {"depends_on": ["eu/shop/circuit/payments"]},
            {"depends_on": ["payments"]},
            {"depends_on": ["eu/shop/deployment/web"]},
            {"depends_on": ["shop/deployment/web"]},
            {"depends_on": "payments"},
            {"caller_namespaces": ["blog"]},
            {"caller_namespaces": ["eu/blog"]},
            *(
                {"metrics": [{"name": "depth", **more}]}
                for more in [
                    {"query": "sum(x)"},
                    {"query": ""},
                    {"name": "a b"},
                    {"aggregate": "sum"},
                    {"inverse": True},
                    {"aggregate": "mean"},
                    {"aggregate": "sum", "query": "x"},
                    {"inverse": 1},
                ]
            ),
            {"metrics": [{"name": f"g{i}"} for i in range(41)]},
            {"labels": {"a": "b"}},
            {"labels": {"a": 1}},
            {"agents": ["a"]},
            {"agents": [1]},
            {
                "metrics": [
                    {"resource": "cpu", "utilization": 70},
                    {"name": "lag", "value": 0.5},
                    {"name": "depth", "query": "sum(x)", "per_replica": 100},
                ]
            },
            {"metrics": [{"resource": "cpu", "utilization": 0.7}]},
            *({"metrics": [{"resource": "cpu", "utilization": n}]} for n in ("70%", "70m")),
            *({"metrics": [{"resource": "memory", "average": n}]} for n in ("1Gi", "1%")),
            {"settings": {"scale_up": {"tolerance": "5%"}}},
            {"metrics": [{"name": "lag"}]},
            {"metrics": [{"name": "lag", "value": 1, "per_replica": 1}]},
            {"metrics": {}},
            {"metrics": [{"name": "lag", "value": 0}]},
            {"slo": {"p99_latency": "1.5s"}},
            {"slo": {"p99_latency": "500ms", "budget": "0.1%"}},
            {"slo": {"p99_latency": 500}},
            {"slo": {"p99_latency": "500ms", "budget": 1}},
            {"slo": {"budget": "1%"}},
            {"parameters": {"tier": [1, {"a": None}]}},
            {"parameters": []},
            {"slo": None},
            {"hook_timeout": 5000},
            {"hook_timeout": "5s"},
            {"settings": {"scale_down": {"stabilization": "1m"}}},
            {"settings": {"down_window": 60}},
            {"settings": {"emulate": "speed"}},
            {"paused": True},
            {"paused": "true"},
            {"paused": False},
            {"paused": {}},
            {"paused": 3},
            *({"paused": {"replicas": n}} for n in (0, -1, 100001)),
            *(
                {"metrics": [{**source, **target}]}
                for source in [
                    {"resource": "memory", "container": "app"},
                    {"resource": "cpu", "activation": 1},
                    {"name": "a", "server": "b"},
                    {"name": "a", "query": "x", "server": "b", "if_empty": 0},
                    {"name": "a", "pods": {"metric": "m", "selector": "a=b"}},
                    {"name": "a", "pods": {}},
                    {"name": "a", "object": {"kind": "Service", "name": "web", "metric": "m"}},
                    {"name": "a", "external": {"metric": "m"}, "activation": 0},
                    {"name": "a", "external": {"metric": "m"}, "query": "x"},
                    {"name": "a", "scrape": {"port": 80, "metric": "m"}},
                    {"name": "a", "plugin": {"name": "p", "metric": "m"}},
                ]
                for target in [{"average": 0.5}, {"value": 2}]
            ),
        ]
    ]
    + [("target", {"min": 1}), ("target", [])]
    + [
        ("circuit", {**CIRCUIT, **more})
        for more in [
            {},
            {"scope": "zone"},
            {"scope": "planet"},
            {"each": "instance"},
            {"each": "zone"},
            {"mode": "shadow"},
            {"mode": "observe"},
            {"service": "a b"},
            {"service": ""},
            {"timeout": "1.5s"},
            {"timeout": 5},
            {"timeout": "5"},
            *({"retries": {"max": 1, "backoff": backoff}} for backoff in (0, 5, "5ms")),
            {"retry_budget": "20%", "retries": "2", "error_percent": "5%"},
            {"probes": 10},
            {"strategy": "threshold"},
            {"error_percent": 0},
            {"settings": {"strategy": "threshold"}},
            {"settings": {"slow_call_duration": "100ms"}},
            {"settings": {"slow_call_duration": 5}},
            {"settings": {"scale_down": {"stabilization": "1s"}}},
            {"min": 1},
        ]
    ]
    + [("circuit", {})]
)


def test_schema_and_controller_accept_the_same_specs(dev, tmp_path):
    """The schemas are applied with the built-in function json.match_schema."""
    schemas = {
        kind: json.loads(run_regent("help", kind, "--schema").out) for kind in ("target", "circuit")
    }
    (tmp_path / "data.json").write_text(json.dumps({"schemas": schemas}))
    validation = run_regent(
        "eval",
        "-d",
        str(tmp_path / "data.json"),
        "-I",
        "-f",
        "raw",
        "[json.match_schema(x[1], data.schemas[x[0]])[0] | some x in input]",
        stdin=json.dumps(SPECS),
    )
    assert validation.code == OK, validation
    for (kind, spec), valid in zip(SPECS, json.loads(validation.out)):
        put = dev.regent(kind, "put", f"eu/shop/{kind}/x", "-", stdin=json.dumps(spec))
        assert (put.code == OK) == valid, (kind, spec, put)


def test_schema_of_another_topic_is_a_usage_error():
    assert run_regent("help", "hook", "--schema").code == USAGE


# -- regent check ---------------------------------------------------------------


def run_check(folder, text, *words, manifest=None):
    """Runs `regent check` on a policy and returns the result."""
    (folder / "policy.rego").write_text(text)
    if manifest is not None:
        (folder / ".manifest").write_text(json.dumps({"metadata": {"regent": manifest}}))
    return run_regent("check", str(folder), *words)


@pytest.mark.parametrize(
    "package,ref,outcome",
    [
        ("scaling", "input.metrics.p99_latency_ms", "valid"),
        ("scaling", "input.metrics.p99_latency", "warning"),  # It may be a custom metric.
        ("scaling", "input.window.short.metrics.eror_rate", "warning"),
        ("scaling", "input.curent_replicas", "error"),
        ("scaling", "input.metrics.queue_depth", "valid"),  # a gauge
        ("scaling", "input.metrics.p95_latency_ms", "valid"),  # a query
        ("circuit_breaker", "input.metrics.consecutive_failures", "valid"),
        ("circuit_breaker", "input.metrics.queue_depth", "warning"),
        ("circuit_breaker", "input.current_replicas", "error"),
        ("mine", "input.metrics.p99_latency", "valid"),  # not an entry point
    ],
)
def test_check_applies_the_input_schema_to_entry_points(tmp_path, package, ref, outcome):
    rule = "admit" if package == "circuit_breaker" else "desired_replicas"
    text = f"package {package}\n\n{rule} := {ref}\n"
    result = run_check(tmp_path, text)
    assert (result.code != OK) == (outcome == "error"), result
    assert ("policy.rego:3: " in result.err and ref in result.err) == (outcome != "valid")
    assert (run_check(tmp_path, text, "--strict").code == OK) == (outcome == "valid")


def test_check_follows_the_manifest_and_an_explicit_schema(tmp_path):
    text = "package mine\n\ndesired_replicas := input.spec.min\n\nopen := input.spec.min > 1\n"
    both = {"scaling": "mine", "circuit": "mine"}
    assert run_check(tmp_path, text, manifest={"scaling": "mine"}).code == OK
    assert "policy.rego:5: " in run_check(tmp_path, text, manifest=both).err
    (tmp_path / "schema.json").write_text('{"type": "object"}')
    assert run_check(tmp_path, text, "-s", str(tmp_path / "schema.json")).code == OK


def test_check_knows_the_data_in_the_folder(tmp_path):
    text = "package scaling\n\ndesired_replicas := data.scaling.size\n"
    assert run_check(tmp_path, text).code != OK
    (tmp_path / "data.json").write_text('{"scaling": {"size": 3}}')
    assert run_check(tmp_path, text).code == OK


def test_check_and_push_refuse_a_mistake_alike(dev, tmp_path):
    text = 'package rules.a\n\ntrip contains "errors" if input.metrics.error_rate > 10\n'
    checked = run_check(tmp_path, text)
    pushed = dev.regent("bundle", "push", str(tmp_path), "--region", "xw", "--approve", "try it")
    for result in checked, pushed:
        assert result.code != OK and "policy.rego:3: " in result.err and "write 0.1" in result.err


def test_optimized_build_keeps_rules_acceptable(dev, tmp_path):
    policy, archive = tmp_path / "policy", str(tmp_path / "bundle.tar.gz")
    policy.mkdir()
    (policy / "a.rego").write_text('package rules.a\n\nsize := 6\n\nat_least["x"] := size + 1\n')
    built = run_regent(
        "policy", "build", "-O", "2", "-e", "rules", "-o", archive, "-b", str(policy)
    )
    assert built.code == OK and built.err == "", built
    assert dev.regent("bundle", "push", archive, "--region", "xv").code == OK


def test_push_warns_of_a_misspelled_metric(dev, tmp_path):
    text = "package scaling\n\ndesired_replicas := input.metrics.{}\n"

    def push(name, *words):
        (tmp_path / "policy.rego").write_text(text.format(name))
        return dev.regent("bundle", "push", str(tmp_path), "--region", "xy", *words)

    result = push("p99_latency", "--strict")
    assert result.code == REFUSED and "did you mean `p99_latency_ms`" in result.err
    result = push("p99_latency")
    assert result.code == OK and "did you mean `p99_latency_ms`" in result.err
    result = push("p99_latency_ms", "--strict")
    assert result.code == OK and result.err == ""


def test_check_with_region_knows_its_gauges_and_queries(dev, tmp_path):
    spec = {**TARGET, "metrics": [{"name": "p99_latency"}, {"name": "depth", "query": "sum(x)"}]}
    assert (
        dev.regent("target", "put", "xx/shop/deployment/web", "-", stdin=json.dumps(spec)).code
        == OK
    )

    def code(ref):
        (tmp_path / "policy.rego").write_text(
            f"package scaling\n\ndesired_replicas := input.metrics.{ref}\n"
        )
        return run_regent(
            "check", str(tmp_path), "--region", "xx", env={"REGENT_SOCKET": dev.any().socket}
        ).code

    assert code("p99_latency") == code("depth") == code("cpu_avg") == OK
    assert code("queue_depth") != OK
