"""ClickHouse's engine (chdb) as a process: replica.py FOLDER CONFIGURATION

It runs the statement in each line of its input, and answers with a line: "> " and the rows as JSON, or "> failed" and the error.
"""

import json
import signal
import sys

import chdb

folder, configuration = sys.argv[1:]
connection = chdb.connect(f"{folder}?config-file={configuration}")
signal.signal(signal.SIGTERM, lambda *_: sys.exit())

try:
    for statement in sys.stdin:
        try:
            rows = str(connection.query(statement, "JSONCompactEachRow")).splitlines()
            print(">", json.dumps([json.loads(row) for row in rows if row]), flush=True)
        except RuntimeError as error:
            print("> failed", " ".join(str(error).split()), flush=True)
finally:
    connection.close()
