"""The parts of `tests/e2e/soak`.

`team` sets up the hosts. `jobs` decide what their users do and check the answers; the steps run on the hosts, in
`programs`. `faults` breaks things, and `errors` says what may fail meanwhile. `rest` and `resources` judge the end.
"""
