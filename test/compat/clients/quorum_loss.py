"""Watches a key with Python's etcd3, and writes another one for each event.

usage: quorum_loss.py HOST:PORT KEY
"""
import sys

import etcd3

endpoint, key = sys.argv[1:]
host, port = endpoint.split(':')
client = etcd3.client(host, int(port))
events, _ = client.watch(key)
print('ready', flush=True)
for event in events:
    client.put('echo', event.value)
    print(event.value.decode(), flush=True)
