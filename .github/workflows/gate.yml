# The gate on the oldest and the newest supported Python. Check changes of this file with `actionlint`.
name: gate

on:
  push:
    branches: [main]
  pull_request:
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: gate-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  gate:
    strategy:
      fail-fast: false
      matrix:
        python: ["3.11", "3.14"]
    runs-on: ubuntu-24.04
    timeout-minutes: 75
    # .ci/run needs root and the packages of Debian 12. The tests mount folders and create namespaces, leave orphans to
    # be reaped, listen on ::1, and keep caches in /dev/shm and in /tmp, which should not be an overlay.
    container:
      image: python:${{ matrix.python }}-bookworm
      options: --privileged --init --sysctl net.ipv6.conf.all.disable_ipv6=0 --shm-size 4g --volume /tmp
    env:
      PYALLUXIO_PYTHON: /usr/local/bin/python3  # without it, .ci/run fetches a Python of its own
      AWS_EC2_METADATA_DISABLED: "true"
      LANG: C.UTF-8
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0  # the tests of upgrades run the commits of earlier releases
          persist-credentials: false
      - name: Let git read the clone, which belongs to the runner's user
        run: git config --system --add safe.directory '*'
      - name: Install micromamba, which fetches helm and docker-compose
        uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - run: .ci/run
