"""Parses YAML, environment files and commands as Compose does, which differs from Python's ways."""
import functools
import json
import re

PARSED_FILES_MAX = 256
ENV_FILE_LINE = re.compile(
    r"""^[ \t]*(?:export\ +)?(\w+)\ *[=:]\ *
    (?: "((?:[^"\\]|\\[\s\S])*)" | '((?:[^'\\]|\\[\s\S])*)' | (.*?)[ \t]*(?:\ \#.*)?$ )""",
    re.MULTILINE | re.VERBOSE,
)
ENV_FILE_ESCAPES = {"n": "\n", "r": "\r", "t": "\t", '"': '"', "\\": "\\", "$": "$$"}
COMMAND_ESCAPES = {"n": "\n", "t": "\t"}
WORD_PART = re.compile(r"""'([^']*)'|"((?:[^"\\]|\\.)*)"|(\\.|[^\s'"\\;&|<>])""", re.DOTALL)
WORD = re.compile(rf"\s*(?!\d+>)((?:{WORD_PART.pattern})+)", re.DOTALL)


class Replacement:
    """A value with the tag !override or !reset, which is not merged with an earlier one."""


class ReplacementList(Replacement, list):
    pass


class ReplacementDict(Replacement, dict):
    pass


def parse_yaml(text):
    import yaml

    def construct_tagged(loader, node):
        if isinstance(node, yaml.SequenceNode) and node.tag == "!override":
            return ReplacementList(loader.construct_sequence(node, deep=True))
        if isinstance(node, yaml.MappingNode) and node.tag == "!override":
            return ReplacementDict(loader.construct_mapping(node, deep=True))
        return ReplacementDict() if node.tag == "!reset" else node.value

    class Composer(yaml.composer.Composer):
        def compose_node(self, parent, index):
            if not self.check_event(yaml.AliasEvent):  # An anchor may be defined again.
                self.anchors.pop(self.peek_event().anchor, None)
            return super().compose_node(parent, index)

    # Only the parser in C accepts a tab before a comment, or a URL's query within brackets.
    base = getattr(yaml, "CSafeLoader", yaml.SafeLoader)

    class Loader(Composer, base):
        def __init__(self, stream):
            base.__init__(self, stream)
            Composer.__init__(self)

        def resolve(self, kind, value, implicit):
            # PyYAML follows YAML 1.1, in which `no` is a boolean and `12:30` is a number.
            if kind is yaml.ScalarNode and re.fullmatch("(?i)yes|no|on|off|.*:.*", value):
                return self.DEFAULT_SCALAR_TAG
            return super().resolve(kind, value, implicit)

    Loader.add_constructor(None, construct_tagged)
    try:
        return list(yaml.load_all(text, Loader))
    except yaml.YAMLError as error:  # Its text quotes the file, which may have secrets.
        mark = getattr(error, "problem_mark", None)
        line = mark and min(mark.line + 1, len(text.splitlines()))
        raise ValueError("invalid YAML" + (f" in line {line}" if line else "")) from None


@functools.lru_cache(PARSED_FILES_MAX)
def parse_documents(text):
    """Returns the documents of a file. Compose also accepts JSON, not all of which is YAML 1.1."""
    try:
        return [json.loads(text)]
    except ValueError:
        return parse_yaml(text)


def parse_env_file(text):
    """Yields the name and the value of each variable. The value must still be interpolated."""
    for name, double_quoted, single_quoted, plain in ENV_FILE_LINE.findall(text):
        unescaped = re.sub(r"\\(.)", lambda m: ENV_FILE_ESCAPES.get(m[1], m[0]), double_quoted)
        yield name, unescaped or single_quoted.replace("\\'", "'").replace("$", "$$") or plain


def split_command(text):
    """Returns the words before the first shell operator: for `rm a && ls b`, Compose runs `rm a`."""

    def unquote(part):
        escaped = part[2] or part[3] or ""
        return part[1] or re.sub(r"(?s)\\(.)", lambda m: COMMAND_ESCAPES.get(m[1], m[1]), escaped)

    words, position = [], 0
    while word := WORD.match(text, position):
        words.append(WORD_PART.sub(unquote, word[1]))
        position = word.end()
    if text[position:].lstrip().startswith(("'", '"', "\\")):
        raise ValueError("a command has an unfinished quotation or escape")
    return words
