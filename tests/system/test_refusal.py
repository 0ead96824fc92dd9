"""Bundles that must not decide: each is refused with its cause, and what was
active stays active, byte by byte."""
import gzip
import io
import tarfile

import pytest
from fleet import OK, REFUSED, SLOW, USAGE, make_bundle

REGION = "eu"


@pytest.fixture(scope="module")
def good(dev, tmp_path_factory):
    """A good bundle is active; its row is what must stay."""
    folder = make_bundle(str(tmp_path_factory.mktemp("good")))
    assert dev.regent("bundle", "push", folder, "--region", REGION).code == OK
    return lambda: dev.ask_json("bundle", "show", "--region", REGION)


def refused(fleet, good, path, *texts):
    """Pushes and expects a refusal that says all of `texts`."""
    active = good()
    versions = fleet.ask_json("bundle", "list", "--region", REGION)
    # A test may use up all the steps that it has, which takes its time.
    answer = fleet.any().regent("bundle", "push", str(path), "--region",
                                REGION, timeout=f"{50 * SLOW:.0f}s")
    assert answer.code == REFUSED, answer
    assert answer.out == ""
    for text in texts:
        assert text in answer.err, answer
    assert good() == active
    assert fleet.ask_json("bundle", "list", "--region", REGION) == versions


def archive(path, members):
    """A .tar.gz of (name or TarInfo, bytes)."""
    with tarfile.open(path, "w:gz", compresslevel=1) as tar:
        for member, data in members:
            if isinstance(member, str):
                member = tarfile.TarInfo(member)
            member.size = len(data)
            tar.addfile(member, io.BytesIO(data))
    return str(path)


def special(name, kind, target=""):
    info = tarfile.TarInfo(name)
    info.type, info.linkname = kind, target
    return info


POLICY = b"package scaling\n\ndesired_replicas := 1\n"


# -- policies -----------------------------------------------------------------


def test_a_syntax_error_is_refused_with_file_and_line(dev, good, tmp_path):
    folder = make_bundle(str(tmp_path), files={
        "scaling/broken.rego":
            "package scaling\n\nimport rego.v1\n\nbad := input.x + * 2\n"})
    refused(dev, good, folder, "scaling/broken.rego:5")


def test_a_syntax_error_in_an_archive_is_refused_with_file_and_line(
        dev, good, tmp_path):
    refused(dev, good, archive(tmp_path / "b.tar.gz", [
        ("scaling/a.rego", POLICY),
        ("scaling/b.rego", b"package scaling\n\nx := {\n\ny := 2\n")]),
        "scaling/b.rego:")


def test_a_rule_that_does_not_compile_is_refused_with_file_and_line(
        dev, good, tmp_path):
    folder = make_bundle(str(tmp_path), files={
        "scaling/unsafe.rego": "package scaling\n\nz if { x > 1 }\n"})
    refused(dev, good, folder, "scaling/unsafe.rego:3", "unsafe")


def test_a_bundle_that_fails_its_own_tests_is_refused(dev, good, tmp_path):
    folder = make_bundle(str(tmp_path), files={
        "scaling/more_test.rego":
            "package scaling_test\n\ntest_that_one_is_two if 1 == 2\n"})
    refused(dev, good, folder, "scaling/more_test.rego:3",
            "test_that_one_is_two")


def test_a_test_that_never_ends_is_refused(dev, good, tmp_path):
    folder = make_bundle(str(tmp_path), files={
        "scaling/more_test.rego":
            "package scaling_test\n\ntest_long if count([1 |\n"
            "\tsome i in numbers.range(1, 100000)\n"
            "\tsome j in numbers.range(1, 100000)\n"
            "\ti * j == 0]) == 0\n"})
    refused(dev, good, folder, "test_long")


def test_a_bundle_that_decides_nothing_is_refused(dev, good, tmp_path):
    refused(dev, good, archive(tmp_path / "b.tar.gz", [
        ("other.rego", b"package other\n\nx := 1\n")]), "no entry point")


@pytest.mark.parametrize("names,texts", [
    ({"scaling": "scalling"}, ("data.scalling", "did you mean data.scaling?")),
    ({"circuit": "circuits/breaker"}, ("did you mean data.circuit_breaker?",)),
    ({"request": "scaling/allow"}, ("request", "data.scaling.allow")),
    ({"scaling": "scaling/desired_replicas"}, ("its package, data.scaling",)),
    ({"scaling": "data.scaling.reasons"}, ("its package, data.scaling",)),
    ({"scaling": "lib"}, ("data.lib, which has none of", "proposals")),
    ({"scalling": "scaling"}, ("unknown key", 'did you mean "scaling"?')),
])
def test_an_entry_point_that_is_not_there_is_refused(dev, good, tmp_path,
                                                     names, texts):
    folder = make_bundle(str(tmp_path),
                         manifest={"metadata": {"regent": names}})
    refused(dev, good, folder, ".manifest", *texts)


def test_a_package_outside_of_the_roots_is_refused(dev, good, tmp_path):
    folder = make_bundle(str(tmp_path), manifest={"roots": ["scaling"]},
                         data={})
    refused(dev, good, folder, "roots")


@pytest.mark.parametrize("settings, cause", [
    ({"targets": {"window_s": 1}}, "data.regent"),
    ({"settings": {"window_s": 5}}, "data.regent"),
    ({"no_such_thing": 1}, "data.regent"),
    ([1, 2], "data.regent"),
])
def test_settings_that_make_no_sense_are_refused(dev, good, tmp_path,
                                                 settings, cause):
    folder = make_bundle(str(tmp_path), data={"regent": settings})
    refused(dev, good, folder, cause)


def test_data_that_is_no_json_is_refused_with_file_and_line(
        dev, good, tmp_path):
    folder = make_bundle(str(tmp_path),
                         files={"data.json": '{\n "a": 1,\n "b": \n}\n'})
    refused(dev, good, folder, "data.json:4")


def test_data_that_clashes_with_a_rule_is_refused(dev, good, tmp_path):
    folder = make_bundle(str(tmp_path),
                         data={"scaling": {"desired_replicas": 3}})
    refused(dev, good, folder, "desired_replicas")


# -- archives -----------------------------------------------------------------


@pytest.mark.parametrize("name", [
    "../evil.rego", "a/../../evil.rego", "/../evil.rego", "//evil.rego",
    "a/./evil.rego", "a\\evil.rego",
])
def test_a_path_that_leaves_the_bundle_is_refused(dev, good, tmp_path, name):
    refused(dev, good, archive(tmp_path / "b.tar.gz", [
        ("scaling/a.rego", POLICY), (name, b"package evil\n\nx := 1\n")]),
        "evil.rego")


@pytest.mark.parametrize("kind, target", [
    (tarfile.SYMTYPE, "/etc/passwd"), (tarfile.SYMTYPE, "a.rego"),
    (tarfile.LNKTYPE, "scaling/a.rego"), (tarfile.CHRTYPE, ""),
    (tarfile.FIFOTYPE, ""),
])
def test_links_and_devices_are_refused(dev, good, tmp_path, kind, target):
    refused(dev, good, archive(tmp_path / "b.tar.gz", [
        ("scaling/a.rego", POLICY),
        (special("scaling/link.rego", kind, target), b"")]),
        "scaling/link.rego")


def test_a_path_twice_is_refused(dev, good, tmp_path):
    refused(dev, good, archive(tmp_path / "b.tar.gz", [
        ("scaling/a.rego", POLICY), ("scaling/a.rego", POLICY)]),
        "scaling/a.rego")


def test_a_decompression_bomb_is_refused(dev, good, tmp_path):
    info = tarfile.TarInfo("data.json")
    info.size = 1 << 30
    raw = gzip.compress(info.tobuf()) + gzip.compress(b"\0" * (1 << 20)) * 1024
    path = tmp_path / "bomb.tar.gz"
    path.write_bytes(raw)
    refused(dev, good, path, "data.json")


def test_a_bomb_of_many_files_is_refused(dev, good, tmp_path):
    head = bytearray(tarfile.TarInfo("f000000.rego").tobuf())
    total = sum(head[:148]) + 8 * 32 + sum(head[156:])
    raw = bytearray()
    for i in range(100000):
        head[1:7] = digits = b"%06d" % i
        head[148:156] = b"%06o\0 " % (total + sum(digits) - 6 * ord("0"))
        raw += head
    path = tmp_path / "many.tar.gz"
    path.write_bytes(gzip.compress(raw + bytes(1024), 1))
    refused(dev, good, path, "10000 files")


@pytest.mark.parametrize("raw", [
    b"", b"\x1f\x8b", b"no archive at all", bytes(range(256)) * 40,
    gzip.compress(b"no tar inside"), gzip.compress(b"\0" * 10240),
])
def test_what_is_no_archive_is_refused(dev, good, tmp_path, raw):
    path = tmp_path / "b.tar.gz"
    path.write_bytes(raw)
    refused(dev, good, path)


def test_an_archive_cut_short_is_refused(dev, good, tmp_path):
    whole = archive(tmp_path / "b.tar.gz", [
        ("scaling/a.rego", POLICY),
        ("data.json", b"{%s}" % b",".join(
            b'"k%d": "%d"' % (i, i * i * 7919) for i in range(3000)))])
    with open(whole, "rb") as file:
        raw = file.read()
    path = tmp_path / "cut.tar.gz"
    path.write_bytes(raw[:len(raw) // 2])
    refused(dev, good, path)


def test_a_name_that_is_no_utf8_is_refused_in_utf8(dev, good, tmp_path):
    name = b"b\xff\xfe.rego".decode(errors="surrogateescape")
    with tarfile.open(tmp_path / "b.tar.gz", "w:gz", encoding="utf-8",
                      errors="surrogateescape",
                      format=tarfile.USTAR_FORMAT) as tar:
        info = tarfile.TarInfo(name)
        info.size = len(POLICY)
        tar.addfile(info, io.BytesIO(POLICY))
    refused(dev, good, tmp_path / "b.tar.gz", "b??.rego")


def test_an_archive_longer_than_a_message_is_refused(dev, good, tmp_path):
    import random
    noise = random.Random(1).randbytes(9 << 20)
    path = archive(tmp_path / "b.tar.gz", [
        ("scaling/a.rego", POLICY), ("noise.bin", noise)])
    active = good()
    answer = dev.regent("bundle", "push", path, "--region", REGION)
    assert answer.code in (USAGE, REFUSED), answer
    assert str(8 << 20) in answer.err, answer
    assert good() == active
