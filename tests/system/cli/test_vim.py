"""Vim syntax highlighting for Rego (contrib/integrations/vim)."""
import os
import shutil
import subprocess

import pytest
from harness import SOURCE

VIM = os.path.join(SOURCE, "contrib", "integrations", "vim")
TEXT = """\
# METADATA
# title: text
package a

deny contains input.package if {
	some x in input.list
	not contains(x, $"a{x.not}b")
}
"""
# Line, column and expected highlight group; "" means none.
EXPECTED = [
    (1, 3, "regoMetadata"),
    (2, 3, "regoMetadataKey"),
    (2, 10, "regoComment"),
    (3, 1, "regoStatement"),
    (3, 9, ""),
    (5, 6, "regoKeyword"),
    (5, 15, "regoRoot"),
    (5, 22, "regoName"),
    (5, 29, "regoConditional"),
    (6, 2, "regoKeyword"),
    (6, 9, "regoKeyword"),
    (7, 2, "regoKeyword"),
    (7, 6, "regoCall"),
    (7, 20, "regoTemplate"),
    (7, 23, "regoName"),
]


def vim_has_syntax():
    vim = shutil.which("vim")
    return (
        vim is not None
        and "+syntax" in subprocess.run([vim, "--version"], capture_output=True, text=True).stdout
    )


@pytest.mark.skipif(not vim_has_syntax(), reason="vim is not installed")
def test_tokens_get_their_highlight_groups(tmp_path):
    (tmp_path / "a.rego").write_text(TEXT)
    ask = "".join(f"echo synIDattr(synID({row}, {col}, 1), 'name')\n" for row, col, _ in EXPECTED)
    (tmp_path / "ask.vim").write_text(
        f"set runtimepath^={VIM}\nfiletype plugin on\nsyntax on\n"
        f"edit a.rego\nredir! > shown\n{ask}redir END\nqall!\n"
    )
    subprocess.run(
        ["vim", "-N", "-e", "-s", "-u", "NONE", "-S", "ask.vim"], cwd=tmp_path, timeout=60
    )
    shown = (tmp_path / "shown").read_text().split("\n")[1:]
    assert shown == [group for _, _, group in EXPECTED]
