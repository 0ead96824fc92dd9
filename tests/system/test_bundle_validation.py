"""Tests bundle validation on push. Each invalid bundle is rejected with its cause and leaves
the active bundle unchanged.
"""
import gzip
import io
import tarfile

import pytest
from harness.fleet import OK, REFUSED, SLOW, USAGE, make_bundle

REGION = "eu"


@pytest.fixture(scope="module")
def active_bundle(dev, tmp_path_factory):
    """Activates a valid bundle and returns a function that reads the active bundle's row."""
    folder = make_bundle(str(tmp_path_factory.mktemp("good")))
    assert dev.regent("bundle", "push", folder, "--region", REGION).code == OK
    return lambda: dev.regent_json("bundle", "show", "--region", REGION)


def assert_rejected(fleet, active_bundle, path, *texts):
    """Pushes `path` and asserts a rejection whose message contains all of `texts`."""
    active = active_bundle()
    versions = fleet.regent_json("bundle", "list", "--region", REGION)
    # A policy test that exhausts its fuel takes a long time.
    result = fleet.any().regent(
        "bundle", "push", str(path), "--region", REGION, timeout=f"{50 * SLOW:.0f}s"
    )
    assert result.code == REFUSED, result
    assert result.out == ""
    for text in texts:
        assert text in result.err, result
    assert active_bundle() == active
    assert fleet.regent_json("bundle", "list", "--region", REGION) == versions


def archive(path, members):
    """Writes a .tar.gz from (name or TarInfo, bytes) pairs and returns its path."""
    with tarfile.open(path, "w:gz", compresslevel=1) as tar:
        for member, data in members:
            if isinstance(member, str):
                member = tarfile.TarInfo(member)
            member.size = len(data)
            tar.addfile(member, io.BytesIO(data))
    return str(path)


def special_file(name, kind, target=""):
    info = tarfile.TarInfo(name)
    info.type, info.linkname = kind, target
    return info


POLICY = b"package scaling\n\ndesired_replicas := 1\n"


# -- Policies -----------------------------------------------------------------


def test_syntax_error_is_rejected_with_location(dev, active_bundle, tmp_path):
    folder = make_bundle(
        str(tmp_path),
        files={
            "scaling/broken.rego": "package scaling\n\nimport rego.v1\n\nbad := input.x + * 2\n"
        },
    )
    assert_rejected(dev, active_bundle, folder, "scaling/broken.rego:5")


def test_syntax_error_in_archive_is_rejected_with_location(dev, active_bundle, tmp_path):
    assert_rejected(
        dev,
        active_bundle,
        archive(
            tmp_path / "b.tar.gz",
            [
                ("scaling/a.rego", POLICY),
                ("scaling/b.rego", b"package scaling\n\nx := {\n\ny := 2\n"),
            ],
        ),
        "scaling/b.rego:",
    )


def test_compile_error_is_rejected_with_location(dev, active_bundle, tmp_path):
    folder = make_bundle(
        str(tmp_path), files={"scaling/unsafe.rego": "package scaling\n\nz if { x > 1 }\n"}
    )
    assert_rejected(dev, active_bundle, folder, "scaling/unsafe.rego:3", "unsafe")


def test_failing_policy_test_is_rejected(dev, active_bundle, tmp_path):
    folder = make_bundle(
        str(tmp_path),
        files={
            "scaling/more_test.rego": "package scaling_test\n\ntest_that_one_is_two if 1 == 2\n"
        },
    )
    assert_rejected(dev, active_bundle, folder, "scaling/more_test.rego:3", "test_that_one_is_two")


def test_endless_policy_test_is_rejected(dev, active_bundle, tmp_path):
    folder = make_bundle(
        str(tmp_path),
        files={
            "scaling/more_test.rego": "package scaling_test\n\ntest_long if count([1 |\n"
            "\tsome i in numbers.range(1, 100000)\n"
            "\tsome j in numbers.range(1, 100000)\n"
            "\ti * j == 0]) == 0\n"
        },
    )
    assert_rejected(dev, active_bundle, folder, "test_long")


def test_bundle_without_entry_point_is_rejected(dev, active_bundle, tmp_path):
    assert_rejected(
        dev,
        active_bundle,
        archive(tmp_path / "b.tar.gz", [("other.rego", b"package other\n\nx := 1\n")]),
        "no entry point",
    )


@pytest.mark.parametrize(
    "names,texts",
    [
        ({"scaling": "scalling"}, ("data.scalling", "did you mean data.scaling?")),
        ({"circuit": "circuits/breaker"}, ("did you mean data.circuit_breaker?",)),
        ({"request": "scaling/allow"}, ("request", "data.scaling.allow")),
        ({"scaling": "scaling/desired_replicas"}, ("its package, data.scaling",)),
        ({"scaling": "data.scaling.reasons"}, ("its package, data.scaling",)),
        ({"scaling": "lib"}, ("data.lib, which has none of", "desired_replicas")),
        ({"scalling": "scaling"}, ("unknown key", 'did you mean "scaling"?')),
    ],
)
def test_unknown_entry_point_is_rejected(dev, active_bundle, tmp_path, names, texts):
    folder = make_bundle(str(tmp_path), manifest={"metadata": {"regent": names}})
    assert_rejected(dev, active_bundle, folder, ".manifest", *texts)


def test_package_outside_roots_is_rejected(dev, active_bundle, tmp_path):
    folder = make_bundle(str(tmp_path), manifest={"roots": ["scaling"]}, data={})
    assert_rejected(dev, active_bundle, folder, "roots")


@pytest.mark.parametrize(
    "settings, expected_error",
    [
        ({"targets": {"window": "1s"}}, "data.regent"),
        ({"settings": {"window": "5s"}}, "data.regent"),
        ({"no_such_thing": 1}, "data.regent"),
        ([1, 2], "data.regent"),
    ],
)
def test_invalid_settings_are_rejected(dev, active_bundle, tmp_path, settings, expected_error):
    folder = make_bundle(str(tmp_path), data={"regent": settings})
    assert_rejected(dev, active_bundle, folder, expected_error)


def test_invalid_json_data_is_rejected_with_location(dev, active_bundle, tmp_path):
    folder = make_bundle(str(tmp_path), files={"data.json": '{\n "a": 1,\n "b": \n}\n'})
    assert_rejected(dev, active_bundle, folder, "data.json:4")


def test_data_conflicting_with_rule_is_rejected(dev, active_bundle, tmp_path):
    folder = make_bundle(str(tmp_path), data={"scaling": {"desired_replicas": 3}})
    assert_rejected(dev, active_bundle, folder, "desired_replicas")


# -- Archives -----------------------------------------------------------------


@pytest.mark.parametrize(
    "name",
    [
        "../evil.rego",
        "a/../../evil.rego",
        "/../evil.rego",
        "//evil.rego",
        "a/./evil.rego",
        "a\\evil.rego",
    ],
)
def test_path_traversal_is_rejected(dev, active_bundle, tmp_path, name):
    assert_rejected(
        dev,
        active_bundle,
        archive(
            tmp_path / "b.tar.gz", [("scaling/a.rego", POLICY), (name, b"package evil\n\nx := 1\n")]
        ),
        "evil.rego",
    )


@pytest.mark.parametrize(
    "kind, target",
    [
        (tarfile.SYMTYPE, "/etc/passwd"),
        (tarfile.SYMTYPE, "a.rego"),
        (tarfile.LNKTYPE, "scaling/a.rego"),
        (tarfile.CHRTYPE, ""),
        (tarfile.FIFOTYPE, ""),
    ],
)
def test_links_and_devices_are_rejected(dev, active_bundle, tmp_path, kind, target):
    assert_rejected(
        dev,
        active_bundle,
        archive(
            tmp_path / "b.tar.gz",
            [("scaling/a.rego", POLICY), (special_file("scaling/link.rego", kind, target), b"")],
        ),
        "scaling/link.rego",
    )


def test_duplicate_path_is_rejected(dev, active_bundle, tmp_path):
    assert_rejected(
        dev,
        active_bundle,
        archive(tmp_path / "b.tar.gz", [("scaling/a.rego", POLICY), ("scaling/a.rego", POLICY)]),
        "scaling/a.rego",
    )


def test_decompression_bomb_is_rejected(dev, active_bundle, tmp_path):
    info = tarfile.TarInfo("data.json")
    info.size = 1 << 30
    raw = gzip.compress(info.tobuf()) + gzip.compress(b"\0" * (1 << 20)) * 1024
    path = tmp_path / "bomb.tar.gz"
    path.write_bytes(raw)
    assert_rejected(dev, active_bundle, path, "data.json")


def test_archive_with_too_many_files_is_rejected(dev, active_bundle, tmp_path):
    head = bytearray(tarfile.TarInfo("f000000.rego").tobuf())
    total = sum(head[:148]) + 8 * 32 + sum(head[156:])
    raw = bytearray()
    for i in range(100000):
        head[1:7] = digits = b"%06d" % i
        head[148:156] = b"%06o\0 " % (total + sum(digits) - 6 * ord("0"))
        raw += head
    path = tmp_path / "many.tar.gz"
    path.write_bytes(gzip.compress(raw + bytes(1024), 1))
    assert_rejected(dev, active_bundle, path, "10000 files")


@pytest.mark.parametrize(
    "raw",
    [
        b"",
        b"\x1f\x8b",
        b"no archive at all",
        bytes(range(256)) * 40,
        gzip.compress(b"no tar inside"),
        gzip.compress(b"\0" * 10240),
    ],
)
def test_non_archive_is_rejected(dev, active_bundle, tmp_path, raw):
    path = tmp_path / "b.tar.gz"
    path.write_bytes(raw)
    assert_rejected(dev, active_bundle, path)


def test_truncated_archive_is_rejected(dev, active_bundle, tmp_path):
    complete = archive(
        tmp_path / "b.tar.gz",
        [
            ("scaling/a.rego", POLICY),
            (
                "data.json",
                b"{%s}" % b",".join(b'"k%d": "%d"' % (i, i * i * 7919) for i in range(3000)),
            ),
        ],
    )
    with open(complete, "rb") as file:
        raw = file.read()
    path = tmp_path / "cut.tar.gz"
    path.write_bytes(raw[: len(raw) // 2])
    assert_rejected(dev, active_bundle, path)


def test_non_utf8_name_is_rejected_with_valid_message(dev, active_bundle, tmp_path):
    name = b"b\xff\xfe.rego".decode(errors="surrogateescape")
    with tarfile.open(
        tmp_path / "b.tar.gz",
        "w:gz",
        encoding="utf-8",
        errors="surrogateescape",
        format=tarfile.USTAR_FORMAT,
    ) as tar:
        info = tarfile.TarInfo(name)
        info.size = len(POLICY)
        tar.addfile(info, io.BytesIO(POLICY))
    assert_rejected(dev, active_bundle, tmp_path / "b.tar.gz", "b??.rego")


def test_oversized_archive_is_rejected(dev, active_bundle, tmp_path):
    import random

    noise = random.Random(1).randbytes(9 << 20)
    path = archive(tmp_path / "b.tar.gz", [("scaling/a.rego", POLICY), ("noise.bin", noise)])
    active = active_bundle()
    result = dev.regent("bundle", "push", path, "--region", REGION)
    assert result.code in (USAGE, REFUSED), result
    assert str(8 << 20) in result.err, result
    assert active_bundle() == active
