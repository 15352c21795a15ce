"""Runs the commands of scenario.ts with grpcio. It encodes messages by hand, so it needs no release of protobuf.

usage: client.py HOST:PORT LEASE
"""
import queue
import sys

import grpc


def varint(number):
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)


def field(number, value):
    if isinstance(value, int):
        return varint(number << 3) + varint(value)
    return varint(number << 3 | 2) + varint(len(value)) + value


def read_varint(message, pos):
    number = shift = 0
    while message[pos] >= 128:
        number, shift, pos = number | (message[pos] & 127) << shift, shift + 7, pos + 1
    return number | message[pos] << shift, pos + 1


def values(message, number):
    """Yields the values of one field."""
    pos = 0
    while pos < len(message):
        tag, pos = read_varint(message, pos)
        value, pos = read_varint(message, pos)
        if tag & 7 == 2:
            value, pos = message[pos:pos + value], pos + value
        if tag >> 3 == number:
            yield value


def first(message, *numbers):
    for number in numbers:
        message = next(values(message, number))
    return message


channel = grpc.insecure_channel(sys.argv[1], [('grpc.enable_http_proxy', 0)])
put = channel.unary_unary('/etcdserverpb.KV/Put')
get = channel.unary_unary('/etcdserverpb.KV/Range')
keep_alive = channel.stream_stream('/etcdserverpb.Lease/LeaseKeepAlive')
renewal = field(1, int(sys.argv[2]))

watch_requests, renewals = queue.Queue(), queue.Queue()
watch = channel.stream_stream('/etcdserverpb.Watch/Watch')(iter(watch_requests.get, None))
lease = keep_alive(iter(renewals.get, None))
watch_requests.put(field(1, field(1, b'watched')))
next(watch)
print('ready', flush=True)

# Each started call, with the function that waits for its result.
started = []


def value_bytes(call):
    return sum(len(first(pair, 5)) for pair in values(call.result(), 2))


def outcome(call, result):
    try:
        return str(result(call))
    except (grpc.RpcError, grpc.FutureCancelledError):
        return f'!{call.code().value[0]}'


for line in sys.stdin:
    command, *args = line.split()
    if command in ('put', 'get'):
        count, timeout = int(args[0]), int(args[1]) / 1e6 or None
        key = field(1, args[2].encode())
        method, rest = (put, bytes(int(args[3]))) if command == 'put' else (get, args[3].encode())
        request = key + field(2, rest)
        started += [(method.future(request, timeout), value_bytes) for _ in range(count)]
    elif command == 'streams':
        started += [(keep_alive(iter([renewal])), lambda call: len(list(call))) for _ in range(int(args[0]))]
    elif command == 'cancel':
        started[-1][0].cancel()
    elif command == 'collect':
        print(*[outcome(*each) for each in started], flush=True)
        started = []
    elif command == 'event':
        print(first(next(watch), 11, 2, 5).decode(), flush=True)
    elif command == 'renew':
        renewals.put(renewal)
        print(first(next(lease), 3), flush=True)
    elif command == 'close':
        channel.close()
        print('closed', flush=True)
    elif command == 'leave':
        watch.cancel()
        renewals.put(None)
        print('left', flush=True)
    else:
        raise ValueError(line)
