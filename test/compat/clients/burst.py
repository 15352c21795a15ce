"""Watches a prefix with Python's etcd3 and its default settings, and prints the size of each value and previous value.

usage: burst.py HOST:PORT PREFIX REVISION COUNT
"""
import sys

import etcd3

endpoint, prefix, revision, count = sys.argv[1:]
host, port = endpoint.split(':')
events, cancel = etcd3.client(host, int(port)).watch_prefix(prefix, start_revision=int(revision), prev_kv=True)
print('ready', flush=True)
for _ in range(int(count)):
    event = next(events)
    print(len(event.value), len(event.prev_value), flush=True)
cancel()
