# The image of masters, workers, the S3 endpoint and the command line; see docs/operate/containers.md.
#   docker build -t pyalluxio:0.7.0.dev0 .

# Debian 12 or newer, Ubuntu 24.04 or newer, or an image of your own that is made from one of them.
ARG BASE=docker.io/library/debian:bookworm-slim

FROM ${BASE} AS runtime
RUN apt-get update \
 && DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends ca-certificates python3 tini \
 && rm -rf /var/lib/apt/lists/* /var/cache/apt/*

FROM runtime AS build
RUN apt-get update \
 && DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends python3-venv \
 && python3 -m venv /opt/alluxio \
 && python3 -m venv /opt/build
# The libraries come first, so that a change of the source does not download them again.
COPY requirements/runtime.txt requirements/build.txt /source/
RUN /opt/alluxio/bin/pip install --no-cache-dir --only-binary :all: --require-hashes --no-deps -r /source/runtime.txt \
 && /opt/build/bin/pip install --no-cache-dir --only-binary :all: --require-hashes --no-deps -r /source/build.txt
COPY LICENSE NOTICE README.md pyproject.toml /source/
COPY src /source/src
RUN /opt/build/bin/pip wheel --no-cache-dir --no-deps --no-build-isolation --wheel-dir /source/dist /source \
 && /opt/alluxio/bin/pip install --no-cache-dir --no-deps --no-index /source/dist/*.whl \
 && /opt/alluxio/bin/pip uninstall -y pip setuptools

FROM runtime
COPY --from=build /opt/alluxio /opt/alluxio
# Any user id can write to these folders, and a new volume takes their mode.
RUN useradd --uid 1000 --non-unique --no-create-home --home-dir /var/lib/alluxio alluxio \
 && install -d /etc/alluxio \
 && install -d -m 1777 /var/lib/alluxio /mnt/ufs

ENV PATH=/opt/alluxio/bin:/usr/local/bin:/usr/bin:/bin
ENV ALLUXIO_HOME=/var/lib/alluxio
ENV ALLUXIO_CONF_DIR=/etc/alluxio
ENV HOME=/var/lib/alluxio
# The superuser of the cluster has this name under any user id.
ENV USER=alluxio
ENV PYALLUXIO_LOG_TO_STDOUT=1

USER 1000:1000
WORKDIR /var/lib/alluxio
VOLUME /var/lib/alluxio
EXPOSE 19200 19998 19999 20001 29999-30030 39999
HEALTHCHECK --interval=10s --timeout=8s --start-period=60s CMD ["python", "-P", "-m", "pyalluxio.processes.container_health"]
# Process 1 ignores SIGTERM until it has installed a handler, and has to reap orphans. tini does both from the start.
ENTRYPOINT ["tini", "--", "alluxio"]
CMD ["--help"]
