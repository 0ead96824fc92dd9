#!/usr/bin/env python3
"""Generates thousands of distinct, reproducible inputs for each policy in this directory.

    generate_inputs.py FOLDER

It writes NAME.ndjson for each policy, and the data document image_layers.json. About half of the
inputs are allowed, because a denial at the first condition exercises little.
"""

import json
import pathlib
import random
import sys

INPUTS = 2048
NOW = 1_719_403_600_000_000_000
DAY = 86_400_000_000_000
IMAGES, LAYERS = 10, 6

rng = random.Random(16)
pick = rng.choice


def mostly(good, *others):
    """Returns `good` nine times out of ten, so that later conditions are reached too."""
    return good if rng.random() < 0.9 else pick(others)


def ago(max_ns):
    return NOW - rng.randrange(max_ns)


def name():
    return f"n{rng.randrange(1_000_000)}"


def scaling():
    return {
        "deployment": name(),
        "current_replicas": rng.randint(1, 10),
        "metrics": {
            "cpu_avg": round(rng.random(), 2),
            "memory_avg": round(rng.random(), 2),
            "p99_latency_ms": rng.randrange(1500),
            "error_rate": round(rng.random() / 15, 3),
        },
    }


def api_access():
    return {
        "request": {
            "method": mostly("GET", "POST", "PUT"),
            "path": pick(["/shop/v1/", "/shop/v2/", "/status/", "/admin/"]) + name(),
        },
        "caller": {"name": name(), "signed_in": mostly(True, False), "since": ago(DAY * 2 // 3)},
        "now": NOW,
    }


def secret_access():
    return {
        "operation": mostly("secrets/read", "secrets/write"),
        "now": NOW,
        "caller": {
            "kind": pick(["program", "program", "person"]),
            "id": name(),
            "mail": pick(["ops@example.org", "somebody@example.org"]),
            "registered": ago(400 * DAY),
        },
        "vault": {
            "name": name(),
            "settings": {
                "soft_delete": mostly(True, False),
                "purge_protection": mostly(True, False),
            },
        },
    }


def firewall():
    return {
        "operation": "rules/write",
        "rule": {
            "name": name(),
            "direction": mostly("in", "out"),
            "verdict": pick(["allow", "deny"]),
            "protocol": "tcp",
            "ports": pick(["80", "443", "8080", "22", "*"]),
            "source": f"{pick([10, 172, 192, 8])}.{pick([16, 168])}.{rng.randrange(256)}.0/24",
            "priority": rng.randrange(50, 4000),
        },
    }


def storage_config():
    return {
        "operation": "accounts/write",
        "account": {
            "name": name(),
            "settings": {
                "https_only": mostly(True, False),
                "tls": mostly("1.3", "1.0"),
                "encryption": {"files": {"enabled": mostly(True, False)}, "keys": "own"},
                "public": mostly(False, True),
                "network": {"otherwise": "deny", "addresses": [f"10.0.0.{rng.randrange(256)}"]},
            },
        },
    }


def vm_config():
    return {
        "operation": "machines/write",
        "machine": {
            "name": name(),
            "hardware": {"size": mostly("medium-4", "huge-64")},
            "place": mostly("us-east", "moon"),
            "login": {"user": name(), "password": mostly(None, "1234")},
            "labels": {"stage": pick(["test", "trial", "live", "other"]), "team": name()},
        },
    }


def record_access():
    record = {"name": name(), "town": name(), "age": rng.randrange(100)}
    if rng.random() < 0.4:
        record["card"] = name()
    return {
        "operation": pick(["read", "export", "change"]),
        "record": record,
        "user": {"role": pick(["cleaner", "clerk"]), "marks": {"trust": rng.randrange(5)}},
    }


def resource_sharing():
    me = name()
    return {
        "action": pick(["read", "read", "write", "delete"]),
        "user": {"id": me, "roles": rng.sample(["owner", "editor", "guest"], 2)},
        "thing": {"owner": pick([me, name()]), "public": pick([True, False])},
    }


def role_check():
    return {
        "user": {"name": name(), "role": mostly("admin", "guest"), "rights": ["all"]},
        "action": mostly("write", "delete"),
        "thing": {"name": name(), "class": pick(["public", "internal", "secret"])},
    }


def deploy_hours():
    return {
        "now": ago(DAY),
        "user": {"name": name(), "team": mostly("shop", "news"), "on_call": pick([True, False])},
        "action": mostly("deploy", "restart"),
        "reason": name(),
        "approvals": [{"by": name(), "state": mostly("given", "asked")} for _ in range(3)],
    }


def hashed(image, layer):
    return f"{image * LAYERS + layer:064x}"


def image_layers():
    image = rng.randrange(IMAGES)
    mounts = [f"/run/layers/{image}-{i}" for i in reversed(range(LAYERS))]
    if rng.random() < 0.3:
        rng.shuffle(mounts)
    return {"box": name(), "target": f"/run/boxes/{name()}", "mounts": mounts}


LAYERS_DATA = {
    "images": [
        {"name": f"image-{i}", "layers": [hashed(i, n) for n in range(LAYERS)]}
        for i in range(IMAGES)
    ],
    "mounted": {f"/run/layers/{i}-{n}": hashed(i, n) for i in range(IMAGES) for n in range(LAYERS)},
    "running": {"box-1": True},
}


def main():
    folder = pathlib.Path(sys.argv[1])
    for generate in (
        scaling,
        api_access,
        secret_access,
        firewall,
        storage_config,
        vm_config,
        record_access,
        resource_sharing,
        role_check,
        deploy_hours,
        image_layers,
    ):
        lines = [json.dumps(generate(), separators=(",", ":")) + "\n" for _ in range(INPUTS)]
        (folder / f"{generate.__name__}.ndjson").write_text("".join(lines))
    (folder / "image_layers.json").write_text(json.dumps(LAYERS_DATA))


main()
