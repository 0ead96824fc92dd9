"""Scales replicated Swarm services by changing the count in their spec."""
import time

from ..protocol import Busy, Failure, check_deadline, check_token, check_unchanged
from .engine import aliases, find, send, unix_time

ROLLBACK_WINDOW_S = 3600  # Long enough to notice a bad release. It costs only surplus replicas.
TOKEN_LABEL = "regent.example/fencing-token"  # Its value is "TOKEN TARGET".
AUTOSCALER_LABELS = ("swarm.autoscaler", "orbiter")


class Swarm:
    """Replicated services, which are addressed by name."""

    parts = 1

    def list(self, api):
        return {(service["Spec"]["Name"],): service for service in api.services(status=True)}

    @staticmethod
    def count(service):
        spec = service["Spec"]
        if "Replicated" not in spec["Mode"]:
            raise Failure(f"{spec['Name']} is not in replicated mode, so it cannot be scaled")
        return spec["Mode"]["Replicated"]["Replicas"]

    @staticmethod
    def notes(service):
        """Returns the members of an observation that prevent scaling."""
        labels, name = service["Spec"].get("Labels") or {}, service["Spec"]["Name"]
        state = (service.get("UpdateStatus") or {}).get("State")
        notes = {
            "autoscaler": f"the one that the label {label} enables"
            for label in AUTOSCALER_LABELS
            if labels.get(label) == "true"
        }
        if state in ("updating", "rollback_started"):
            notes["deploying"] = f"an update of the service is in progress ({state})"
        elif state in ("paused", "rollback_paused"):
            # Any change of the spec clears this state, and the remaining good tasks are replaced.
            notes["problem"] = (
                f"an update has failed ({state}), and scaling would resume it: run "
                f"docker service rollback {name}, or deploy a working version"
            )
        return notes

    @staticmethod
    def is_new_release(service):
        status = service.get("UpdateStatus") or {}
        if status.get("State") != "completed" or "CompletedAt" not in status:
            return False
        return time.time() - unix_time(status["CompletedAt"]) < ROLLBACK_WINDOW_S

    @staticmethod
    def count_stopping(api, service):
        """Counts the tasks that Swarm is stopping. One on a lost node stays `running` for a day."""
        filters = {"service": service["ID"], "desired-state": ["shutdown", "remove"]}
        tasks = [each for each in api.tasks(filters) if each["Status"]["State"] == "running"]
        nodes = api.nodes() if tasks else ()
        live = {node["ID"] for node in nodes if node["Status"]["State"] != "down"}
        return sum(task["NodeID"] in live for task in tasks)

    def observe(self, api, _key, service):
        count, running = self.count(service), service["ServiceStatus"]["RunningTasks"]
        result = {"requested": count, "replicas": running, "ready": running}
        if running != count:
            tasks = api.tasks(filters={"service": service["ID"], "desired-state": "running"})
            result["replicas"] = sum(bool(task.get("NodeID")) for task in tasks)
            result["ready"] = sum(task["Status"]["State"] == "running" for task in tasks)
            if running > result["ready"] and (stopping := self.count_stopping(api, service)):
                result["stopping"] = stopping
            for status in (task["Status"] for task in tasks):
                if status["State"] == "pending" and status.get("Err"):
                    result["problem"] = f"Swarm cannot place all tasks: {status['Err']}"
        return {**result, **self.notes(service)}

    @staticmethod
    def ready_containers(api, key):
        """Returns the IDs of the ready replicas on this engine, and the number on others."""
        ready = {
            task["Status"]["ContainerStatus"]["ContainerID"]
            for task in api.tasks(filters={"service": key[0], "desired-state": "running"})
            if task["Status"]["State"] == "running"
        }
        label = f"com.docker.swarm.service.name={key[0]}"
        local = {each["Id"] for each in api.containers(filters={"label": label})}
        return ready & local, len(ready - local)

    def scale(self, api, key, request):
        service = find(self.list(api), key, request["resource"])
        count, notes, spec = self.count(service), self.notes(service), service["Spec"]
        if count == request["desired"]:
            return
        check_unchanged(request, count)
        if "autoscaler" in notes:
            raise Failure(f"the service has another autoscaler: {notes['autoscaler']}")
        if "deploying" in notes:
            raise Busy(notes["deploying"])
        if "problem" in notes:
            raise Failure(notes["problem"])
        if request["desired"] < count and self.is_new_release(service):
            # Swarm keeps one previous spec, and every write replaces it.
            raise Busy(
                f"scale-in waits for {ROLLBACK_WINDOW_S // 60} minutes after an update, "
                "so that docker service rollback can still undo the update"
            )
        labels = spec["Labels"] = spec.get("Labels") or {}
        token, _, target = labels.get(TOKEN_LABEL, "").partition(" ")
        if target == request["target"]:
            check_token(request, token, f"remove the service's label {TOKEN_LABEL}")
        labels[TOKEN_LABEL] = f"{request['token']} {request['target']}"
        spec["Mode"]["Replicated"]["Replicas"] = request["desired"]
        check_deadline(request)
        # The SDK's update_service() drops the fields that it does not know, which would
        # replace every task. The version makes this a compare-and-set.
        send(
            api,
            "POST",
            f"services/{service['ID']}/update",
            json=spec,
            params={"version": service["Version"]["Index"]},
        )

    def discover(self, api):
        if not api.info()["Swarm"].get("ControlAvailable"):
            return []
        return [
            {
                "resource": f"swarm/{name}",
                "kind": "service",
                "name": name,
                "aliases": aliases(name, service["Spec"].get("Labels") or {}),
                "requested": self.count(service),
                **{key: text for key, text in self.notes(service).items() if key == "autoscaler"},
            }
            for (name,), service in self.list(api).items()
            if "Replicated" in service["Spec"]["Mode"]
        ]
