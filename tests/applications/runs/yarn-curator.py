"""The run of yarn.py with the elector that uses Curator's LeaderLatch."""

from yarn import main

main(uses_curator=True)
