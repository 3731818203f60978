"""The benchmarks behind the manual's figures: `python -m bench`. docs/internals/benchmarks.md explains the design."""
