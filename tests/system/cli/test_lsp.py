"""End-to-end tests of regent lsp over JSON-RPC."""
import contextlib
import json
import os
import subprocess

import pytest

REGENT = os.path.abspath(os.path.join(os.environ.get("builddir", "."), "regent"))
SHOP = """package shop

import data.lib.times as t

open if {
	input.hour >= first
	not t.holiday[input.day]
}

first := 9

late contains x if {
	some x in input.hours
	count(x) > first
}
"""
LIB = """package lib.times

holiday[day] if day == 25
"""


class Editor:
    """An LSP client with one open workspace."""

    def __init__(self, folder, **capabilities):
        self.folder, self.n, self.diagnostics = folder, 0, {}
        # pylint: disable-next=consider-using-with
        self.process = subprocess.Popen(
            [REGENT, "lsp"], cwd=folder, stdin=subprocess.PIPE, stdout=subprocess.PIPE
        )
        self.server_capabilities = self.request(
            "initialize", rootUri=folder.as_uri(), capabilities={"general": capabilities}
        )["capabilities"]
        self.notify("initialized")

    def send(self, message):
        text = json.dumps({"jsonrpc": "2.0", **message}, ensure_ascii=False).encode()
        self.process.stdin.write(b"Content-Length: %d\r\n\r\n" % len(text) + text)
        self.process.stdin.flush()

    def read(self):
        length = 0
        while line := self.process.stdout.readline().strip():
            name, value = line.split(b":")
            assert name == b"Content-Length"
            length = int(value)
        message = json.loads(self.process.stdout.read(length))
        if message.get("method") == "textDocument/publishDiagnostics":
            self.diagnostics[message["params"]["uri"]] = message["params"]["diagnostics"]
        return message

    def request(self, method, **params):
        self.n += 1
        self.send({"id": self.n, "method": method, "params": params})
        while (response := self.read()).get("id") != self.n:
            pass
        return response["result"] if "result" in response else response["error"]

    def notify(self, method, **params):
        self.send({"method": method, "params": params})

    def document(self, name):
        return {"uri": (self.folder / name).as_uri()}

    def open(self, name, text=None):
        text = (self.folder / name).read_text(encoding="utf-8") if text is None else text
        self.notify(
            "textDocument/didOpen",
            textDocument={**self.document(name), "languageId": "rego", "version": 1, "text": text},
        )

    def change(self, name, text):
        self.notify(
            "textDocument/didChange",
            textDocument={**self.document(name), "version": 2},
            contentChanges=[{"text": text}],
        )

    def errors(self, name):
        """Waits for the file's next diagnostics and returns their messages."""
        uri = self.document(name)["uri"]
        self.diagnostics.pop(uri, None)
        while uri not in self.diagnostics:
            self.read()
        return [error["message"] for error in self.diagnostics[uri]]

    def at(self, method, name, line, character, **more):
        return self.request(
            f"textDocument/{method}",
            textDocument=self.document(name),
            position={"line": line, "character": character},
            **more,
        )

    def end(self):
        assert self.request("shutdown") is None
        self.notify("exit")
        self.process.communicate(timeout=60)
        return self.process.returncode


@pytest.fixture
def folder(tmp_path):
    (tmp_path / "shop.rego").write_text(SHOP, encoding="utf-8")
    (tmp_path / "lib").mkdir()
    (tmp_path / "lib" / "times.rego").write_text(LIB, encoding="utf-8")
    return tmp_path


@contextlib.contextmanager
def editing(folder, **capabilities):
    editor = Editor(folder, **capabilities)
    try:
        yield editor
        assert editor.end() == 0
    finally:
        editor.process.kill()
        editor.process.communicate()


def location(response):
    start = response["range"]["start"]
    return os.path.basename(response["uri"]), start["line"], start["character"]


def test_diagnostics_follow_edits(folder):
    with editing(folder) as editor:
        editor.open("shop.rego", SHOP.replace("first := 9", "frist := 9"))
        assert "first is unsafe" in editor.errors("shop.rego")[0]
        editor.change("shop.rego", SHOP + "x := ")
        assert (
            "parse error" in " ".join(editor.errors("shop.rego"))
            or editor.diagnostics[editor.document("shop.rego")["uri"]][0]["code"]
            == "rego_parse_error"
        )
        editor.change("shop.rego", SHOP)
        assert editor.errors("shop.rego") == []


def test_definition_and_references_are_found(folder):
    with editing(folder) as editor:
        editor.open("shop.rego")
        assert location(editor.at("definition", "shop.rego", 5, 17)) == ("shop.rego", 9, 0)
        assert location(editor.at("definition", "shop.rego", 6, 8)) == ("times.rego", 2, 0)
        assert location(editor.at("definition", "shop.rego", 13, 8)) == ("shop.rego", 12, 6)
        assert editor.at("definition", "shop.rego", 13, 3) is None  # a builtin
        uses = editor.at("references", "shop.rego", 9, 2, context={"includeDeclaration": True})
        assert [location(use)[1] for use in uses] == [5, 9, 13]


def test_hover_shows_the_definition(folder):
    with editing(folder) as editor:
        editor.open("shop.rego")

        def hover(line, character):
            return editor.at("hover", "shop.rego", line, character)["contents"]["value"]

        assert "first := 9" in hover(5, 17) and "data.shop.first" in hover(5, 17)
        assert "holiday[day] if day == 25" in hover(6, 8)
        assert "`count`" in hover(13, 3)
        assert editor.at("hover", "shop.rego", 1, 0) is None


def test_names_are_completed(folder):
    with editing(folder) as editor:
        editor.open("shop.rego")
        editor.change("shop.rego", SHOP + "\nz := t.")  # the file does not parse at this point

        def completions(line, character):
            return {item["label"] for item in editor.at("completion", "shop.rego", line, character)}

        assert completions(16, 7) == {"holiday"}
        editor.change("shop.rego", SHOP + "\nz := fi")
        assert completions(16, 7) == {"first"}
        editor.change("shop.rego", SHOP + "\nz := json.unm")
        assert completions(16, 13) == {"unmarshal"}
        editor.change("shop.rego", SHOP + "\nz := input.")
        assert {"hour", "day", "hours"} <= completions(16, 11)


def test_rename_updates_all_references(folder):
    with editing(folder) as editor:
        editor.open("shop.rego")
        changed = editor.at("rename", "shop.rego", 6, 8, newName="closed")["changes"]
        assert {
            os.path.basename(uri): [edit["newText"] for edit in edits]
            for uri, edits in changed.items()
        } == {"shop.rego": ["closed"], "times.rego": ["closed"]}
        changed = editor.at("rename", "shop.rego", 12, 6, newName="y")["changes"]
        assert [len(edits) for edits in changed.values()] == [3]
        for new in "if", "a b", "first", "x y":
            assert "code" in editor.at("rename", "shop.rego", 12, 6, newName=new)
        assert "code" in editor.at("rename", "shop.rego", 13, 3, newName="z")
        # These names would shadow a rule, a built-in or an import.
        for new in "x", "count", "t", "input":
            assert "code" in editor.at("rename", "shop.rego", 9, 1, newName=new), new
        editor.open("lib/times.rego")
        editor.change("lib/times.rego", "\n" + LIB + "x := ")
        error = editor.at("rename", "shop.rego", 6, 8, newName="closed")
        assert "times.rego uses this symbol" in error["message"]


def test_formatting_returns_canonical_text(folder):
    with editing(folder) as editor:
        editor.open("shop.rego", "package a\nb:=1")
        [edit] = editor.request(
            "textDocument/formatting", options={}, textDocument=editor.document("shop.rego")
        )
        assert edit["newText"] == "package a\n\nb := 1\n"
        editor.change("shop.rego", edit["newText"])
        assert (
            editor.request(
                "textDocument/formatting", options={}, textDocument=editor.document("shop.rego")
            )
            == []
        )


@pytest.mark.parametrize("encoding, character", [("utf-16", 14), ("utf-8", 17)])
def test_positions_use_the_negotiated_encoding(folder, encoding, character):
    text = 'package a\n\nx := ["é😀", y]\n\ny := 1\n'
    with editing(folder, positionEncodings=[encoding]) as editor:
        assert editor.server_capabilities["positionEncoding"] == encoding
        editor.open("shop.rego", text)
        assert location(editor.at("definition", "shop.rego", 2, character))[1] == 4
        assert editor.at("hover", "shop.rego", 2, character)["range"]["start"] == {
            "line": 2,
            "character": character - 1,
        }


def test_malformed_message_terminates_the_server():
    for bad in b"hello\r\n\r\n", b"Content-Length: 99999999999\r\n\r\n", b"x" * 5000:
        done = subprocess.run(
            [REGENT, "lsp"], input=bad, capture_output=True, timeout=60, check=False
        )
        assert done.returncode == 1 and done.stdout == b"", bad
