# The documentation site: `make site` builds it, and `make site-serve` shows it. Every page in docs/ must be in `nav`.
# There is no site_url or repo_url: the site works at any address, and loads nothing from other hosts.
site_name: pyalluxio
site_description: A cache between jobs and slow storage
site_dir: build/site
use_directory_urls: false  # docs/operate/s3.md becomes operate/s3.html, which also opens without a server
watch: [src/pyalluxio/client, src/pyalluxio/fsspec]

strict: true
validation:
  omitted_files: warn
  absolute_links: warn
  unrecognized_links: warn
  anchors: warn

hooks:
  - tools/docs_site/repository_links.py
  - tools/docs_site/searchable_rows.py
  - tools/docs_site/github_markdown.py

theme:
  name: material
  font: false  # the theme would load its fonts from Google
  favicon: assets/icon.svg
  logo: assets/icon.svg
  features:
    - content.code.copy
    - navigation.footer
    - navigation.indexes
    - navigation.sections
    - navigation.tabs
    - search.highlight
  palette:
    - media: "(prefers-color-scheme: light)"
      scheme: default
      primary: custom
      accent: custom
      toggle: {icon: material/weather-night, name: Switch to dark mode}
    - media: "(prefers-color-scheme: dark)"
      scheme: slate
      primary: custom
      accent: custom
      toggle: {icon: material/weather-sunny, name: Switch to light mode}
extra_css: [assets/site.css]

markdown_extensions:
  - pymdownx.highlight
  - pymdownx.superfences
  - toc:
      permalink: true
      slugify: !!python/object/apply:pymdownx.slugs.slugify {kwds: {case: lower}}  # the anchors that GitHub makes

plugins:
  - search:
      separator: '[\s\-,:=/()\[\]"`._]+'  # also finds one word of a property or a metric
  - mkdocstrings:
      handlers:
        python:
          paths: [src]
          options:
            extensions: [tools/docs_site/docstrings.py]
            allow_inspection: false
            docstring_section_style: list
            filters: ["!^_"]
            members_order: alphabetical
            merge_init_into_class: true
            separate_signature: true
            line_length: 88
            show_bases: false
            show_root_full_path: false
            show_root_heading: true
            show_signature_annotations: true
            show_source: false
            signature_crossrefs: true

nav:
  - Get started:
      - Overview: index.md
      - The first five minutes: start.md
      - Concepts: concepts.md
      - Guarantees: operate/guarantees.md
      - When the cache is down: operate/outages.md
      - Performance: performance.md
      - Compared with others: compared.md
      - Changelog: repository/CHANGELOG.md
  - Use:
      - Connect your programs:
          - pandas, PyArrow, DuckDB: operate/python-data.md
          - The Python client: operate/python-client.md
          - The S3 endpoint: operate/s3.md
          - A mounted folder: operate/mounted-folder.md
          - Locks across hosts: operate/locks.md
          - Spark, Hadoop, Trino: operate/clients.md
      - Connect your storage:
          - Under storage: operate/under-storage.md
          - Metadata sync: operate/metadata-sync.md
      - Manage data:
          - Write, sync, move, delete: operate/data-sets.md
          - See and evict what is cached: operate/cached.md
          - Copy and move large folders: operate/copying.md
      - Make jobs faster:
          - Training and serving: operate/training.md
          - Warm the cache: operate/loading.md
          - Tuning: operate/tuning.md
  - Deploy:
      - Set up a cluster:
          - Sizing: operate/sizing.md
          - Share among hosts: operate/sharing.md
          - On one machine: operate/one-machine.md
          - Install on hosts: operate/install.md
          - Containers: operate/containers.md
          - Kubernetes: operate/kubernetes.md
          - Volumes for pods: operate/volumes.md
          - Configure: operate/configure.md
          - Move from Alluxio 2.9: operate/migrate.md
      - Share it between teams:
          - Security: operate/security.md
          - Secure mode on Kubernetes: operate/kubernetes-security.md
          - Users: operate/users.md
          - Who may do what: operate/access.md
          - Fair shares: operate/shares.md
  - Operate:
      - Find a problem:
          - Troubleshooting: operate/troubleshooting.md
          - Monitoring: operate/watching.md
          - Status pages: operate/pages.md
          - Logs: operate/logs.md
      - Change the cluster:
          - Start and stop all hosts: operate/hosts.md
          - Masters: operate/masters.md
          - Workers: operate/workers.md
          - Upgrade: operate/upgrade.md
          - Uninstall: operate/uninstall.md
      - Survive failures:
          - Backup and recovery: operate/recovery.md
          - Copies of files: operate/replication.md
          - Slow workers and requests: operate/stragglers.md
          - Reliability: reliability.md
  - Reference:
      - Commands: reference/commands.md
      - File system commands: reference/fs.md
      - Properties: reference/properties.md
      - Properties without effect: reference/properties-without-effect.md
      - Metrics: reference/metrics.md
      - REST: reference/rest.md
      - Remote procedure calls: reference/rpcs.md
      - Formats and feature levels: reference/formats.md
      - Rules and limits:
          - Guarantees: reference/rules/guarantees.md
          - Security: reference/rules/security.md
          - Who may do what: reference/rules/access.md
          - Users: reference/rules/users.md
          - Fair shares: reference/rules/shares.md
          - Status pages: reference/rules/pages.md
          - Start and stop all hosts: reference/rules/hosts.md
          - Install on hosts: reference/rules/install.md
          - Move from Alluxio 2.9: reference/rules/migrate.md
          - Backup and recovery: reference/rules/recovery.md
          - Copies of files: reference/rules/replication.md
          - Spark, Hadoop, Trino: reference/rules/clients.md
          - Containers: reference/rules/containers.md
          - Kubernetes: reference/rules/kubernetes.md
          - Volumes for pods: reference/rules/volumes.md
          - Secure mode on Kubernetes: reference/rules/kubernetes-security.md
          - The S3 endpoint: reference/rules/s3.md
          - Training and serving: reference/rules/training.md
          - Loads: reference/rules/loading.md
          - Copies and moves: reference/rules/copying.md
          - Python libraries: reference/rules/python-data.md
          - Under storage: reference/rules/under-storage.md
          - Metadata sync: reference/rules/metadata-sync.md
          - The Python client: reference/rules/python-client.md
          - Configure: reference/rules/configure.md
          - Logs: reference/rules/logs.md
          - Masters: reference/rules/masters.md
          - Workers: reference/rules/workers.md
          - Sizing: reference/rules/sizing.md
          - A mounted folder: reference/rules/mounted-folder.md
          - Monitoring: reference/rules/watching.md
      - Python API:
          - reference/python/index.md
          - FileSystem: reference/python/file-system.md
          - AsyncFileSystem: reference/python/async.md
          - Files and statuses: reference/python/files.md
          - Jobs, quotas and tokens: reference/python/admin.md
          - Errors: reference/python/errors.md
          - Other libraries: reference/python/fsspec.md
  - Develop:
      - Contributing: repository/CONTRIBUTING.md
      - Architecture: architecture.md
      - Testing: testing.md
      - Internals:
          - The data path: internals/data-path.md
          - The master: internals/master.md
          - The interfaces: internals/interfaces.md
          - Processes and the wire: internals/processes.md
          - The cache's policy: internals/cache-policy.md
          - The block store: internals/block-store.md
          - Fetching ahead: internals/fetching-ahead.md
          - Requests to buckets: internals/requests.md
          - Hedging: internals/hedging.md
          - Servers under load: internals/overload.md
          - Leases: internals/leases.md
          - Small changes: internals/small-changes.md
          - Lost replies and late requests: internals/lost-replies.md
          - Sessions: internals/sessions.md
          - The journal: internals/journal.md
          - Intents: internals/intents.md
          - Calls that are applied once: internals/applied-once.md
          - HTTP/2: internals/http2.md
          - The simulated cluster: internals/simulation.md
          - Runs with failing masters: internals/fault-runs.md
          - Benchmarks: internals/benchmarks.md
