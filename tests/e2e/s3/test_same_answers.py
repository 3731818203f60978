"""Random calls of boto3, some through the S3 endpoint and some directly on the bucket; `SEED=n` replays a run.

Left out are the differences that docs/operate/s3.md lists, and the conditions that the emulator ignores.
"""

from __future__ import annotations

import json
import math
import random
import time
import urllib.request
from collections import Counter, defaultdict

import pytest
from botocore.exceptions import ClientError

from tests.support.e2e import cluster, proxy
from tests.support.scale import IS_FULL, rounds
from tests.support.storage.s3_server import KEY_ID

pytestmark = pytest.mark.e2e

MAX_AGE = "alluxio.underfs.metadata.max.age"
FORGETFUL = {
    "alluxio.master.metastore.inode.budget": "1",
    "alluxio.master.metastore.inode.grace.period": "50ms",
    "alluxio.master.worker.connect.wait.time": "0",
    "alluxio.user.file.readtype.default": "NO_CACHE",  # a cached file keeps its inode
}
FOLDERS = ["", "a/", "a/b/", "a/b/c/", "a-b/", "log/", "é f/"]
KEYS = [folder + name for folder in FOLDERS for name in ("0.json", "1.json", "b.x")]
MARKERS = ["a/b/", "log/", "empty/"]
PREFIXES = [*FOLDERS, "", "", "a", "a/b", "log/0", "empty/", "none/"]
SHOWN = (
    "ETag",
    "ContentLength",
    "ContentRange",
    "ContentType",
    "CacheControl",
    "Metadata",
    "TagSet",
    "Deleted",
    "Errors",
)


@pytest.fixture(scope="module", params=[{}, FORGETFUL], ids=["default", "forgetful"])
def endpoint(tmp_path_factory, request):
    folder = tmp_path_factory.mktemp("answers")
    with (
        cluster.running(folder, master=request.param) as servers,
        servers.file_system() as fs,
        proxy.running(folder / "proxy", servers.client) as running,
    ):
        yield fs, running.s3()
        if request.param:
            port = servers.master.properties["alluxio.master.web.port"]
            with urllib.request.urlopen(f"http://{cluster.HOST}:{port}/metrics/json") as page:
                forgotten_count = json.load(page)["counters"]["Master.PathsForgotten"]["count"]
            print(f"{forgotten_count} inodes were forgotten")
            assert forgotten_count


def seeded():
    seed = rounds("SEED", random.randrange(1 << 32) if IS_FULL else 1)
    print(f"SEED={seed}")
    return random.Random(seed)


def mounted(s3, fs, properties):
    bucket = s3.new_bucket()
    fs.mount(f"/{bucket}", f"s3://{bucket}/", properties=s3.options | properties)
    return bucket


def is_emulator(client):
    return client._request_signer._credentials.access_key == KEY_ID


def listed(client, bucket, operation, **parameters):
    """Return the entries of all pages; a service may end a page early, so the pages themselves are not compared."""
    entries = []
    if operation == "list_objects" and is_emulator(client):  # unlike S3, it repeats common prefixes on each page
        parameters.pop("PaginationConfig", None)
    for page in client.get_paginator(operation).paginate(Bucket=bucket, **parameters):
        files = [(each["Key"], each["Size"], each["ETag"]) for each in page.get("Contents", ())]
        entries += sorted([*files, *((each["Prefix"],) for each in page.get("CommonPrefixes", ()))])
    return entries


def answer(client, bucket, operation, parameters):
    """Return what a program would notice of a call."""
    parameters = dict(parameters)
    try:
        if operation.startswith("list"):
            return listed(client, bucket, operation, **parameters)
        if operation == "upload":
            where, body = {"Bucket": bucket, "Key": parameters.pop("Key")}, parameters.pop("Body")
            condition = {"IfNoneMatch": "*"} if parameters.pop("IfNoneMatch", None) else {}
            where["UploadId"] = client.create_multipart_upload(**where, **parameters)["UploadId"]
            parts = [{"PartNumber": 1, "ETag": client.upload_part(**where, PartNumber=1, Body=body)["ETag"]}]
            return client.complete_multipart_upload(**where, MultipartUpload={"Parts": parts}, **condition)["ETag"]
        if operation == "copy_object":
            parameters["CopySource"] = {"Bucket": bucket, "Key": parameters["CopySource"]}
            client.copy_object(Bucket=bucket, **parameters)
            if is_emulator(client):  # unlike S3, it keeps the tags that the target had
                client.delete_object_tagging(Bucket=bucket, Key=parameters["Key"])
                if tags := client.get_object_tagging(**parameters["CopySource"])["TagSet"]:
                    client.put_object_tagging(Bucket=bucket, Key=parameters["Key"], Tagging={"TagSet": tags})
            return "copied"
        reply = getattr(client, operation)(Bucket=bucket, **parameters)
    except ClientError as error:
        return error.response["ResponseMetadata"]["HTTPStatusCode"]
    shown = {name: reply[name] for name in SHOWN if reply.get(name)}
    if operation == "put_object":
        return shown["ETag"]
    return shown | ({"Body": reply["Body"].read()} if "Body" in reply else {})


class Calls:
    """Makes calls, mostly on keys that exist, and with ETags that their objects have or once had."""

    def __init__(self, chance):
        self.chance = chance
        self.etags = defaultdict(lambda: ['"' + "0" * 32 + '"'])

    def next(self):
        kinds = {self.put: 8, self.upload: 1, self.copy: 1, self.delete: 4, self.tag: 1, self.read: 8, self.list: 6}
        return self.chance.choices([*kinds], [*kinds.values()])[0](self.chance.choice(KEYS))

    def maybe(self, share, **parameters):
        return parameters if self.chance.random() < share else {}

    def etag(self, key):
        return self.chance.choice(self.etags[key][-2:] + self.etags[key][-1:])

    def content(self):
        return {
            "Body": self.chance.randbytes(self.chance.choice([9, 100, 5000])),
            "ContentType": self.chance.choice(["text/plain", "application/json"]),
            **self.maybe(0.3, Metadata={"step": str(self.chance.randrange(100))}, CacheControl="no-cache"),
            **self.maybe(0.3, Tagging=f"team={self.chance.randrange(100)}"),
        }

    def put(self, key):
        if self.chance.random() < 0.1:
            return "put_object", {"Key": self.chance.choice(MARKERS)}
        condition = self.chance.choice([{}, {}, {"IfNoneMatch": "*"}, {"IfMatch": self.etag(key)}])
        return "put_object", {"Key": key, **self.content(), **condition}

    def upload(self, key):
        return "upload", {"Key": key, **self.content(), **self.maybe(0.5, IfNoneMatch="*")}

    def copy(self, key):
        return "copy_object", {"Key": key, "CopySource": self.chance.choice([each for each in KEYS if each != key])}

    def delete(self, key):
        if self.chance.random() < 0.25:
            keys = sorted(self.chance.sample(KEYS, 4))
            return "delete_objects", {"Delete": {"Objects": [{"Key": each} for each in keys]}}
        return "delete_object", {"Key": self.chance.choice([key, key, key, self.chance.choice(MARKERS)])}

    def tag(self, key):
        tags = [{"Key": "owner", "Value": str(self.chance.randrange(100))}]
        return "put_object_tagging", {"Key": key, "Tagging": {"TagSet": tags}}

    def read(self, key):
        operation = self.chance.choice(["get_object", "get_object", "head_object", "get_object_tagging"])
        if operation == "get_object_tagging":
            return operation, {"Key": key}
        options = [{}, {}, {"IfMatch": self.etag(key)}, {"IfNoneMatch": self.etag(key)}]
        if operation == "get_object":
            options += [{"Range": "bytes=2-6"}, {"Range": "bytes=-3"}]
        return operation, {"Key": key, **self.chance.choice(options)}

    def list(self, key):
        parameters = {"Prefix": self.chance.choice(PREFIXES), **self.maybe(0.3, PaginationConfig={"PageSize": 3})}
        # With a delimiter, the emulator shows a common prefix of keys before `StartAfter`, and S3 does not.
        parameters |= self.chance.choice([{}, {"Delimiter": "/"}, {"StartAfter": key}])
        is_old = "StartAfter" not in parameters and self.chance.random() < 0.2
        return ("list_objects" if is_old else "list_objects_v2"), parameters


def content_of(client, bucket):
    """Return all that a bucket holds, for the day on which the cluster is taken away."""
    return {
        key: [answer(client, bucket, operation, {"Key": key}) for operation in ("get_object", "get_object_tagging")]
        for key, *_ in listed(client, bucket, "list_objects_v2")
    }


def test_with_age_0_every_answer_is_that_of_the_bucket_alone(s3, endpoint):
    """A team that changes its endpoint must get the same answers, and the same bucket if it changes back."""
    fs, cached = endpoint
    chance = seeded()
    shared, alone = mounted(s3, fs, {MAX_AGE: "0"}), s3.new_bucket()
    calls, statuses, direct_markers = Calls(chance), Counter(), set()
    for step in range(rounds("PYALLUXIO_CALLS", 100, 3000)):
        operation, parameters = calls.next()
        client = cached if chance.random() < 0.65 else s3.client
        call = f"{step} {'endpoint' if client is cached else 'direct'} {operation} {parameters | {'Body': None}}"
        expected = answer(s3.client, alone, operation, parameters)
        print(call, str(expected)[:100])
        found = answer(client, shared, operation, parameters)
        if client is cached and operation.startswith("list"):
            # A marker that is written or deleted directly makes a difference only while its folder is empty.
            keys = s3.keys(alone)
            hidden = {each for each in direct_markers if any(key.startswith(each) and key != each for key in keys)}
            found, expected = (
                [one for one in each if one[0] not in hidden or not one[1:]] for each in (found, expected)
            )
        assert found == expected, call
        if client is not cached and parameters.get("Key") in MARKERS:
            direct_markers.add(parameters["Key"])
        elif operation == "put_object":
            direct_markers.discard(parameters["Key"])
        if operation in ("put_object", "upload") and isinstance(expected, str):
            calls.etags[parameters["Key"]].append(expected)
        if client is cached:
            statuses[expected if isinstance(expected, int) else 200] += 1
    assert content_of(s3.client, shared) == content_of(s3.client, alone)
    assert {200, 404, 412} <= statuses.keys()


@pytest.mark.parametrize("prefix", ["", "log/"])
@pytest.mark.parametrize("markers", [[], ["log/"]])
def test_a_folder_that_another_program_has_emptied_is_listed_if_it_has_a_marker(s3, endpoint, prefix, markers):
    fs, cached = endpoint
    bucket = mounted(s3, fs, {MAX_AGE: "0"})
    cached.put_object(Bucket=bucket, Key="log/1", Body=b"1")
    for key in markers:
        s3.put(bucket, key, b"")
    s3.client.delete_object(Bucket=bucket, Key="log/1")
    assert [key for key, *_ in listed(cached, bucket, "list_objects_v2", Prefix=prefix)] == markers


def test_no_answer_is_older_than_the_maximum_age(s3, endpoint):
    """Without a bound, a job misses rows for ever. `make full` has the default ages, and the gate shorter ones."""
    fs, cached = endpoint
    chance = seeded()
    file_age_s, listing_age_s = (60, 5) if IS_FULL else (1, 1)
    bucket = mounted(s3, fs, {} if IS_FULL else {MAX_AGE: "1s"})
    # For each key its ETags, None while it is absent, and by when each had been replaced.
    versions = {key: [[None, math.inf]] for key in KEYS}
    calls, old_answers, written_directly = Calls(chance), 0, set()

    def check(key, etag, since_s):
        assert any(each == etag and end_s >= since_s for each, end_s in versions[key]), (
            key,
            etag,
            since_s,
            versions[key],
        )
        return etag != versions[key][-1][0]

    end_s = time.monotonic() + 4 * file_age_s
    # Old answers are rare, since a GET or HEAD of a missing key asks the bucket.
    while (began_s := time.monotonic()) < (end_s if old_answers else end_s + 60):
        key, kind = chance.choice(KEYS), chance.random()
        if kind < 0.25:
            # Few keys change, and seldom in a long run, so that others stay as they are for longer than the age.
            if chance.random() > 2 / file_age_s:
                continue
            client = chance.choice([s3.client, s3.client, cached])
            if chance.random() < 0.6:
                etag = client.put_object(Bucket=bucket, Key=key, Body=chance.randbytes(20))["ETag"]
            else:
                etag = None
                if answer(client, bucket, "delete_object", {"Key": key}) == 409:
                    assert key in written_directly, "only another program's version is kept, and only once"
                    client.delete_object(Bucket=bucket, Key=key)
            is_theirs = etag is not None and client is not cached
            written_directly = written_directly | {key} if is_theirs else written_directly - {key}
            # A change through the endpoint shows at once.
            earlier = [] if client is cached else [[each, min(end, time.monotonic())] for each, end in versions[key]]
            versions[key] = [*earlier, [etag, math.inf]]
        elif kind < 0.7:
            found = answer(cached, bucket, chance.choice(["get_object", "head_object"]), {"Key": key})
            etag = None if found == 404 else found["ETag"]
            old_answers += check(key, etag, began_s - (file_age_s if etag else listing_age_s))
        else:
            operation, parameters = calls.list(key)
            entries = {entry[0]: entry[-1] for entry in listed(cached, bucket, operation, **parameters)}
            prefix, after = parameters["Prefix"], parameters.get("StartAfter", "")
            for each in KEYS:
                is_rolled_up = "Delimiter" in parameters and "/" in each[len(prefix) :]
                if each.startswith(prefix) and each > after and not is_rolled_up:
                    old_answers += check(each, entries.get(each), began_s - listing_age_s)
    print(f"{old_answers} answers were old, but within their age")
    assert old_answers, "the cache asked the bucket every time"
