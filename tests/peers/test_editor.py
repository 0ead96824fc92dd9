"""regent lsp and a client of others, which takes nothing that the protocol has not."""
import asyncio

import peers
import pytest
from fleet import program

TEXT = "package a\n\nb if input.x > c\n\nc := 1\n"


@pytest.fixture(scope="module", autouse=True)
def _the_client():
    with peers.python_packages("pygls"):
        yield


async def edit(folder):
    # pylint: disable=import-error,import-outside-toplevel
    from lsprotocol import types
    from pygls.lsp.client import LanguageClient
    client, told = LanguageClient("editor", "1"), asyncio.Queue()
    client.feature(types.TEXT_DOCUMENT_PUBLISH_DIAGNOSTICS)(
        lambda params: told.put_nowait(params))  # pylint: disable=unnecessary-lambda
    document = types.TextDocumentIdentifier((folder / "a.rego").as_uri())
    place = {"text_document": document, "position": types.Position(2, 15)}
    await client.start_io(program("regent"), "lsp")
    can = await client.initialize_async(types.InitializeParams(
        capabilities=types.ClientCapabilities(), root_uri=folder.as_uri()))
    assert can.capabilities.rename_provider.prepare_provider
    client.initialized(types.InitializedParams())
    client.text_document_did_open(types.DidOpenTextDocumentParams(
        types.TextDocumentItem(document.uri, "rego", 1, TEXT.replace("1", "d"))))
    [error] = (await told.get()).diagnostics
    assert "d is unsafe" in error.message and error.range.start == types.Position(4, 5)
    client.text_document_did_change(types.DidChangeTextDocumentParams(
        types.VersionedTextDocumentIdentifier(2, document.uri),
        [types.TextDocumentContentChangeWholeDocument(TEXT)]))
    assert not (await told.get()).diagnostics
    found = await client.text_document_definition_async(types.DefinitionParams(**place))
    assert found.range.start == types.Position(4, 0)
    shown = await client.text_document_hover_async(types.HoverParams(**place))
    assert "c := 1" in shown.contents.value
    offered = await client.text_document_completion_async(types.CompletionParams(**place))
    assert "c" in {item.label for item in offered}
    changed = await client.text_document_rename_async(types.RenameParams(new_name="d", **place))
    assert len(changed.changes[document.uri]) == 2
    edits = await client.text_document_formatting_async(types.DocumentFormattingParams(
        document, types.FormattingOptions(4, False)))
    assert list(edits) == []
    await client.shutdown_async(None)
    client.exit(None)
    await client.stop()


def test_an_editor_is_helped(tmp_path):
    (tmp_path / "a.rego").write_text(TEXT, encoding="utf-8")
    asyncio.run(asyncio.wait_for(edit(tmp_path), 120))
