# A cluster for a laptop: three masters, two workers and the S3 endpoint; see docs/operate/containers.md.
#   docker compose -f deploy/compose/compose.yaml up --build --wait
name: alluxio

x-properties: &properties
  ALLUXIO_MASTER_EMBEDDED_JOURNAL_ADDRESSES: master1:19200,master2:19200,master3:19200
  ALLUXIO_MASTER_MOUNT_TABLE_ROOT_UFS: /mnt/ufs
  ALLUXIO_USER_SHORT_CIRCUIT_ENABLED: "false"
  # A container that returns with a new address leaves silent connections behind.
  ALLUXIO_USER_NETWORK_STREAMING_KEEPALIVE_TIME: 15s
  ALLUXIO_USER_NETWORK_STREAMING_KEEPALIVE_TIMEOUT: 10s

x-process: &process
  image: pyalluxio:local
  pull_policy: never
  restart: unless-stopped
  read_only: true
  tmpfs: [/tmp]
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  stop_grace_period: 30s
  environment: *properties

x-master: &master
  <<: *process
  entrypoint: [tini, --, sh, -c]
  command: ["alluxio init first-start --name compose && exec alluxio process run master"]

x-worker: &worker
  <<: *process
  command: [process, run, worker, -Dalluxio.worker.ramdisk.size=512MB]
  shm_size: 600m

services:
  master1:
    <<: *master
    build: ../..
    hostname: master1
    environment: {<<: *properties, ALLUXIO_MASTER_HOSTNAME: master1}
    ports: ["127.0.0.1:19999:19999"]
    volumes: ["master1:/var/lib/alluxio", "ufs:/mnt/ufs"]
  master2:
    <<: *master
    hostname: master2
    environment: {<<: *properties, ALLUXIO_MASTER_HOSTNAME: master2}
    ports: ["127.0.0.1:19997:19999"]
    volumes: ["master2:/var/lib/alluxio", "ufs:/mnt/ufs"]
  master3:
    <<: *master
    hostname: master3
    environment: {<<: *properties, ALLUXIO_MASTER_HOSTNAME: master3}
    ports: ["127.0.0.1:19996:19999"]
    volumes: ["master3:/var/lib/alluxio", "ufs:/mnt/ufs"]
  worker1:
    <<: *worker
    hostname: worker1
    volumes: ["worker1:/var/lib/alluxio", "ufs:/mnt/ufs"]
  worker2:
    <<: *worker
    hostname: worker2
    volumes: ["worker2:/var/lib/alluxio", "ufs:/mnt/ufs"]
  proxy:
    <<: *process
    hostname: proxy
    environment:
      <<: *properties
      # The port is published on loopback, where any web site could reach it through a browser.
      ALLUXIO_PROXY_WEB_HOST_CHECK_ENABLED: "true"
      S3_ACCESS_KEY: ${ALLUXIO_S3_ACCESS_KEY:-alluxio}
      S3_SECRET_KEY: ${ALLUXIO_S3_SECRET_KEY:-}
    entrypoint: [tini, --, sh, -ec]
    # The first start makes a secret, which stays in the volume. `docker compose exec proxy cat s3-keys` shows the key.
    command:
      - |
        (
          umask 077
          test -s s3-secret || od -An -v -N20 -tx1 /dev/urandom | tr -dc 0-9a-f > s3-secret
          printf '%s %s alluxio\n' "$$S3_ACCESS_KEY" "$${S3_SECRET_KEY:-$$(cat s3-secret)}" > s3-keys
        )
        exec alluxio process run proxy -Dalluxio.proxy.s3.keys.file="$$PWD/s3-keys" -Dalluxio.proxy.web.bind.host=0.0.0.0
    ports: ["127.0.0.1:39999:39999"]
    volumes: ["proxy:/var/lib/alluxio"]

volumes:
  master1:
  master2:
  master3:
  worker1:
  worker2:
  proxy:
  ufs:
