"""Validates Regent's resources for Istio with Istio's own CRDs, on a real API server.

The CRD does not describe the values of patches. peers/test_envoy.py runs those in the real Envoy.
"""

import pytest
from harness.fleet import SOURCE, run_regent
from harness.peers import peer

CONTROLLERS = ""
VALIDATE = "apply", "--dry-run=server", "--validate=strict"


@pytest.fixture(scope="module")
def istio(plane):
    plane.kubectl("create", "-f", peer("istio_crds"))
    plane.kubectl("wait", "--for=condition=Established", "--timeout=4m", "crd", "--all")
    for name in "istio-system", "regent", "123":
        plane.namespace(name)
    return plane


@pytest.mark.parametrize(
    ("flags", "name"),
    [
        ("", "regent-ingressgateway"),
        ("--gateway istio-system/istio=ingressgateway --access-control", "regent-ingressgateway"),
        (
            (
                "--gateway 123/gateway.networking.k8s.io/gateway-name=true"
                " --agent a.b.svc.example:9000"
            ),
            "regent-true",
        ),
    ],
)
def test_envoy_filter_is_valid(istio, flags, name):
    text = run_regent("integrate", "istio", *flags.split()).out
    assert f"/{name} created" in istio.kubectl(*VALIDATE, "-f", "-", stdin=text)
    for right, wrong in ("subFilter", "subfilter"), ("INSERT_BEFORE", "INSERT"):
        mistyped = text.replace(right, wrong)
        result = istio.run("kubectl", *VALIDATE, "-f", "-", stdin=mistyped, check=False)
        assert result.returncode != 0 and wrong in result.stderr


def test_resources_of_the_agents_are_valid(istio):
    assert istio.kubectl(*VALIDATE, "-k", f"{SOURCE}/deploy/istio").count(" created") == 2
