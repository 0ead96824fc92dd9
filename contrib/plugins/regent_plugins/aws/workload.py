"""The state of something that can be scaled, in the same terms for each AWS service."""
import dataclasses

TOKEN_TAG = "regent:token"


@dataclasses.dataclass
class Workload:
    """A text is empty if its condition does not hold."""

    name: str
    arn: str
    tags: dict
    requested: int
    replicas: int
    ready: int
    starting: int  # The replicas that are not ready yet.
    min: int = 0
    max: int | None = None
    stopping: int = 0  # They still run, but are not among the replicas.
    autoscaler: str = ""
    deploying: str = ""  # It blocks scale-in.
    protected: str = ""  # It explains surplus replicas.
    problem: str = ""
    no_scale_out: str = ""
    no_scale_in: str = ""

    def bounds(self):
        """Returns `min` and `max`, if it has them. ECS lets a person set a count beyond those of
        Application Auto Scaling, and Regent must not take that back."""
        if self.max is None:
            return {}
        return {"min": min(self.min, self.requested), "max": max(self.max, self.requested)}

    def is_settled(self):
        return self.requested == self.replicas == self.ready
