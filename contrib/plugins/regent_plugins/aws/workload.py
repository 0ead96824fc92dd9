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
    autoscaler: str = ""
    deploying: str = ""  # It blocks scale-in.
    protected: str = ""  # It explains surplus replicas.
    problem: str = ""
    no_scale_out: str = ""
    no_scale_in: str = ""

    def is_settled(self):
        return self.requested == self.replicas == self.ready
