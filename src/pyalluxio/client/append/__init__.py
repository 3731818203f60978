"""Appends: each makes a new version of its file, which shares the blocks of the old one.

appender.py   repeats an append until it has taken place exactly once
extension.py  one attempt: the next version of one given version
failures.py   whether, when and how a failed attempt is repeated
marks.py      the record by which a writer finds out whether its append has taken place
files.py      files that are open in mode `ab`
"""
