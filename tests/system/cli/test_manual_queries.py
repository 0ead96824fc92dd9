"""Tests the PromQL queries that the manual and the examples recommend."""
import pathlib
import re
import shutil

import pytest
from harness import SOURCE
from harness.rolling_update import assert_steady_in_rolling_update

pytestmark = pytest.mark.skipif(
    shutil.which("promtool") is None, reason="promtool is not installed"
)

FILES = "README.md", "src/docs/**/*.md", "policies/**/*.md", "policies/**/*.yaml"
FILES += "contrib/examples/**/*.md", "contrib/examples/**/*.yaml"
DATADOG_SECTION = re.compile(r"^## Datadog\n.*?(?=^## |\Z)", re.M | re.S)  # It has no PromQL.
# A query is the value of a YAML member `query`, or an aggregation in backquotes.
QUERY = re.compile(
    r"""\bquery: (?:'(.*?)'|"(.*?)"|>-?\n((?: +[^-\s].*\n)+?)(?= *(?:- |\w+: |```))|(\S.*))"""
    r"|`((?:sum|avg|min|max)(?:_over_time)?\b[^`]*\([^`]*[{[][^`]*)`"
)


def test_queries_are_steady_in_a_rolling_update(tmp_path):
    queries = [
        " ".join("".join(groups).split())
        for pattern in FILES
        for path in pathlib.Path(SOURCE).glob(pattern)
        for groups in QUERY.findall(DATADOG_SECTION.sub("", path.read_text()))
    ]
    assert sum("vllm:" in query for query in queries) >= 3, "a notation is not recognized"
    assert_steady_in_rolling_update(queries, tmp_path)


@pytest.mark.parametrize(
    "query",
    [
        "sum(avg_over_time(vllm:running[1m]))",
        "avg_over_time(sum(vllm:running)[1m:5s])",  # It depends on staleness markers.
        "sum(jobs_waiting)",
        "sum(rate(calls_total[10s]))",
    ],
)
def test_query_that_miscounts_is_found(tmp_path, query):
    with pytest.raises(AssertionError, match="got: "):
        assert_steady_in_rolling_update([query], tmp_path)
