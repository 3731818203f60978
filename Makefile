# Shortcuts for people who work on the code; the README's commands need no make.
.PHONY: check lint lock test full e2e sim sim-mutants soak soak-failover soak-catch-up soak-backup bench dist release docs site site-serve wire

# The environment that bin/test makes, unless another Python is named: make check PYTHON=/path/to/python
PYTHON ?= .venv/bin/python

lint: ## format, lint, types, layers: what CI runs beside the tests
	$(PYTHON) -m ruff format --check .
	$(PYTHON) -m ruff check .
	$(PYTHON) -m mypy
	$(PYTHON) -c "from importlinter.cli import lint_imports_command as main; main()"

check: lint ## the same, and the fast tests
	$(PYTHON) -m pytest tests --ignore=tests/e2e -q

test: ## the README's command
	bin/test

full: ## every test at its largest size, in parts; PARTS="mount s3" runs some, RESUME=1 those that have not passed
	PYALLUXIO_FULL=1 .ci/run $(if $(RESUME),--resume) $(PARTS)

e2e: ## real processes on loopback; against official programs when Java is there
	bin/test tests/e2e

sim: ## the core under scripted and random faults; whole masters under a seeded network and disk (SEED=n, SEEDS=n)
	bin/test tests/raft tests/property tests/sim

sim-mutants: ## every bug that is put in must be found by the simulator
	ALL_MUTANTS=1 bin/test --timeout 0 tests/sim/test_mutants.py tests/sim/cluster/test_mutants.py

soak: ## the simulator for long: SEEDS fresh runs of whole masters and of the core, and every bug; then the other three
	SEEDS=$${SEEDS:-5000} bin/test --timeout 0 tests/sim/test_simulation.py tests/raft/test_random.py
	ALL_MUTANTS=1 bin/test --timeout 0 tests/sim/test_mutants.py tests/sim/cluster/test_mutants.py
	$(MAKE) soak-failover soak-catch-up soak-backup

soak-failover: ## real masters killed, stopped, paused under clients for about 20 minutes (needs Java and an idle machine)
	PYALLUXIO_LEADER_KILLS=100 PYALLUXIO_LEADER_STOPS=20 PYALLUXIO_LEADER_ELECTIONS=20 \
	PYALLUXIO_LEADER_PAUSES=10 PYALLUXIO_LEADER_PAUSE_S=30 PYALLUXIO_COLD_STARTS=6 \
	PYALLUXIO_IDLE=1 CI=1 bin/test --timeout 0 -rP tests/e2e/quorum/test_failover.py tests/e2e/quorum/test_cold_start.py \
	tests/e2e/quorum/test_empty_disks.py

soak-catch-up: ## masters that missed 200,000 changes, or lost their disk, catch up under a writing client (6 minutes)
	PYALLUXIO_ENTRIES_AWAY=200000 bin/test --timeout 0 -rP tests/e2e/quorum/test_catch_up.py -k "goes_on_behind or emptied"

soak-backup: ## 10,000 files of all kinds from an official master to ours and back, by backups (needs Java)
	PYALLUXIO_BACKUP_FILES=10000 CI=1 bin/test --timeout 0 tests/e2e/official/test_backup.py

bench: ## the manual's tables, but for two runs of hours; peers that are not installed are left out (docs/internals/benchmarks.md)
	sh tests/peer/fetch.sh .peer/jars
	$(PYTHON) -m bench all --charts docs/pictures

dist: ## dist/pyalluxio-VERSION-linux-ARCH.tar.gz, which runs on hosts without a network
	tools/make-archive.sh

release: ## dist/release: both distributions, the archive, the chart and the site; runs the main job from the wheels
	bin/test --version
	$(PYTHON) tools/make_release.py

docs: ## remake docs/reference and the dashboard from the code
	$(PYTHON) tools/generate_reference.py
	$(PYTHON) tools/generate_fs_reference.py
	$(PYTHON) tools/generate_command_reference.py
	$(PYTHON) tools/generate_metric_reference.py
	$(PYTHON) tools/generate_dashboard.py
	$(PYTHON) tools/generate_rpc_reference.py
	$(PYTHON) tools/generate_rest_reference.py

site: ## the documentation site, in build/site; a broken link or anchor, or a page that is not in mkdocs.yml, fails it
	NO_MKDOCS_2_WARNING=1 $(PYTHON) -m mkdocs build

site-serve: ## the same at http://127.0.0.1:8000, with search, rebuilt at every change
	NO_MKDOCS_2_WARNING=1 $(PYTHON) -m mkdocs serve --no-strict

wire: ## remake src/pyalluxio/wire/gen from the .proto files
	$(PYTHON) tools/generate_wire.py

lock: ## remake requirements/ after a change of pyproject.toml; UPGRADE=all or UPGRADE="grpcio lmdb" takes newer versions
	$(PYTHON) tools/lock.py $(UPGRADE)
