"""The AWS plugin: Auto Scaling groups, ECS services, CloudWatch and SQS (`regent help aws`)."""
import argparse

from ..protocol import serve


def main():
    parser = argparse.ArgumentParser(
        prog="regent-plugin-aws",
        description="Scale Auto Scaling groups and ECS services for regent-agent, and read "
        "metrics from CloudWatch and SQS. See `regent help aws`.",
    )
    parser.add_argument("--region", help="use this AWS region (default: AWS_DEFAULT_REGION)")
    parser.add_argument("--profile", help="use this profile of the AWS configuration")
    options = parser.parse_args()
    try:
        import boto3
        from botocore.exceptions import BotoCoreError
    except ImportError as error:
        parser.error(f"{error}; install the extra: regent-plugins[aws]")
    from .plugin import Plugin

    try:
        session = boto3.Session(region_name=options.region, profile_name=options.profile)
        if not session.region_name:
            parser.error("no AWS region is configured; give --region")
    except BotoCoreError as error:
        parser.error(str(error))
    serve(Plugin(session))
