"""A session with Python's etcd3gw (Debian: python3-etcd3gw) on the JSON gateway. Prints what it saw as JSON.

usage: gateway_session.py PORT [CA]
"""
import json
import sys

from etcd3gw.client import Etcd3Client

port, *ca = sys.argv[1:]
client = Etcd3Client(
    host='127.0.0.1',
    port=int(port),
    protocol='https' if ca else 'http',
    ca_cert=ca[0] if ca else None,
    timeout=20,
    api_path='/v3/',
)
# An authority from the environment would win over ours.
client.session.trust_env = False
seen = {}

client.put('a', '1')
seen['get'] = client.get('a')[0].decode()
seen['none'] = client.get('none')
for i in range(20):
    client.put('list/%02d' % i, 'x' * i)
seen['list'] = [len(value) for value, _ in client.get_prefix('list/', sort_order='descend', sort_target='key')][:3]
seen['deleted'] = [client.delete_prefix('list/'), client.delete('list/00')]

seen['create'] = [client.create('new', '1'), client.create('new', '2')]
seen['replace'] = [client.replace('a', '1', '2'), client.replace('a', '1', '3')]

events, cancel = client.watch_prefix('w/')
client.put('w/1', 'one')
client.delete('w/1')
seen['events'] = [(event.get('type', 'PUT'), event['kv']['key'].decode()) for event in (next(events), next(events))]
cancel()

events, cancel = client.watch('large')
client.put('large', 'x' * 500000)
client.put('large', 'x')
seen['large'] = [len(next(events)['kv']['value']) for _ in range(2)]
cancel()

lease = client.lease(ttl=60)
client.put('leased', 'x', lease=lease)
seen['lease'] = [lease.refresh(), [key.decode() for key in lease.keys()]]
lease.revoke()
seen['leased'] = [client.get('leased'), lease.refresh()]

with client.lock('mutex', ttl=20) as lock:
    seen['lock'] = [lock.is_acquired(), client.lock('mutex', ttl=20).acquire()]
seen['unlocked'] = lock.is_acquired()
seen['members'] = [member['name'] for member in client.members()]
seen['version'] = client.status()['version'].count('.')
print(json.dumps(seen))
