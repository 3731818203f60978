"""Random programs that run on three mounts, the endpoint and the Python client, and on a local folder as the reference.

programs.py  what a program is, how a seed makes one, and how a failing one shrinks
site.py      the cluster with its clients, and the table of allowed differences
turns.py     groups whose clients take turns, with or without a lock
logs.py      groups that write and rotate a log
races.py     groups whose clients all work at once
running.py   runs the groups of a program side by side
"""
