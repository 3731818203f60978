"""fsspec's own suites: what every program that uses fsspec may expect of a file system."""

from __future__ import annotations

import uuid
from collections.abc import Iterator

import pytest
from fsspec.tests import abstract

from pyalluxio.fsspec import AlluxioFileSystem
from tests.support.e2e import either

pytestmark = [pytest.mark.e2e, pytest.mark.full]


@pytest.fixture(scope="module", params=either.KINDS)
def alluxio(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[AlluxioFileSystem]:
    with either.running(request.param, tmp_path_factory.mktemp("cluster")) as properties:
        yield AlluxioFileSystem(properties=properties)


class Fixtures(abstract.AbstractFixtures):
    @pytest.fixture
    def fs(self, alluxio: AlluxioFileSystem) -> AlluxioFileSystem:
        return alluxio

    @pytest.fixture
    def fs_path(self, fs: AlluxioFileSystem) -> Iterator[str]:
        path = f"/{uuid.uuid4().hex}"
        fs.mkdir(path)
        yield path
        fs.rm(path, recursive=True)


class TestCopy(Fixtures, abstract.AbstractCopyTests):
    pass


class TestGet(Fixtures, abstract.AbstractGetTests):
    pass


class TestOpen(Fixtures, abstract.AbstractOpenTests):
    pass


class TestPipe(Fixtures, abstract.AbstractPipeTests):
    pass


class TestPut(Fixtures, abstract.AbstractPutTests):
    pass
