"""Secrets in options and addresses reach the workers, and nothing that people read or pass on."""

from __future__ import annotations

import gzip
import re
import shlex
import tarfile
import urllib.request
from pathlib import Path

import pytest

from pyalluxio.errors import AlluxioError
from pyalluxio.master.backup.restore import SOURCE
from tests.peer.hdfs import HdfsServer
from tests.support.e2e import cluster, proxy
from tests.support.e2e.cluster import HOST
from tests.support.storage.odd_service import Answer, odd_service
from tests.support.storage.s3_server import s3_server

pytestmark = pytest.mark.e2e

SECRET = "Zq7xKw"
ROOT = "alluxio.master.mount.table.root.option."
OPTIONS = dict.fromkeys(("fs.s3a.encryption.key", "fs.gs.auth.service.account.private.key", "vendor.pin"), SECRET)
PAGES = {
    "master": ("mounttable", "config", "logs", "api/v1/master/info", "api/v1/master/webui_config"),
    "worker": ("config", "logs", "api/v1/worker/info"),
}


def test_secrets_are_used_but_not_shown(tmp_path: Path) -> None:
    """Pages are open to all, and errors and archives go into tickets."""
    with s3_server() as service, odd_service(service.endpoint) as forwarder:
        bucket = service.new_bucket()
        service.put(bucket, "k", b"stored")
        master = {ROOT + name: value for name, value in OPTIONS.items()} | {
            "alluxio.underfs.s3.proxy.host": f"ann:{SECRET}@{HOST}",
            "alluxio.underfs.s3.proxy.port": forwarder.endpoint.rpartition(":")[2],
        }
        with_password = {"alluxio.underfs.s3.endpoint": service.endpoint.replace("//", f"//ann:{SECRET}@")}
        with cluster.running(tmp_path, master=master | with_password) as servers, servers.file_system() as fs:
            fs.mount("/cloud", f"s3://{bucket}/", properties=service.options | OPTIONS)
            assert fs.read_bytes("/cloud/k") == b"stored"
            reads = forwarder.seen(lambda request: request.method == "GET" and request.path.endswith("/k"))
            assert reads and "proxy-authorization" in reads[0].headers, "the worker has the master's proxy host"

            fs.mount("/other", f"s3://{service.new_bucket()}/", properties=service.options | with_password)
            fs.write_bytes("/other/k", b"new", write_type="THROUGH")
            seen = {"table": str(fs.mount_table()), "status": str(fs.get_status("/other/k"))}
            given = [f"--option={name}={value}" for name, value in (service.options | OPTIONS).items()]
            for command, *words in (("mount", "/keyed", f"s3://{service.new_bucket()}/"), ("updateMount", "/keyed")):
                seen[command] = servers.alluxio("fs", command, *given, *words).stderr
                assert "Warning: fs.s3a.encryption.key has no effect" in seen[command]
            for uri, options in (("s3://missing/", with_password), (f"s3://id:{SECRET}/+@{bucket}/", {})):
                with pytest.raises(AlluxioError) as caught:
                    fs.mount("/wrong", uri, properties=service.options | options)
                seen[uri] = str(caught.value)
            for server, (role, pages) in zip((servers.master, servers.worker), PAGES.items(), strict=True):
                seen[f"log of {role}"] = server.log_text()
                for page in pages:
                    address = f"http://{server.wait_until_ready()['web']}/{page}"
                    with urllib.request.urlopen(address, timeout=30) as answer:
                        seen[f"{role}/{page}"] = answer.read().decode()
            assert servers.alluxio("journal", "backup", "--local", tmp_path / "backups").returncode == 0
            assert servers.alluxio("info", "collect", "all", "--output-dir", tmp_path / "out").returncode == 0
    with tarfile.open(next((tmp_path / "out").iterdir())) as archive:
        seen |= {each.name: archive.extractfile(each).read().decode() for each in archive}  # type: ignore[union-attr]
    seen["backup"] = gzip.decompress(next((tmp_path / "backups").glob("*.gz")).read_bytes()).decode("latin-1")

    assert [name for name, text in seen.items() if SECRET in text] == []
    assert all(service.endpoint in seen[name] and "vendor.pin" in seen[name] for name in ("table", "master/mounttable"))
    assert sum(f"proxy.host=******@{HOST}" in text for name, text in seen.items() if "configuration" in name) >= 1


def test_a_restored_storage_says_how_it_gets_its_keys(tmp_path: Path) -> None:
    """It must not use the servers' own keys meanwhile, and the line in the error has to work as it is."""
    keys = tmp_path / "keys"
    keys.write_text(f"# of the team\ns3a.accessKeyId = TEAM\r\ns3a.secretKey={SECRET}=\n")
    with s3_server() as service, odd_service(service.endpoint) as strict:
        bucket, refusal = service.new_bucket(), Answer(403, b"<Error><Code>InvalidAccessKeyId</Code></Error>")
        service.put(bucket, "k", b"stored")
        strict.answer(lambda request: "=TEAM/" not in request.headers.get("authorization", ""), refusal)
        options = service.options | {"alluxio.underfs.s3.endpoint": strict.endpoint}
        given = [*(f"--option={name}={value}" for name, value in options.items()), f"--option=@{keys}"]
        with cluster.running(tmp_path / "old", workers=0) as old:
            assert old.alluxio("fs", "mount", "--readonly", *given, "/team", f"s3://{bucket}/").returncode == 0
            assert old.alluxio("journal", "backup", "--local", tmp_path / "backups").returncode == 0
        file = next((tmp_path / "backups").glob("*.gz"))
        assert SECRET.encode() not in gzip.decompress(file.read_bytes())
        of_servers = {"s3a.accessKeyId": "TEAM", "s3a.secretKey": SECRET}
        with (
            cluster.running(tmp_path / "new", master={SOURCE: str(file), **of_servers}) as new,
            new.file_system() as fs,
        ):
            with pytest.raises(AlluxioError, match=r"/team lacks s3a\.accessKeyId, s3a\.secretKey") as caught:
                fs.read_bytes("/team/k")
            (line,) = set(re.findall(r"`alluxio (fs updateMount .*?)`", str(caught.value)))
            assert line in new.alluxio("journal", "verify", file).stdout and line in new.master.log_text()
            assert new.alluxio(*shlex.split(line.replace("FILE", str(keys)))).returncode == 0
            assert fs.read_bytes("/team/k") == b"stored" and fs.mount_table()["/team"].is_read_only


@pytest.mark.hdfs
def test_the_password_in_the_address_of_a_mount_is_not_shown(tmp_path: Path, hdfs: HdfsServer) -> None:
    """It is a part of the under-storage path of every file there."""
    direct = hdfs.new_folder()
    folder = direct.replace(hdfs.address, "hdfs://pair")
    options = ("--option", "dfs.ha.namenodes.pair=a")
    options += ("--option", f"dfs.namenode.rpc-address.pair.a={hdfs.address.removeprefix('hdfs://')}")
    with cluster.running(tmp_path) as servers, servers.file_system() as fs:
        with pytest.raises(AlluxioError, match="which HDFS does not use") as caught:
            fs.mount("/h", direct.replace("//", f"//ann:{SECRET}@"))
        mounted = servers.alluxio("fs", "mount", *options, "/h", folder.replace("//", f"//ann:{SECRET}@"))
        assert mounted.returncode == 0, mounted.stderr
        seen = [mounted.stdout, str(caught.value)]
        fs.write_bytes("/h/key=1", b"stored", write_type="THROUGH")
        assert fs.read_bytes("/h/key=1") == b"stored"
        seen.append(fs.get_status("/h/key=1").ufs_path)
        seen += [servers.alluxio("fs", "stat", *form, "/h/key=1").stdout for form in ((), ("--json",))]
        address = f"http://{servers.master.wait_until_ready()['web']}/browse?path=/h/key%3D1"
        with urllib.request.urlopen(address, timeout=30) as answer:
            seen.append(answer.read().decode())
        with proxy.running(tmp_path / "proxy", servers.client, with_keys=False) as endpoint:
            seen.append(endpoint.send("POST", "/api/v1/paths//h/key=1/get-status").body.decode())
    assert [text for text in seen if SECRET in text or "ann:******@" not in text] == []
    assert folder.replace("//", "//ann:******@") + "/key=1" in seen[3]
