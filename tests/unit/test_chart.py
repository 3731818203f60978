"""The Helm chart, as helm renders it: valid objects, values that stay text, and refusals that name the next step."""

from __future__ import annotations

import re
from pathlib import Path
from typing import Any

import pytest

from pyalluxio import __version__
from pyalluxio.conf import validate
from pyalluxio.processes.setup import group_layout
from pyalluxio.web.pages import own_names
from pyalluxio.worker.disk.tier_config import tier_directories
from tests.peer import helm
from tests.peer.helm import ROOT_UFS, Manifest, Refused
from tests.support.chart import EVERYTHING, LEAST, ODD_TEXT, WITH_CSI, configuration, open_ports, pod_specs

pytestmark = [helm.needs("helm")]


@pytest.fixture(scope="module")
def least() -> dict[str, Manifest]:
    return helm.render(LEAST)


@pytest.fixture(scope="module")
def everything() -> dict[str, Manifest]:
    return helm.render(EVERYTHING)


def test_lint() -> None:
    assert "0 chart(s) failed" in helm.helm("lint", "--strict", values=EVERYTHING)


def test_the_objects_match_the_schemas_of_kubernetes(everything: dict[str, Manifest]) -> None:
    """helm renders a misspelt field without complaint."""
    import kubernetes_validate as schemas  # slow to import

    for each in everything.values():
        assert schemas.validate(each, "1.33", strict=True)
    misspelt = helm.merged(everything["Service/cache-master"], {"spec": {"publishNotReadyAdresses": True}})
    with pytest.raises(schemas.ValidationError):
        schemas.validate(misspelt, "1.33", strict=True)


def test_pods_are_consistent_and_unprivileged(everything: dict[str, Manifest]) -> None:
    """Namespaces with the `restricted` security standard reject other pods, and all reject a mount without a volume."""
    claims = {"journal", "tier1-0", "tier1-1"}
    specs = list(pod_specs(everything))
    assert len(specs) == 7
    for spec in specs:
        assert spec["securityContext"]["runAsNonRoot"] and spec["securityContext"]["runAsUser"] == 1_000_680_000
        assert spec["enableServiceLinks"] is False
        mounted = set()
        for container in (*spec.get("initContainers", ()), *spec["containers"]):
            assert container["image"] == "pyalluxio:20260101"
            assert container["securityContext"] == {
                "allowPrivilegeEscalation": False,
                "readOnlyRootFilesystem": True,
                "capabilities": {"drop": ["ALL"]},
            }
            mounted |= {mount["name"] for mount in container["volumeMounts"]}
        assert mounted - claims == {volume["name"] for volume in spec["volumes"]}


def test_services_and_budgets_select_the_pods_of_their_role_only(everything: dict[str, Manifest]) -> None:
    """A hook's pod among the masters would count for their budget."""
    labels = {
        name: each["spec"].get("template", each)["metadata"]["labels"]
        for name, each in everything.items()
        if each["kind"] in ("StatefulSet", "Deployment", "Job", "Pod")
    }
    for role, kind in (("master", "StatefulSet"), ("worker", "StatefulSet"), ("proxy", "Deployment")):
        budget = everything[f"PodDisruptionBudget/cache-{role}"]["spec"]
        assert budget["maxUnavailable"] == 1
        for selector in (budget["selector"]["matchLabels"], everything[f"Service/cache-{role}"]["spec"]["selector"]):
            assert [name for name in labels if selector.items() <= labels[name].items()] == [f"{kind}/cache-{role}"]


def test_values_stay_text(everything: dict[str, Manifest], tmp_path: Path) -> None:
    """A password may contain anything, and Go writes large numbers as 3.3554432e+07."""
    master = configuration(everything, "cache-master", tmp_path)
    assert master.text("alluxio.master.mount.table.root.option.s3a.secretKey") == ODD_TEXT
    assert master.size_bytes("alluxio.user.block.size.bytes.default") == 32 << 20
    assert master.integer("alluxio.master.rpc.port") == 19998
    template = everything["StatefulSet/cache-master"]["spec"]["template"]
    variables = {each["name"]: each.get("value") for each in template["spec"]["containers"][0]["env"]}
    assert (variables["TEXT"], variables["NUMBER"]) == (ODD_TEXT.replace("$", "$$"), "10000000")
    assert template["metadata"]["annotations"]["note"] == ODD_TEXT
    assert "secretKey" not in str(everything["ConfigMap/cache-client"])


@pytest.mark.parametrize("role", ["master", "worker"])
def test_the_default_configuration_has_no_mistake(least: dict[str, Manifest], role: str, tmp_path: Path) -> None:
    found = validate.problems(configuration(least, f"alluxio-{role}", tmp_path))
    assert [str(problem) for problem in found] == []


def test_tiers_get_volumes_that_hold_their_quota(everything: dict[str, Manifest], tmp_path: Path) -> None:
    directories = tier_directories(configuration(everything, "cache-worker", tmp_path))
    assert [(each.path, each.spec.tier_alias, each.spec.capacity_bytes) for each in directories] == [
        ("/dev/shm/alluxioworker", "MEM", 512 << 20),
        ("/ssd1/alluxioworker", "SSD", 10 << 30),
        ("/ssd2/alluxioworker", "SSD", 20 << 30),
        ("/hdd/alluxioworker", "HDD", 5_000_000_000),
    ]
    workers = everything["StatefulSet/cache-worker"]["spec"]
    sizes = [claim["spec"]["resources"]["requests"]["storage"] for claim in workers["volumeClaimTemplates"]]
    assert sizes == ["11265Mi", "22529Mi"]
    pod = workers["template"]["spec"]
    assert {"name": "tier0-0", "emptyDir": {"medium": "Memory", "sizeLimit": "564Mi"}} in pod["volumes"]
    # Two workers cannot share a folder of the node.
    assert list(pod["affinity"]["podAntiAffinity"]) == ["requiredDuringSchedulingIgnoredDuringExecution"]
    assert (pod["nodeSelector"], pod["dnsPolicy"]) == ({"pool": "cache", "disk": "ssd"}, "ClusterFirstWithHostNet")


@pytest.mark.parametrize(
    ("changes", "restarted"),
    [
        pytest.param({"worker": {"count": 9}}, [], id="more workers"),
        pytest.param({"worker": {"properties": {"alluxio.worker.serving.processes": 2}}}, ["worker"], id="of workers"),
        pytest.param({"logging": {"level": "DEBUG"}}, ["master", "worker"], id="of all"),
    ],
)
def test_a_change_restarts_the_pods_that_it_concerns(
    least: dict[str, Manifest], changes: dict[str, Any], restarted: list[str]
) -> None:
    """A restart empties a memory tier, and a missing one leaves the old configuration in force."""
    changed = helm.render(helm.merged(LEAST, changes))
    names = {role: f"StatefulSet/alluxio-{role}" for role in ("master", "worker")}
    differ = [
        role for role, name in names.items() if changed[name]["spec"]["template"] != least[name]["spec"]["template"]
    ]
    assert differ == restarted


def declared_ports(objects: dict[str, Manifest], role: str) -> dict[str, int]:
    """Return the ports of a role's container, which its Service must have, too."""
    container = objects[f"StatefulSet/alluxio-{role}"]["spec"]["template"]["spec"]["containers"][0]
    ports = {each["name"]: each["containerPort"] for each in container["ports"]}
    assert ports == {each["name"]: each["port"] for each in objects[f"Service/alluxio-{role}"]["spec"]["ports"]}
    return ports


def test_every_port_that_a_process_opens_is_declared(least: dict[str, Manifest], tmp_path: Path) -> None:
    """A NetworkPolicy can only allow ports with known numbers."""
    further = {"master": ["master.embedded.journal", "job.master.rpc"], "worker": []}
    for role, names in further.items():
        settings = configuration(least, f"alluxio-{role}", tmp_path)
        keys = [f"alluxio.{name}.port" for name in (*names, f"{role}.rpc", f"{role}.rpc.direct", f"{role}.web")]
        assert sorted(map(settings.integer, keys)) == sorted(declared_ports(least, role).values())


def test_a_large_pod_needs_no_further_values(least: dict[str, Manifest], tmp_path: Path) -> None:
    """Its further workers have ports that are not declared, and files of their own that a stop must not lose."""
    settings = configuration(least, "alluxio-worker", tmp_path)
    assert group_layout.size_max(settings) == 16
    assert (group_layout.ports_of(settings, 2), group_layout.ports_of(settings, 16)) == ((30001, 30002), (30029, 30030))
    assert least["Service/alluxio-worker"]["spec"]["clusterIP"] == "None"
    assert ["ports" in rule for rule in least["NetworkPolicy/alluxio-clients"]["spec"]["ingress"]] == [False]
    (container,) = least["StatefulSet/alluxio-worker"]["spec"]["template"]["spec"]["containers"]
    assert container["lifecycle"]["preStop"]["exec"]["command"][-3:] == ["remove-worker", "--own", "--wait=300s"]


def test_only_the_own_namespace_is_admitted_by_default(least: dict[str, Manifest]) -> None:
    """Any pod of any team could act as the superuser."""
    declared = {f"{role}:{port}" for role in ("master", "worker") for port in declared_ports(least, role)}
    assert open_ports(least, helm.NAMESPACE) == declared
    assert open_ports(least, "ml") == open_ports(least, "10.0.0.7") == set()
    assert open_ports(helm.render({**LEAST, "networkPolicy": {"enabled": False}}), "ml") == declared


def test_named_callers_reach_only_their_ports(everything: dict[str, Manifest]) -> None:
    """An endpoint that is open to everybody must not open the masters, which check no keys."""
    for client in ("ml", "10.0.0.7"):
        assert open_ports(everything, client) == open_ports(everything, helm.NAMESPACE) > {"master:rpc", "worker:rpc"}
    assert open_ports(everything, "prometheus") == {"master:web", "worker:web", "proxy:web"}
    assert open_ports(everything, "other") == open_ports(everything, "10.1.0.7") == {"proxy:web"}


def test_the_servers_admit_the_named_networks_too(everything: dict[str, Manifest], tmp_path: Path) -> None:
    """They would refuse a caller with a public address whom the values name."""
    key = "alluxio.security.allowed.networks"
    found = [configuration(everything, f"cache-{role}", tmp_path).text(key) for role in ("master", "worker", "proxy")]
    assert found == ["10.0.0.0/16", "10.0.0.0/16", "10.0.0.0/16,*"]


@pytest.mark.parametrize("role", ["master", "worker"])
def test_pages_answer_at_the_names_of_services_pods_and_an_ingress(role: str, tmp_path: Path) -> None:
    """Naming an ingress must not shut out Prometheus and the hooks."""
    objects = helm.render(helm.merged(LEAST, {"properties": {own_names.PROPERTY: "cache.example.org"}}))
    names = own_names.OwnNames(configuration(objects, f"alluxio-{role}", tmp_path))
    for domain in ("", f".{helm.NAMESPACE}", f".{helm.NAMESPACE}.svc", f".{helm.NAMESPACE}.svc.cluster.local"):
        assert names.refusal(f"alluxio-{role}{domain}:19999") is None
        assert names.refusal(f"alluxio-{role}-1.alluxio-{role}{domain}") is None
    assert not any(map(names.refusal, ("cache.example.org", "localhost:8080", "10.1.2.3:19999")))
    assert names.refusal("site.example") and names.refusal(f"alluxio-{role}.site.example")


def test_hooks_and_the_driver_call_from_the_own_namespace() -> None:
    """On the node's network, or in another namespace, the policy would shut them out."""
    objects = helm.render(WITH_CSI)
    callers = [each for each in objects.values() if each["kind"] in ("DaemonSet", "Deployment", "Job", "Pod")]
    assert {each["metadata"]["namespace"] for each in callers} == {helm.NAMESPACE}
    assert not any(each["spec"].get("template", each)["spec"].get("hostNetwork") for each in callers)


def test_ports_in_properties_keep_their_numbers(tmp_path: Path) -> None:
    """That was the only way to fix them in earlier releases of the chart."""
    given = {"alluxio.master.rpc.direct.port": "7000", "alluxio.worker.rpc.direct.port": 0}
    objects = helm.render(helm.merged(LEAST, {"properties": given}))
    assert configuration(objects, "alluxio-master", tmp_path).integer("alluxio.master.rpc.direct.port") == 7000
    assert declared_ports(objects, "master")["direct"] == 7000 and "direct" not in declared_ports(objects, "worker")


def test_proxies_stay_in_their_service_without_a_leader(everything: dict[str, Manifest]) -> None:
    """Their requests can wait for the election. A new proxy that reaches no leader must not replace an old one."""
    container = everything["Deployment/cache-proxy"]["spec"]["template"]["spec"]["containers"][0]
    paths = [container[f"{probe}Probe"]["httpGet"]["path"] for probe in ("startup", "readiness", "liveness")]
    assert paths == ["/health/ready", "/health/live", "/health/live"]


def test_the_default_limit_covers_a_worker_with_full_buffers(least: dict[str, Manifest], tmp_path: Path) -> None:
    """A worker that is killed under load takes its cache with it. The chart has a copy of the pools' default size."""
    pool_mi = configuration(least, "alluxio-worker", tmp_path).size_bytes("alluxio.network.buffer.pool.size") >> 20
    assert "Warning" not in helm.notes({**LEAST, "secure": {"enabled": True}})
    small = helm.notes({**LEAST, "worker": {"resources": {"limits": {"memory": "2Gi"}}}})
    assert f"can need {1127 + 704 + 4 * (100 + 3 * pool_mi)}Mi, and is killed at its limit of 2Gi" in small


def tier(**fields: object) -> dict[str, Any]:
    level = {"mediumtype": "MEM", "type": "emptyDir", "path": "/dev/shm", "quota": "1G", **fields}
    return {"tieredstore": {"levels": [level]}}


def test_workers_with_a_folder_of_the_node_stay_apart_despite_own_rules() -> None:
    required = "requiredDuringSchedulingIgnoredDuringExecution"
    own = {"worker": {"affinity": {"podAntiAffinity": {required: [{"topologyKey": "rack"}]}}}}
    workers = helm.render({**LEAST, **own, **tier(type="hostPath")})["StatefulSet/alluxio-worker"]
    rules = workers["spec"]["template"]["spec"]["affinity"]["podAntiAffinity"][required]
    assert [rule["topologyKey"] for rule in rules] == ["rack", "kubernetes.io/hostname"]


@pytest.mark.parametrize(
    ("changes", "message"),
    [
        ({"properties": {ROOT_UFS: None}}, "The root under storage is not set"),
        ({"properties": {ROOT_UFS: "file:///data"}}, '"/data", a folder that the pods would neither share nor keep'),
        ({"properties": {ROOT_UFS: "/mnt/ab"}, "mounts": [{"name": "a", "path": "/mnt/a"}]}, "neither share nor keep"),
        ({"master": {"cuont": 3}}, "cuont"),
        ({"properties": {"a=b\nc": "d"}}, "propert"),
        ({"master": {"count": 2}}, "master.count is 2. Use 1, 3, 5 or 7"),
        ({"user": 0}, "user is 0"),
        ({"fullnameOverride": "My_Cache"}, '"My_Cache" cannot start a host name'),
        ({"journal": {"volumeType": "emptyDir"}}, "would lose the namespace"),
        ({"properties": {"alluxio.master.hostname": "h"}}, "alluxio.master.hostname is set by the chart"),
        ({"worker": {"properties": {"alluxio.worker.ramdisk.size": "9G"}}}, "describe the cache in tieredstore.levels"),
        ({"proxy": {"enabled": True}}, "kubectl create secret generic"),
        ({"worker": {"hostNetwork": True}, "networkPolicy": {"clients": ["ml"]}}, "Add the nodes' network"),
        ({"proxy": {"enabled": True, "service": {"type": "NodePort"}}}, "no caller outside Kubernetes is admitted"),
        ({"networkPolicy": {"clients": ["10.0.0.7"]}}, "networkPolicy"),
        (tier(quota="5G"), "limits.memory is 5Gi, but a worker needs 6145Mi"),
        ({"worker": {"resources": {"limits": {"memory": "1.7G"}}}}, "limits.memory is 1.7G, but a worker needs 1639Mi"),
        ({"master": {"extraVolumes": [{"name": "a"}]}}, "use `mounts`, `secrets` or `configmaps`"),
        ({"image": "registry:5000/pyalluxio:1.0"}, "Put that into imageTag"),
        ({"mounts": [{"name": "a", "path": "/a"}, {"name": "a", "path": "/b"}]}, "The claim a is in `mounts` twice"),
        ({"journal": {"folder": "/var/lib/alluxio"}}, "journal.folder is used by another volume"),
        ({"master": {"resources": {"requests": {"memory": "8Gi"}}}}, "is 8Gi, more than the limit of 4Gi"),
        ({"worker": {"livenessProbe": {"successThreshold": 2}}}, "worker.livenessProbe.successThreshold has to be 1"),
        ({"secrets": {"master": {"a": "tls", "b": "tls"}}}, "secrets.master has a folder twice"),
        (
            {**tier(path="/a/root"), "mounts": [{"name": "a", "path": "/a"}]},
            "/a/root in tieredstore.levels is inside /a in `mounts`",
        ),
        ({"journal": {"folder": "/a/j"}, "mounts": [{"name": "a", "path": "/a"}]}, "journal.folder is inside /a"),
        ({"journal": {"folder": "/opt/alluxio"}}, "would hide the program"),
        ({"master": {"ports": {"rpc": 19999}}}, "master.ports has a number twice"),
        (tier(path="/opt"), "/opt in tieredstore.levels would hide the program"),
        (tier(path="/tmp"), "/tmp in tieredstore.levels is used by another volume"),
    ],
    ids=lambda value: value[:40] if isinstance(value, str) else "",
)
def test_refusals(changes: dict[str, Any], message: str) -> None:
    with pytest.raises(Refused, match=re.escape(message)):
        helm.render(helm.merged(LEAST, changes))


def test_unsupported_values_of_the_official_chart_are_listed_together() -> None:
    """Ignored silently, they would leave users without the mount or the formatting that they asked for."""
    official = {
        "journal": {"type": "UFS", "format": {"runFormat": True}},
        "jobMaster": {"ports": {"rpc": 20001}},
        "master": {"jvmOptions": ["-Xmx8g"], "hostPID": False, "enabled": True, "replicas": 1},
        "worker": {"jvmOptions": None, "fuseEnabled": False, "shareProcessNamespace": False, "extraVolumes": []},
        "fuse": {"enabled": True},
        "logserver": {"enabled": False, "replicas": 1},
    }
    with pytest.raises(Refused) as refusal:
        helm.render(helm.merged(LEAST, official))
    named = re.findall(r"^- (\S+)", str(refusal.value), re.MULTILINE)
    assert named == ["journal.type", "fuse.enabled", "jobMaster", "journal.format.runFormat", "master.jvmOptions"]


def test_the_default_image_has_the_version_of_the_program(least: dict[str, Manifest]) -> None:
    assert {spec["containers"][0]["image"] for spec in pod_specs(least)} == {f"pyalluxio:{__version__}"}


def test_the_values_of_a_release_without_secure_mode_and_csi_suffice() -> None:
    """`helm upgrade --reuse-values` takes the defaults of the installed chart, and ended with "nil pointer"."""
    earlier = {"secure": None, "csi": None, "metrics": {"enabled": True}, "proxy": {"enabled": True, "keysSecret": "k"}}
    objects = helm.render(helm.merged(LEAST, {**earlier, "networkPolicy": None}))
    assert "StatefulSet/alluxio-master" in objects and not open_ports(objects, "ml")


def test_the_notes_warn_of_data_that_a_pod_could_lose() -> None:
    def notes(changes: dict[str, Any]) -> str:
        return helm.notes(helm.merged(LEAST, changes))

    assert "Warning" not in notes({}) and "kubectl -n data logs alluxio-master-0 -c first-start" in notes({})
    risky = notes({"master": {"count": 1}, "properties": {"alluxio.user.file.writetype.default": "ASYNC_THROUGH"}})
    assert "with one master" in risky and "with the write type ASYNC_THROUGH" in risky


@helm.needs("docker-compose")
def test_the_compose_file_opens_ports_to_this_machine_only() -> None:
    """The cluster verifies no user names."""
    services = helm.compose_services()
    assert {port["host_ip"] for each in services.values() for port in each.get("ports", ())} == {"127.0.0.1"}
    assert all(each["read_only"] and each["hostname"] == name for name, each in services.items())
    assert services["proxy"]["environment"]["ALLUXIO_PROXY_WEB_HOST_CHECK_ENABLED"] == "true"


@helm.needs("docker-compose")
def test_compose_makes_a_secret_of_its_own_and_keeps_it(tmp_path: Path) -> None:
    """With a secret from the manual, every user of the machine could sign requests."""
    first, second = tmp_path / "first", tmp_path / "second"
    key = helm.compose_s3_key(first)
    assert len(key.secret) >= 40 and key == helm.compose_s3_key(first) != helm.compose_s3_key(second)
    assert (first / "s3-keys").stat().st_mode & 0o777 == 0o600
    assert helm.compose_s3_key(first, ALLUXIO_S3_SECRET_KEY="my-own-secret").secret == "my-own-secret"
    assert helm.compose_s3_key(first) == key, "a secret that was given once does not stay valid"
