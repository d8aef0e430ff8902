"""Usage: writer.py DSN NAME PREPARE. Commits rows until killed, and prints the outcome of each transaction."""
import itertools
import sys
import time

import psycopg

dsn, name, prepare = sys.argv[1:]
conn = None
for n in itertools.count():
    try:
        conn = conn or psycopg.connect(dsn, prepare_threshold=0 if prepare == "true" else None)
        conn.execute("INSERT INTO orders VALUES (%s, %s)", (name, n))
        conn.commit()
        print("ok", n, flush=True)
    except psycopg.Error as error:
        print("error", repr(error), flush=True)
        if conn:
            conn.close()
        conn = None
        time.sleep(0.05)
    time.sleep(0.02)
