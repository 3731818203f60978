"""In secure mode, a password in the URI of the root reaches only nodes."""

from __future__ import annotations

import pytest

from pyalluxio.client.options import create_file
from pyalluxio.master.rpc.security.grant_service import GrantService
from pyalluxio.ufs import registry
from pyalluxio.ufs.objects.object_store import ObjectUfs
from pyalluxio.wire.auth.sasl import NODE, TOKEN, Identity
from pyalluxio.wire.auth.tls import SECURE
from pyalluxio.wire.gen import file_system_master_pb2 as messages
from pyalluxio.wire.gen.common_pb2 import READ
from pyalluxio.wire.gen.grant_pb2 import AuthorizeRequest, Question
from pyalluxio.wire.server.handlers import Call
from tests.support.client.users import UserFiles
from tests.support.master.master_harness import OWNER, Disk
from tests.support.master.memory_bucket import MemoryBucket

URI = "login://ann:Zq7xKw@pair/"
PROPERTIES = {SECURE: "true", "alluxio.master.mount.table.root.ufs": URI}
registry.register("login", lambda uri, options, conf: ObjectUfs(uri, MemoryBucket(["f"])))


@pytest.mark.parametrize("method", [TOKEN, NODE])
async def test_statuses(method: str) -> None:
    """A worker that copies a file names its place to other workers, which compare it with the URI of the mount."""
    async with Disk(**PROPERTIES).master() as cluster:
        service, call = cluster.service, Call(Identity(OWNER, OWNER, method))
        service.grants = GrantService(cluster.master.file_system, cluster.master.block_master.holds)
        await cluster.names("/", load=messages.ALWAYS)
        new = messages.CreateFilePRequest(path="/g", options={"blockSizeBytes": 1})
        replies = [page async for page in service.list_status(messages.ListStatusPRequest(path="/"), call)]
        replies += [
            service.get_status(messages.GetStatusPRequest(path="/f", options={"accessMode": READ}), call),
            await service.list_status_partial(messages.ListStatusPartialPRequest(path="/"), call),
            await service.create_file(new, call),
        ]
        assert [("@pair/" in str(reply), "Zq7xKw" in str(reply)) for reply in replies] == [(True, method == NODE)] * 4


async def test_a_masked_place_still_names_its_file() -> None:
    async with Disk(**PROPERTIES).master() as cluster:
        fs = UserFiles(cluster, OWNER)
        new, *_ = await fs.context.master.create_file("/g", create_file(fs.defaults, write_type="THROUGH"))
        assert new.ufs_path == f"login://ann:******@pair{new.path}"
        assert await fs.reverse_resolve(new.ufs_path) == new.path
        question = Question(kind=Question.WRITE_OBJECT, mountId=new.mount_id, ufsPath=new.ufs_path)
        grants = GrantService(cluster.master.file_system, cluster.master.block_master.holds)
        reply = grants.authorize(AuthorizeRequest(user=OWNER, questions=[question]), Call(Identity(OWNER, OWNER, NODE)))
        assert reply.answers[0].grant.ufsPath == URI + new.name
