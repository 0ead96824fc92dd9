"""Tests `regent lsp` with pygls, a third-party client that validates every LSP message."""
import asyncio

import pytest
from harness import peers
from harness.fleet import program

TEXT = "package a\n\nb if input.x > c\n\nc := 1\n"


@pytest.fixture(scope="module", autouse=True)
def _client_packages():
    with peers.python_packages("pygls"):
        yield


async def edit(folder):
    # pylint: disable=import-error,import-outside-toplevel
    from lsprotocol import types
    from pygls.lsp.client import LanguageClient

    client, diagnostics = LanguageClient("editor", "1"), asyncio.Queue()
    client.feature(types.TEXT_DOCUMENT_PUBLISH_DIAGNOSTICS)(
        lambda params: diagnostics.put_nowait(params)
    )  # pylint: disable=unnecessary-lambda
    document = types.TextDocumentIdentifier((folder / "a.rego").as_uri())
    position = {"text_document": document, "position": types.Position(2, 15)}
    await client.start_io(program("regent"), "lsp")
    server_info = await client.initialize_async(
        types.InitializeParams(capabilities=types.ClientCapabilities(), root_uri=folder.as_uri())
    )
    assert server_info.capabilities.rename_provider.prepare_provider
    client.initialized(types.InitializedParams())
    client.text_document_did_open(
        types.DidOpenTextDocumentParams(
            types.TextDocumentItem(document.uri, "rego", 1, TEXT.replace("1", "d"))
        )
    )
    [error] = (await diagnostics.get()).diagnostics
    assert "d is unsafe" in error.message and error.range.start == types.Position(4, 5)
    client.text_document_did_change(
        types.DidChangeTextDocumentParams(
            types.VersionedTextDocumentIdentifier(2, document.uri),
            [types.TextDocumentContentChangeWholeDocument(TEXT)],
        )
    )
    assert not (await diagnostics.get()).diagnostics
    definition = await client.text_document_definition_async(types.DefinitionParams(**position))
    assert definition.range.start == types.Position(4, 0)
    hover = await client.text_document_hover_async(types.HoverParams(**position))
    assert "c := 1" in hover.contents.value
    completions = await client.text_document_completion_async(types.CompletionParams(**position))
    assert "c" in {item.label for item in completions}
    changed = await client.text_document_rename_async(types.RenameParams(new_name="d", **position))
    assert len(changed.changes[document.uri]) == 2
    edits = await client.text_document_formatting_async(
        types.DocumentFormattingParams(document, types.FormattingOptions(4, False))
    )
    assert list(edits) == []
    await client.shutdown_async(None)
    client.exit(None)
    await client.stop()


@pytest.mark.main_path
def test_pygls_client_completes_editing_session(tmp_path):
    (tmp_path / "a.rego").write_text(TEXT, encoding="utf-8")
    asyncio.run(asyncio.wait_for(edit(tmp_path), 120))
