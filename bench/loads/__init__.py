"""The benchmarks, by subject. The command finds every function with `@benchmark` in these modules."""
