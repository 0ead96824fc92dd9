"""Keeps the generated tables in src/docs equal to those that `regent` generates from the code.

lint.py imports the rule that compares them. `make update-tables` runs this file to rewrite them.
"""
import os
import re
import shutil
import subprocess
import sys

sys.dont_write_bytecode = True
from repository import make_words  # noqa: E402
from sources import TOP, Skip, files, read  # noqa: E402

START, END = "<!-- table: ", "<!-- end of table -->"
TABLE = re.compile(rf"^{START}(?P<name>\S+) -->\n(?P<text>(?:(?!{START}).*\n)*?){END}$", re.M)


def pages():
    """Returns the text of each page that has a table, by its path."""
    texts = {path: read(path) for path in files("src/docs", suffixes=(".md",))}
    return {path: text for path, text in texts.items() if START in text}


def regent_command():
    emulator = make_words("EMULATOR")
    program = os.path.join(os.environ.get("builddir", "."), "regent")
    if not os.path.exists(program):
        raise Skip("regent is not built")
    return [*emulator, program]


def generate(regent, name):
    return subprocess.check_output([*regent, "help", "--table", name], encoding="utf-8")


def words(markdown):
    """Returns the words without what mdformat changes: line breaks, escapes and list markers."""
    return re.sub(r"^\* ", "- ", markdown, flags=re.M).replace("\\", "").split()


def manual_has_the_generated_tables():
    regent = regent_command()
    for path, text in pages().items():
        tables = list(TABLE.finditer(text))
        if not len(tables) == text.count(START) == text.count(END):
            yield f"{path}: each line {START}NAME --> needs one line {END} after it"
        for table in tables:
            if words(table["text"]) != words(generate(regent, table["name"])):
                yield f"{path}: the table {table['name']} is out of date; run make update-tables"


def update_tables():
    if not shutil.which("mdformat"):
        sys.exit('mdformat is not installed; see "Documentation" in CONTRIBUTING.md')
    regent, texts = regent_command(), pages()

    def current(table):
        return f"{START}{table['name']} -->\n\n{generate(regent, table['name'])}\n{END}"

    for path, text in texts.items():
        updated = TABLE.sub(current, text)
        with open(os.path.join(TOP, path), "w", encoding="utf-8") as file:
            file.write(updated)
    subprocess.run(["mdformat", *texts], cwd=TOP, check=True)


RULES = [manual_has_the_generated_tables]

if __name__ == "__main__":
    update_tables()
