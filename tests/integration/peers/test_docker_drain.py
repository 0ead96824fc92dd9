"""Tests how the Docker plugin removes containers, and what it does during faults and stops."""
import concurrent.futures
import threading

from harness.fleet import wait_until
from harness.plugin_process import TIMEOUT_S
from test_docker import (
    OTHER,
    REQUEST,
    WEB,
    assert_refuses,
    running,
    server,
    shell,
    start_plugin,
    wait_for,
)

pytest_plugins = ["test_docker"]  # It has the fixtures.


def test_drain_survives_a_restart_and_delays_nothing(shop, proxy):
    web = {
        "command": server("cat /drained >/out/at-stop"),
        "pre_stop": [{"command": shell(f": >/out/began; {wait_for('end')}; echo yes >/drained")}],
        "scale": 2,
    }
    shop.up(web, other={"scale": 2})
    with start_plugin(proxy, shop.argument) as plugin:
        assert plugin.scale(WEB, 1) == {}
        wait_until((shop.out / "began").exists, 60, "the hook runs")
    with start_plugin(proxy, shop.argument) as plugin:
        assert plugin.observe(WEB) == {"requested": 1, "replicas": 1, "ready": 1, "stopping": 1}
        assert plugin.scale(WEB, 2) == plugin.scale(OTHER, 1) == {}
        shop.wait_states(running("web-1", "web-2_removing", "web-3", "other-1"))
        (shop.out / "end").touch()
        shop.wait_states(running("web-1", "web-3", "other-1"))
    assert (shop.out / "at-stop").read_text() == "yes\n"


def test_unhealthy_container_goes_first_and_is_out_of_rotation_before_it_stops(shop, plugin, proxy):
    check = {"test": "test ! -e /draining", "interval": "1s", "retries": 3}
    labels = {"regent.example/pre-stop": "sh -c ': >/draining'"}
    shop.up({"healthcheck": check, "labels": labels, "scale": 3})
    shop.docker("exec", "shop-web-1", *shell(": >/draining"))
    wait_until(lambda: "(unhealthy)" in shop.docker("ps"), 60, "one is unhealthy")
    wait_until(lambda: plugin.observe(WEB)["ready"] == 2, 60, "the others are healthy")
    health = []

    def record_health(request):
        if request.endswith("/stop"):
            health.append(shop.inspect(request.split("/")[2])["State"]["Health"]["Status"])

    proxy.before = record_health
    assert plugin.scale(WEB, 1) == {}
    shop.wait_states(running("web-2"))
    assert health == ["unhealthy"] * 2


def test_failed_hook_is_reported_and_unreadable_file_prevents_scaling(shop, plugin):
    check = {"test": ":", "interval": "1s"}  # The drain must not wait for it to fail.
    shop.up({"pre_stop": [{"command": shell("exit 3")}], "healthcheck": check, "scale": 2})
    wait_until(lambda: plugin.observe(WEB)["ready"] == 2, 60, "both are healthy")
    assert plugin.scale(WEB, 1) == {}
    shop.wait_states(running("web-1"))
    assert "status 3" in plugin.observe(WEB)["problem"]
    (shop.folder / "compose.yaml").unlink()
    assert_refuses(shop, plugin, "compose.yaml")


def test_hung_hook_times_out(shop, in_process, monkeypatch):
    shop.up({"pre_stop": [{"command": "sleep 999"}], "stop_grace_period": "1s", "scale": 2})
    monkeypatch.setattr("regent_plugins.docker.lifecycle.HOOK_TIMEOUT_S", 0)
    in_process.scale({**REQUEST, "resource": WEB, "desired": 1})
    shop.wait_states(running("web-1"))
    assert "over 1 s" in in_process.observe([WEB])[0]["problem"]


def test_scale_from_zero_keeps_the_volumes_but_not_the_drained_container(shop, proxy):
    shop.up({"volumes": ["/data"], "pre_stop": [{"command": shell(": >/drained")}]})
    shop.docker("exec", "shop-web-1", *shell("echo kept >/data/file"))
    for _ in range(2):  # The second time, a clone is removed.
        with start_plugin(proxy, shop.argument) as plugin:
            assert plugin.scale(WEB, 0) == {}
            shop.wait_states({"web-1": "created"})
        with start_plugin(proxy, shop.argument) as plugin:
            assert plugin.observe(WEB)["replicas"] == 0 and plugin.scale(WEB, 1) == {}
        script = "test ! -e /drained && cat /data/file"
        assert shop.docker("exec", "shop-web-1", *shell(script)) == "kept"


def test_service_survives_if_its_other_containers_are_removed_during_a_drain(shop, plugin):
    shop.up({"pre_stop": [{"command": shell(wait_for("end"))}], "scale": 2})
    assert plugin.scale(WEB, 1) == {}
    shop.docker("rm", "--force", "shop-web-1")
    (shop.out / "end").touch()
    shop.wait_states({"web-2": "created"})
    assert plugin.scale(WEB, 1) == {}


def test_incomplete_clone_is_removed_and_never_started(shop, plugin, proxy):
    shop.up({"networks": ["default", "back"]}, {"networks": {"back": {}}})
    proxy.before = lambda request: request.endswith("/connect") and 500
    assert "refused" in plugin.scale(WEB, 2)["error"] and len(shop.ids()) == 2
    assert plugin.observe(WEB)["replicas"] == 1
    shop.wait_states(running("web-1"))


def test_deleted_image_is_reported_before_a_scale_out(shop, plugin, proxy):
    shop.up()
    proxy.before = lambda request: "/images/" in request and 404
    assert_refuses(shop, plugin, "deleted")


def test_signals_and_crashes_do_not_prevent_a_scale_out(shop, plugin):
    script = "trap : QUIT TERM; trap 'exit 2' USR1; while :; do sleep 999 & wait; done"
    shop.up({"command": shell(script), "stop_grace_period": "1s"})
    shop.docker("kill", "--signal=QUIT", "shop-web-1")
    assert plugin.scale(WEB, 2) == {}
    shop.docker("kill", "--signal=TERM", "shop-web-1")  # It outlives its grace period.
    wait_until(lambda: plugin.scale(WEB, 3) == {}, 30, "the scale-out is accepted")
    for name in "shop-web-1", "shop-web-2", "shop-web-3":
        shop.docker("kill", "--signal=USR1", name)
        shop.docker("wait", name)
    wait_until(lambda: plugin.observe(WEB)["replicas"] == 0, 60, shop.states)
    assert plugin.scale(WEB, 2) == {}
    assert shop.states() == running("web-1", "web-2") | {"web-3": "exited"}


def test_compose_stop_is_left_alone_in_each_of_its_phases(shop, plugin, proxy):
    web = {
        "command": server(f": >/out/signaled; {wait_for('exit')}; exit 1"),
        "pre_stop": [{"command": shell(f": >/out/hooked; {wait_for('signal')}")}],
        "stop_grace_period": "5m",
    }
    shop.up(web, other={})
    with concurrent.futures.ThreadPoolExecutor() as pool:
        stop = pool.submit(shop.compose, "stop")
        answers = []
        for reached, proceed in ("hooked", "signal"), ("signaled", "exit"):
            wait_until((shop.out / reached).exists, 60, reached)
            answers.append(plugin.scale(WEB, 2))
            (shop.out / proceed).touch()
        stop.result()
    assert all("stopping" in each.get("busy", "") for each in answers), answers
    with start_plugin(proxy, shop.argument) as restarted:
        # A stopped service has no load, so the agent's previous count may be 0.
        for resource in WEB, OTHER:
            assert "compose start" in restarted.scale(resource, 2, previous=0).get("busy", "")
    assert set(shop.states().values()) <= {"exited", "created"}
    shop.compose("start")
    assert plugin.scale(WEB, 2) == {}


def test_compose_stop_during_a_scale_out_is_left_alone(shop, plugin, proxy):
    def stop_first(request):
        if request == "POST /containers/create":
            shop.compose("stop")

    shop.up()
    proxy.before = stop_first
    for _ in range(2):  # The second request finds a clone that is newer than the stop.
        assert "compose start" in plugin.scale(WEB, 2).get("busy", "")
    assert shop.states() == {"web-1": "exited", "web-2": "created"}


def test_deployment_is_waited_for_and_its_surplus_is_not_requested(
    shop, plugin, proxy, in_process, monkeypatch
):
    shop.up()
    shop.compose("run", "--detach", "web")  # This is not a replica.
    shop.docker("rename", "shop-web-1", "0123456789ab_shop-web-1")
    assert "deploying" in plugin.observe(WEB) and "busy" in plugin.scale(WEB, 2)
    shop.docker("rename", "0123456789ab_shop-web-1", "shop-web-1")
    shop.write({"environment": {"VERSION": "2"}})
    shop.compose("up", "--detach", "--no-recreate", "--scale=web=2")
    observed = plugin.observe(WEB)
    assert "deploying" in observed and "requested" not in observed and observed["replicas"] == 2
    assert "busy" in plugin.scale(WEB, 1) and not proxy.writes()
    monkeypatch.setattr("regent_plugins.docker.compose.ROLLOUT_STEP_S", 0)
    assert in_process.observe([WEB])[0]["requested"] == 2  # The versions are meant to stay.


def test_hung_engine_call_delays_no_other_resource(shop, plugin, proxy):
    shop.up(other={})
    hung, released = shop.inspect("shop-web-1")["Id"], threading.Event()

    def hang(request):
        if hung in request or request == "GET /services":
            released.wait(TIMEOUT_S)

    def observe():
        return plugin.call("observe", resources=[WEB, "swarm/web", OTHER])["results"]

    proxy.before = hang
    web, swarm, other = observe()
    assert "busy" in web and "busy" in swarm and other["ready"] == 1
    assert plugin.scale(OTHER, 2) == {}
    released.set()
    wait_until(lambda: observe()[0].get("ready") == 1, 60, "the first is observed again")
    proxy.before = lambda _: 429
    assert set(plugin.observe(WEB)) == {"busy"}
