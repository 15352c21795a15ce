// Puts the client's own login, `UserChannel`, on a simulated link in place of gRPC.

import {
  EtcdError,
  type GrpcChannel,
  type Link,
  type LinkOptions,
  UserChannel,
  asCallFailure,
  etcdErrorFromCode,
  createCallFailure,
  statusOf,
} from '#src/client/index.ts'

type Channel = Pick<GrpcChannel, 'unary' | 'open'>

const asGrpc = (error: unknown): never => {
  throw error instanceof EtcdError ? createCallFailure(statusOf(error).code, error.message) : error
}

const asClient = (error: unknown): never => {
  const failure = asCallFailure(error)
  throw failure === undefined ? error : etcdErrorFromCode(failure.code, failure.details)
}

async function* failingBy<T>(convert: (error: unknown) => never, all: AsyncIterable<T>): AsyncGenerator<T, void, void> {
  try {
    yield* all
  } catch (error) {
    convert(error)
  }
}

const withToken = (call: Parameters<Channel['unary']>[3], token = ''): LinkOptions => ({
  ...call,
  headers: { ...call.headers, ...(token !== '' && { token }) },
})

type Parts = ConstructorParameters<typeof UserChannel>

export const loggedIn = (link: Link, user: Parts[1], clock: Parts[2]): Link => {
  const channel: Channel = {
    unary: (name, method, request, call, token) =>
      link.unary({ name }, method, request, withToken(call, token)).catch(asGrpc),
    open: (name, method, request, call, token, onOpen) => ({
      responses: failingBy(asGrpc, link.stream({ name }, method, request, withToken(call, token), onOpen)),
      // Leaving the loop has canceled the call.
      close: () => undefined,
    }),
  }
  const calls = new UserChannel(channel, user, clock)
  return {
    endpoint: link.endpoint,
    close: () => link.close(),
    unary: ({ name }, ...call) => calls.unary(name, ...call).catch(asClient),
    stream: ({ name }, ...call) => failingBy(asClient, calls.stream(name, ...call)),
  }
}
