"""moto on a loopback port, behind a layer that records calls and replaces responses."""
import contextlib
import io
import json
import logging
import os
import re
import threading
import urllib.parse

from harness.peers import peer, python_packages
from harness.plugin_helpers import PACKAGE

REGION = "eu-west-1"


class Emulator:
    """`calls` lists the plugin's actions by their names in IAM. `replies` maps an action to a
    function that returns (status, body) in place of moto. Create it with running_emulator().
    """

    def __init__(self):
        import boto3
        from botocore.config import Config
        from moto.server import DomainDispatcherApplication, create_backend_app
        from werkzeug.serving import make_server

        self.moto = DomainDispatcherApplication(create_backend_app)
        self.calls, self.replies, self.lock = [], {}, threading.Lock()
        self.server = make_server("127.0.0.1", 0, self.handle, threaded=True)
        threading.Thread(target=self.server.serve_forever, daemon=True).start()
        self.env = {
            "AWS_ENDPOINT_URL": f"http://127.0.0.1:{self.server.server_port}",
            "AWS_ACCESS_KEY_ID": "test",
            "AWS_SECRET_ACCESS_KEY": "test",
            "AWS_DEFAULT_REGION": REGION,
            "AWS_CONFIG_FILE": os.devnull,
            "NO_PROXY": "127.0.0.1",
            "no_proxy": "127.0.0.1",
            "PYTHONPATH": f"{PACKAGE}:{peer('aws')}",
        }
        os.environ.update({name: value for name, value in self.env.items() if name != "PYTHONPATH"})
        self.session = boto3.Session()
        self.autoscaling, self.ecs, ec2 = (
            self.session.client(service, config=Config(read_timeout=600))
            for service in ("autoscaling", "ecs", "ec2")
        )  # moto loads each at its first call.
        ec2.create_launch_template(
            LaunchTemplateName="web",
            LaunchTemplateData={"ImageId": "ami-12345678", "InstanceType": "t3.small"},
        )

    def handle(self, environ, start_response):
        body = environ["wsgi.input"].read(int(environ.get("CONTENT_LENGTH") or 0))
        environ["wsgi.input"] = io.BytesIO(body)
        if "regent-plugin-aws" in environ["HTTP_USER_AGENT"]:
            service = re.search(r"([\w-]+)/aws4_request", environ["HTTP_AUTHORIZATION"])[1]
            operation = re.split("[./]", environ.get("HTTP_X_AMZ_TARGET", environ["PATH_INFO"]))[-1]
            operation = operation or urllib.parse.parse_qs(body.decode())["Action"][0]
            action = f"{service.replace('monitoring', 'cloudwatch')}:{operation}"
            self.calls.append(action)
            default = no_refreshes if operation == "DescribeInstanceRefreshes" else None
            if reply := self.replies.get(action, default):
                status, text = reply()
                start_response(f"{status} Status", [("Content-Length", str(len(text)))])
                return [text.encode()]
        with self.lock:  # moto is not thread-safe.
            return list(self.moto(environ, start_response))

    def create_group(self, name, size=2, **members):
        self.autoscaling.create_auto_scaling_group(
            **{
                "AutoScalingGroupName": name,
                "MinSize": 0,
                "MaxSize": 10,
                "DesiredCapacity": size,
                "LaunchTemplate": {"LaunchTemplateName": "web"},
                "AvailabilityZones": [REGION + "a"],
                **members,
            }
        )
        return f"asg/{name}"

    def create_service(self, name, size=2, **members):
        """Its tasks are running, and follow each change at once."""
        self.ecs.create_cluster(clusterName=name)
        self.ecs.register_task_definition(
            family="web", containerDefinitions=[{"name": "web", "image": "web", "memory": 128}]
        )
        os.environ["MOTO_ECS_SERVICE_RUNNING"] = str(size)
        self.ecs.create_service(
            cluster=name, serviceName="web", taskDefinition="web", desiredCount=size, **members
        )
        return f"ecs/{name}/web"

    def size(self, resource):
        kind, *names = resource.split("/")
        if kind == "ecs":
            return self.ecs.describe_services(cluster=names[0], services=names[1:])["services"][0][
                "desiredCount"
            ]
        return self.autoscaling.describe_auto_scaling_groups(AutoScalingGroupNames=names)[
            "AutoScalingGroups"
        ][0]["DesiredCapacity"]


def xml_reply(operation, member, *records):
    items = "".join(
        "<member>%s</member>" % "".join(f"<{k}>{v}</{k}>" for k, v in record.items())
        for record in records
    )
    return lambda: (
        200,
        f"<{operation}Response><{operation}Result><{member}>{items}</{member}>"
        f"</{operation}Result></{operation}Response>",
    )


def error_reply(action, code, status=400):
    if action.startswith("autoscaling:"):
        return lambda: (
            status,
            f"<ErrorResponse><Error><Code>{code}</Code><Message>No</Message>"
            "</Error></ErrorResponse>",
        )
    return lambda: (status, json.dumps({"__type": code, "message": "No"}))


no_refreshes = xml_reply("DescribeInstanceRefreshes", "InstanceRefreshes")  # moto lacks the call.


@contextlib.contextmanager
def running_emulator():
    os.environ["MOTO_EC2_LOAD_DEFAULT_AMIS"] = "false"
    logging.getLogger("werkzeug").setLevel(logging.ERROR)
    with python_packages("aws"):
        emulator = Emulator()
        try:
            yield emulator
        finally:
            emulator.server.shutdown()
