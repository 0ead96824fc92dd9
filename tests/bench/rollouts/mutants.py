"""Generates versions of a region's bundle by mechanical edits of its rules, data and settings."""

import copy
import dataclasses
import re

from regions import TOP

INVERSE = {"<": ">=", "<=": ">", ">": "<=", ">=": "<", "==": "!=", "!=": "=="}
MIRROR = {"<": ">", "<=": ">=", ">": "<", ">=": "<="}
LARGE, SMALL = (10, 0.1), (0.9, 0.95, 1.05, 1.1)
SECTIONS = {"deployment": "targets", "circuit": "circuits"}
NUMBER = r"(?<![\w.])\d+(\.\d+)?\b"
# A rule ends before the next paragraph that is not an `else`.
RULE = r"(?ms)^(?!package|import|else)[a-z].*?(?=\n\n(?!else|\t)|\Z)"
EXPLAINING_RULES = "reasons?|describe|percent|rounded|cause|winners|size_text|adjustment_text"


@dataclasses.dataclass
class Version:
    name: str
    category: str
    bundle: dict
    keys: list  # The objects whose decisions it can change.


def _scaled(number, factor, integer):
    return round(number * factor) if integer else float(f"{number * factor:.6g}")


def _blank(pattern, text):
    return re.sub(pattern, lambda match: re.sub(".", " ", match[0]), text)


def _text_edits(text):
    """Yields (category, label, start, end, replacement). Rules that only explain are left alone."""
    code = _blank(r'"[^"\n]*"|#.*', text)
    for rule in re.finditer(RULE, code):
        if re.match(rf"(default )?({EXPLAINING_RULES}|allow)\b", rule[0]):
            continue

        def find(pattern, span=rule.span()):
            return re.compile(pattern).finditer(code, *span)

        yield "deleted rule", "delete", *rule.span(), ""
        for match in find(r"(?m)^\t[a-z].*[^{,\n]$"):
            yield "deleted rule", "delete-condition", *match.span(), "\ttrue"
        for match in find(r"(?<= )(<=|>=|==|!=|<|>)(?= )"):
            yield "inverted comparison", "invert", *match.span(), INVERSE[match[0]]
        for match in find(r"\bnot "):
            yield "inverted comparison", "drop-not", *match.span(), ""
        for match in find(NUMBER):
            number = float(match[0])
            is_threshold = number > 0.001 and number != 1
            for factor in LARGE * (number != 0) + SMALL * is_threshold:
                yield (
                    "constant" if factor in LARGE else "small change",
                    f"x{factor}",
                    *match.span(),
                    f"{number * factor:.10g}",
                )
        for match in find(r"(?m)(?:(?<=\t)|(?<=if ))([\w.]+) (<=|>=|<|>) ([\w.]+)$"):
            yield "refactoring", "mirror", *match.span(), f"{match[3]} {MIRROR[match[2]]} {match[1]}"
        for match in find(r"(?m)(?<= if )[^{\n]+$"):
            yield "refactoring", "braces", *match.span(), f"{{\n\t{text[slice(*match.span())]}\n}}"


def _module_edits(region):
    """Yields (category, label, kind of object, bundle)."""
    for module, text in region.bundle["modules"].items():
        for category, label, start, end, replacement in _text_edits(text):
            lines = text[:start].split("\n")
            is_circuit = module in ("circuit_breaker", "call_settings") or "circuit_" in lines[-1]
            if module == "thresholds" and not is_circuit and region.name != "steps":
                continue
            bundle = copy.deepcopy(region.bundle)
            bundle["modules"][module] = text[:start] + replacement + text[end:]
            yield (
                category,
                f"{module}:{len(lines)}:{len(lines[-1]) + 1}:{label}",
                "circuit" if is_circuit else "deployment",
                bundle,
            )


def _numbers(data, path=()):
    for key, value in data.items():
        if isinstance(value, dict):
            yield from _numbers(value, (*path, key))
        elif not isinstance(value, str):
            yield (*path, key), value


def _with_data(bundle, path, value):
    bundle = copy.deepcopy(bundle)
    parent = bundle["data"]
    for key in path[:-1]:
        parent = parent.setdefault(key, {})
    parent[path[-1]] = value
    return bundle


def _data_edits(region):
    for path, number in _numbers(region.bundle["data"]):
        kind = "circuit" if path[0] == "timeouts" or "circuit" in path[-1] else "deployment"
        for factor in LARGE + SMALL if path[0] != "regent" else ():
            value = _scaled(number, factor, path[0] == "timeouts")
            yield (
                "data" if factor in LARGE else "small change",
                f"{'.'.join(path)}={value:g}",
                kind,
                _with_data(region.bundle, path, value),
            )


def _for_one_object(region, changed, kind, name):
    """Returns a bundle that has both versions of the policy, and uses the changed one for `name`."""
    bundle = copy.deepcopy(region.bundle)
    for module, text in changed["modules"].items():
        bundle["modules"][f"new_{module}"] = re.sub(r"(?m)(^package |\bdata\.)", r"\1new.", text)
    bundle["data"]["new"] = changed["data"]
    entry, field, rules = (
        ("circuit", "service", ("open", "settings"))
        if kind == "circuit"
        else ("scaling", "deployment", ("desired_replicas",))
    )
    package = bundle[entry].removeprefix("data.")
    bundle["modules"]["split"] = "package split\n" + "".join(
        f'{rule} := data.{prefix}{package}.{rule} if input.{field} {operator} "{name}"\n'
        for rule in rules
        for prefix, operator in (("new.", "=="), ("", "!="))
    )
    bundle[entry] = "data.split"
    return bundle


def _setting_edits(region):
    """Yields (category, kind of object, setting, value) for each valid change of a setting."""
    table = (TOP / "src/decision/settings/settings.def").read_text()
    for macro, name, initial, type_, arguments in re.findall(
        r'(?m)^(TARGET|CIRCUIT)\(\w+, "(.*?)", \w+, (-?\d+), (\w+)(?:\((.*?)\))?,', table
    ):
        kind, initial = "deployment" if macro == "TARGET" else "circuit", int(initial)
        if type_ in ("CHOICE", "BOOLEAN"):
            words = arguments.strip('"').split("|") if arguments else (False, True)
            current = region.bundle["data"]["regent"][SECTIONS[kind]]["*"].get(name, words[initial])
            yield from (("setting", kind, name, word) for word in words if word != current)
            continue
        low, high = map(int, arguments.split(","))
        unit = {"SECONDS": "s", "MILLISECONDS": "ms"}.get(type_)
        for value, factor in {_scaled(initial, f, True): f for f in LARGE + SMALL}.items():
            if initial > 0 and value != initial and low <= value <= high:
                yield (
                    "setting" if factor in LARGE else "small change",
                    kind,
                    name,
                    f"{value}{unit}" if unit else value,
                )


def versions(region, rng):
    """Yields every edit twice: for all objects of its kind, and for one that `rng` chooses."""
    for category, label, kind, bundle in (*_module_edits(region), *_data_edits(region)):
        keys = region.keys(kind)
        named = [key for key in keys if key.split("/")[-1] in re.split("[.=]", label)]
        yield Version(f"{region.name}/{label}", category, bundle, named or keys)
        has_entry_point = kind == "circuit" or region.name != "rules"
        if has_entry_point and not named and category != "refactoring":
            key = rng.choice(keys)
            name = key.split("/")[-1]
            yield Version(
                f"{region.name}/{label}@{name}",
                category,
                _for_one_object(region, bundle, kind, name),
                [key],
            )
    for category, kind, setting, value in _setting_edits(region):
        key = rng.choice(region.keys(kind))
        for scope, suffix, keys in (
            ("*", "", region.keys(kind)),
            (key, "@" + key.split("/")[-1], [key]),
        ):
            path = ("regent", SECTIONS[kind], scope, *setting.split("."))
            bundle = _with_data(region.bundle, path, value)
            yield Version(
                f"{region.name}/{SECTIONS[kind]}.{setting}={value}{suffix}", category, bundle, keys
            )
