"""Tests that the agents and users of one region cannot displace or starve another region."""
import json

import pytest
from fleet import OK, wait_until


def put_target(fleet, key, **spec):
    fleet.regent_json("target", "put", key, "-", "--new-region",
                      stdin=json.dumps({"min": 1, "max": 9, **spec}))


@pytest.mark.parametrize("kind", ["dev", "secure"])
def test_agents_with_one_id_in_two_regions_are_unrelated(request, kind):
    fleet, agents = request.getfixturevalue(kind), {}

    def scale(region, replicas):
        fleet.regent_json("target", "set", f"{region}/shop/deployment/web", str(replicas))
        wait_until(lambda: replicas in [call["desired"] for call in agents[region].hook_calls()],
                   60, f"the agent of {region} scales to {replicas}")

    for region in ("us", "eu"):
        put_target(fleet, f"{region}/shop/deployment/web", replicas=2,
                   actuator={"labels": {"role": "scaler"}})
        pki = ("--pki-dir", fleet.issue(f"agent/{region}/scaler")) if fleet.validity else ()
        agents[region] = fleet.agent(region, region, "--id", "scaler",
                                     "--labels", "role=scaler", *pki)
        scale(region, 4)
    scale("us", 8)
    for region, agent in agents.items():
        row = fleet.regent_json("agent", "show", f"{region}/scaler")
        assert (row["region"], row["leases"], row["heard"].get("twin")) == (region, 1, None)
        agent.stop()
    for verb in ("show", "delete"):
        result = fleet.regent("agent", verb, "scaler")
        assert result.code != OK and "REGION/scaler" in result.err, result
    fleet.regent_json("agent", "delete", "us/scaler")
    assert fleet.regent_json("agent", "show", "scaler")["region"] == "eu"
    fleet.regent_json("agent", "delete", "scaler")
