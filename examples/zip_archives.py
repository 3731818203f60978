"""zipfile: one member of an archive is read without the rest. tarfile and gzip work in the same way."""

import zipfile

import fsspec

with fsspec.open("alluxio:///examples/archive.zip", "wb") as file, zipfile.ZipFile(file, "w") as archive:
    archive.writestr("readme.txt", "hello")
    archive.writestr("data/large.bin", bytes(10_000_000))

with fsspec.open("alluxio:///examples/archive.zip") as file, zipfile.ZipFile(file) as archive:
    print(archive.read("readme.txt").decode())
