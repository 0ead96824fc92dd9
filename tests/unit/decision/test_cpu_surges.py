"""Simulates pods that are sized by their CPU, with the kernel's counters and under an imported HPA.

The bounds are the promises of "A surge of CPU" in the autoscaling guide. Three pods need 9 at three
times their load. The simulation is deterministic."""

import os

import cpu_surges
import pytest

BUILD = os.path.abspath(os.environ.get("builddir", "."))


def play(name, controller="regent", **options):
    run = cpu_surges.play(
        BUILD, (cpu_surges.STEPS | cpu_surges.OTHERS)[name], controller, **options
    )
    for decision in run["decisions"]:
        print(controller, decision["at_s"], decision["after"], decision["reason"])
    return run


def count_surges(run):
    return sum("in a surge" in decision["reason"] for decision in run["decisions"])


@pytest.mark.parametrize("name", ["step", "30_pods", "http2", "step_5", "docker"])
def test_step_doubles_at_once_and_loses_a_quarter_of_the_calls_of_the_hpa(name):
    run, hpa = play(name), play(name, "hpa")
    assert 0 < run["doubled_s"] <= 10 and run["failed"] <= hpa["failed"] / 4
    assert run["replica_hours"] <= 1.15 * hpa["replica_hours"]


def test_step_with_retries_loses_half_of_the_calls_of_the_hpa():
    """Three tries make the load ninefold, and a surge doubles only twice."""
    run, hpa = play("retries"), play("retries", "hpa")
    assert 0 < run["doubled_s"] <= 10 and run["failed"] <= hpa["failed"] / 2
    assert run["replica_hours"] <= 1.15 * hpa["replica_hours"]


@pytest.mark.parametrize(
    "name", ["step", "startup_30s", "30_pods", "step_1.4", "limit_2", "http2", "queue_at_proxy"]
)
def test_peak_is_near_the_need(name):
    assert play(name)["peak"] <= 1.7 * cpu_surges.need(cpu_surges.STEPS[name])


@pytest.mark.parametrize(
    "name", ["job", "cold_deployment", "garbage_collection", "noisy_neighbor", "busy_loop_30s"]
)
def test_cpu_that_the_traffic_does_not_explain_is_no_surge(name):
    assert count_surges(play(name)) == 0


@pytest.mark.parametrize("name", ["job_with_download", "flood_30_pods", "one_burst"])
def test_needless_doubling_costs_at_most_a_tenth(name):
    run = play(name)
    assert count_surges(run) > 0
    assert run["replica_hours"] <= 1.1 * play(name, "hpa")["replica_hours"]


@pytest.mark.parametrize("name", ["step_after_burst", "bursts_every_2m", "bursts_every_5m"])
def test_load_after_a_burst_loses_fewer_calls_than_under_the_hpa(name):
    run, hpa = play(name, seed=4), play(name, "hpa", seed=4)
    assert run["failed"] < hpa["failed"] and run["replica_hours"] <= 1.15 * hpa["replica_hours"]


def test_false_alarms_double_a_constant_cpu_only_once():
    """Each pod uses 60% of its request by itself, so the goal keeps any size."""
    idle = {"background_cpu": 0.6, "after": -300, "lasts": 1200}
    job = {**cpu_surges.JOB, "background_traffic": 3 * cpu_surges.CALLS_PER_POD}
    assert count_surges(cpu_surges.play(BUILD, cpu_surges.pods(job, idle, load=14))) == 1


def test_job_with_a_download_needs_the_pause():
    cost = play("job_with_download", without=["surge_pause"])["replica_hours"]
    assert cost > 1.5 * play("job_with_download", "hpa")["replica_hours"]


def test_missing_agent_costs_only_speed():
    run, hpa = play("no_agent_on_1_of_3"), play("no_agent_on_1_of_3", "hpa")
    assert run["doubled_s"] > 10 and run["failed"] <= hpa["failed"]
    assert 0 < play("no_agent_on_1_of_10")["doubled_s"] <= 10
