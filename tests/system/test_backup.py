"""Tests backup and restore, into the original cluster and into a new one."""
import json
import os
import stat
import threading

from harness.fleet import OK, REFUSED, SLOW, STABLE_ELECTION, make_bundle, wait_until, write
from harness.wire import Admin

CIRCUIT, TARGET = "eu/shop/circuit/pay", "eu/shop/deployment/web"


def is_open(agent):
    return agent.peek("pay").get("state") == "open"


def read(file):
    with open(file, "rb") as opened:
        return opened.read()


def populate(fleet, folder):
    assert fleet.regent("circuit", "put", CIRCUIT, "-", stdin="service: pay\n").code == OK
    assert fleet.regent("circuit", "override", CIRCUIT, "open").code == OK
    assert fleet.regent("target", "put", TARGET, "-", stdin="min: 2\nmax: 5\n").code == OK
    bundle = make_bundle(folder)
    assert fleet.regent("bundle", "push", bundle, "--region", "eu").code == OK


def test_restore_reverts_cluster_and_agents_follow(make_fleet, tmp_path):
    old, new = make_fleet(3), make_fleet(0)
    populate(old, str(tmp_path / "bundle"))
    agent = old.agent("n1", "eu")
    wait_until(lambda: is_open(agent), 20, "the agent sees the open circuit")

    file = str(tmp_path / "backup")
    first, second = old.followers()
    backup = first.regent_json("cluster", "backup", file)
    assert backup["revision"] and backup["rows"]
    contents = read(file)
    assert len(contents) == backup["bytes"] and b"PRIVATE KEY" not in contents

    # A restore discards later writes on all members.
    assert old.regent("circuit", "delete", CIRCUIT).code == OK
    assert old.regent("bundle", "delete", "--region", "eu").code == OK
    wait_until(lambda: not is_open(agent), 20, "the agent sees the deletion")
    truncated = write(str(tmp_path), "cut", "")
    with open(truncated, "wb") as opened:
        opened.write(contents[:-1])
    assert second.regent("cluster", "restore", truncated).code == REFUSED
    before = second.status()
    assert second.regent("cluster", "restore", file, "--note", "undo").code == OK
    wait_until(lambda: is_open(agent), 20, "the agent sees the restored circuit")
    old.wait_converged()
    after = second.status()
    assert after["timeline"] > before["timeline"]
    assert after["revision"] > before["revision"]
    assert second.regent_json("bundle", "show", "--region", "eu")["version"] == 1
    row = second.regent_json("cluster", "audit", "list", "--limit", "1")[0]
    assert (row["command"], row["note"]) == ("restore_backup", "undo")

    # The whole cluster is lost. The agent is pointed at a new one and keeps its cached
    # state until the backup is restored there.
    for controller in old.controllers.values():
        controller.kill()
    agent.stop()  # A clean stop saves the cached state.
    agent.argv[agent.argv.index("--controllers") + 1] = new.any().agent_address
    agent.start()
    wait_until(lambda: is_open(agent), 20, "the agent loads its cached state")
    assert new.regent("cluster", "restore", file).code == OK
    assert new.regent_json("target", "show", TARGET)["desired"] == 2
    assert new.regent("circuit", "override", CIRCUIT, "closed").code == OK
    wait_until(
        lambda: agent.peek("pay").get("state") == "closed",
        60,
        lambda: f"the agent follows the new cluster: {agent.feed()}",
    )


def test_nearly_full_state_is_restored_in_place(make_fleet, tmp_path):
    """The backup shares no data with the state, so both must be stored beside the upload."""
    # A leader exits if one entry, such as the restore, takes five election timeouts to apply.
    fleet = make_fleet(3, *STABLE_ELECTION, "--db-max-size", "16MiB")
    file, mib = str(tmp_path / "backup"), 1 << 20
    quota, paths = 6 * mib, [f"d{i}" for i in range(8)]

    def request(cmd, body=b"", **args):
        with Admin(fleet.leader().socket, seconds=60 * SLOW) as admin:
            return admin.request(cmd, body, timeout_ms=60000, **args)

    def fill(letter):
        for path in paths:
            fleet.regent("data", "delete", path, "--region", "eu", "--purge")
            response = request(
                "data put", json.dumps(path + letter * 680000).encode(), region="eu", path=path
            )
            assert response["code"] == "OK", response
        assert 0.9 * quota < fleet.leader().status()["bytes"] < quota

    def letters(member):
        return {
            member.regent_json("data", "show", path, "--region", "eu")["document"][-1]
            for path in (paths[0], paths[-1])
        }

    fill("a")
    fleet.regent_json("cluster", "backup", file)
    fill("b")
    contents, audit = read(file), fleet.regent_json("cluster", "audit", "list")

    # The upload is complete, but a damaged one is refused, and its client goes away.
    for offset in range(0, len(contents), mib):
        response = request("restore put", contents[offset : offset + mib], offset=offset)
        assert response["code"] == "OK", response
    assert request("restore", sha256="1" * 64, size=len(contents))["code"] == "CONFLICT"
    for member in fleet.controllers.values():
        member.kill()
    fleet.start()
    assert (
        letters(fleet.leader()) == {"b"} and fleet.regent_json("cluster", "audit", "list") == audit
    )
    assert fleet.leader().status()["bytes"] < quota
    fleet.regent_json("circuit", "put", CIRCUIT, "-", stdin="service: pay\n")

    absent = fleet.followers()[0]
    absent.stop()
    result = fleet.leader().regent("cluster", "restore", file, timeout=f"{60 * SLOW:.0f}s")
    assert result.code == OK, result
    absent.start()
    fleet.wait_converged(60)
    assert letters(absent) == {"a"} and fleet.leader().status()["bytes"] < quota
    fleet.regent_json("circuit", "put", CIRCUIT, "-", stdin="service: pay\n")


def test_backup_keeps_fifo_and_symlink(dev, tmp_path):
    """A backup writes into a FIFO and through a symlink, and replaces neither."""
    pipe, link, target = (str(tmp_path / name) for name in ("p", "l", "there"))
    os.mkfifo(pipe)
    contents = []
    reader = threading.Thread(target=lambda: contents.append(read(pipe)), daemon=True)
    reader.start()
    assert dev.regent("cluster", "backup", pipe).code == OK
    reader.join(60)
    assert stat.S_ISFIFO(os.stat(pipe).st_mode) and len(contents[0]) > 0

    os.symlink("there", link)  # The link dangles at first and then points to a file.
    for _ in range(2):
        backup = dev.regent_json("cluster", "backup", link)
        assert os.path.islink(link) and len(read(target)) == backup["bytes"]
    assert sorted(os.listdir(tmp_path)) == ["l", "p", "there"]
