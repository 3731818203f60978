"""Runs helm and docker-compose on the files in deploy/. Neither is given a real cluster or an engine."""

from __future__ import annotations

import json
import os
import shutil
import subprocess
import tempfile
from collections.abc import Mapping
from contextlib import nullcontext
from pathlib import Path
from typing import Any

import pytest
import yaml

from pyalluxio.proxy.access_keys import Key, parse
from tests.peer import api_server

ROOT = Path(__file__).resolve().parents[2]
CHART = ROOT / "deploy/helm/alluxio"
COMPOSE_FILE = ROOT / "deploy/compose/compose.yaml"
NAMESPACE = "data"
ROOT_UFS = "alluxio.master.mount.table.root.ufs"
TIMEOUT_S = 60

Manifest = dict[str, Any]


class Refused(Exception):
    """The chart does not accept the values; the text is helm's."""


def program(name: str) -> str | None:
    """Return the path of helm or docker-compose: from $PYALLUXIO_HELM_DIR, from fetch_helm.sh, or on the PATH."""
    folder = os.environ.get("PYALLUXIO_HELM_DIR") or ROOT / ".peer/helm/bin"
    return shutil.which(name, path=folder) or shutil.which(name)


def needs(name: str) -> pytest.MarkDecorator:
    """Return the mark that skips a test without this program. In CI the test fails instead."""
    is_skipped = program(name) is None and not os.environ.get("CI")
    return pytest.mark.skipif(is_skipped, reason=f"{name} is missing: run `sh tests/peer/fetch_helm.sh .peer/helm`")


def helm(*words: str, values: Mapping[str, Any], chart: Path = CHART) -> str:
    """Return the output of a helm command for the chart. Raises Refused."""
    command = [program("helm") or "helm", *words, str(chart), "--namespace", NAMESPACE, "--values", "-"]
    environ = {**os.environ, "KUBECONFIG": os.devnull, "KUBECACHEDIR": os.devnull}
    done = subprocess.run(
        command, input=json.dumps(values), env=environ, capture_output=True, text=True, timeout=TIMEOUT_S, check=False
    )
    if done.returncode:
        raise Refused(done.stderr + done.stdout)
    return done.stdout


def render(values: Mapping[str, Any], existing: Mapping[str, Manifest] | None = None) -> dict[str, Manifest]:
    """Return the chart's objects, hooks included, by names such as "StatefulSet/alluxio-master".

    existing  the objects that the chart's `lookup` finds, which makes this an upgrade
    """
    with nullcontext(()) if existing is None else api_server.options_for(existing) as options:
        found = [each for each in yaml.safe_load_all(helm("template", "cache", *options, values=values)) if each]
    objects = {f"{each['kind']}/{each['metadata']['name']}": each for each in found}
    assert len(objects) == len(found), "two objects have the same name"
    return objects


def notes(values: Mapping[str, Any]) -> str:
    """Return what `helm install` prints. Helm 3 needs a cluster for that, so a copy renders it as an object."""
    with tempfile.TemporaryDirectory() as folder:
        copy = shutil.copytree(CHART, Path(folder, "chart"))
        (copy / "templates/NOTES.txt").rename(copy / "templates/_notes.txt")
        (copy / "templates/notes.yaml").write_text('text: {{ include "alluxio/templates/_notes.txt" . | toJson }}')
        shown = helm("template", "cache", "--show-only", "templates/notes.yaml", values=values, chart=copy)
    return str(yaml.safe_load(shown)["text"])


def merged(base: Mapping[str, Any], changes: Mapping[str, Any]) -> dict[str, Any]:
    """Return values with changes, as a second values file would apply them."""
    result = dict(base)
    for key, value in changes.items():
        is_nested = isinstance(value, dict) and isinstance(base.get(key), dict)
        result[key] = merged(base[key], value) if is_nested else value
    return result


def compose_services(**variables: str) -> dict[str, Manifest]:
    """Return the services of the Compose file as Compose itself reads them, in a shell with these variables."""
    command = [program("docker-compose") or "docker-compose", "-f", str(COMPOSE_FILE), "config", "--format", "json"]
    environ = os.environ | variables
    done = subprocess.run(command, env=environ, capture_output=True, text=True, timeout=TIMEOUT_S, check=False)
    assert done.returncode == 0 and not done.stderr, done.stderr
    return dict(json.loads(done.stdout.replace("$$", "$"))["services"])


def compose_s3_key(volume: Path, **variables: str) -> Key:
    """Run what Compose's proxy does before it starts, with a folder as its volume; return the key `alluxio`."""
    service = compose_services(**variables)["proxy"]
    preparation = service["command"][0].partition("exec alluxio")[0]
    volume.mkdir(exist_ok=True)
    environ = {"PATH": os.environ["PATH"], **service["environment"]}
    subprocess.run([*service["entrypoint"][2:], preparation], cwd=volume, env=environ, timeout=TIMEOUT_S, check=True)
    return parse((volume / "s3-keys").read_text(), "s3-keys")["alluxio"]
