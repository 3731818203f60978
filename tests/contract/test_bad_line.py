"""The line and the gateway of other tests do what they say. If they did nothing, those tests would pass, too."""

from __future__ import annotations

import random
import time
from pathlib import Path

import boto3
import pytest
from botocore.config import Config
from botocore.exceptions import BotoCoreError, ClientError, EndpointConnectionError
from tests.support.certificates import Authority
from tests.support.slow_line import Line
from tests.support.storage.s3_server import KEY_ID, SECRET, S3Server
from tests.support.storage.tls_gateway import Cut, Fault, Refusal, tls_gateway


def test_a_client_feels_each_fault(s3: S3Server, tmp_path: Path) -> None:
    certificate, bucket = Authority(tmp_path).issue("bucket", "127.0.0.1"), s3.new_bucket()
    content = random.Random(1).randbytes(500_000)
    faults: list[Fault] = []
    with (
        tls_gateway(s3.endpoint, certificate, lambda _: faults.pop() if faults else None) as gateway,
        Line(gateway.endpoint, 1_000_000, 0.05) as line,
    ):
        config = Config(retries={"total_max_attempts": 1}, proxies={})
        client = boto3.Session(KEY_ID, SECRET, region_name="us-east-1").client(
            "s3", endpoint_url=line.endpoint, verify=str(certificate.authority), config=config
        )
        began_s = time.monotonic()
        client.put_object(Bucket=bucket, Key="whole", Body=content)
        assert client.get_object(Bucket=bucket, Key="whole")["Body"].read() == content
        assert time.monotonic() - began_s > 0.8
        assert all(1 < each.carried_bytes / len(content) < 1.05 for each in (line.uplink, line.downlink))

        with line.refusing():
            client.close()
            with pytest.raises(EndpointConnectionError):
                client.head_bucket(Bucket=bucket)
        for is_early in (False, True):
            faults.append(Refusal(503, "SlowDown", is_early))
            with pytest.raises(ClientError, match="SlowDown"):
                client.put_object(Bucket=bucket, Key="refused", Body=b"x")
        for cut in (Cut("request"), Cut("reply")):
            faults.append(cut)
            with pytest.raises(BotoCoreError):
                client.put_object(Bucket=bucket, Key=f"lost {cut.of}", Body=b"x")
        faults.append(Cut("reply", 0.5, is_reset=False))
        with pytest.raises(BotoCoreError, match="250000"):
            client.get_object(Bucket=bucket, Key="whole")["Body"].read()
    assert s3.keys(bucket) == ["lost reply", "whole"]
