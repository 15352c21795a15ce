// Logs in over a simulated link by the rules of `UserChannel`, which needs gRPC. A refused watch is left to `Watcher`.

import { EtcdError, type Link, type LinkOptions } from '#src/client/index.js'
import { etcdserverpb } from '#src/proto/index.js'

const REFUSED = /invalid auth token|revision of auth store is old|user name is empty/
const { AuthService, AuthenticateRequest } = etcdserverpb

export const loggedIn = (link: Link, user: { readonly name: string; readonly password: string }): Link => {
  let token: string | undefined
  let loggingIn: Promise<string> | undefined
  const logIn = async (timeoutMs = 10_000): Promise<string> => {
    const request = Object.assign(new AuthenticateRequest(), user)
    try {
      const options = { headers: {}, timeoutMs }
      return (token = (await link.unary(AuthService, AuthService.methods.authenticate, request, options)).token)
    } catch (error) {
      if (String(error).includes('authentication is not enabled')) return (token = '')
      throw error
    } finally {
      loggingIn = undefined
    }
  }
  const withToken = async (options: LinkOptions): Promise<LinkOptions> => {
    const own = token ?? (await (loggingIn ??= logIn(options.timeoutMs)))
    return own === '' ? options : { ...options, headers: { ...options.headers, token: own } }
  }
  const isRefused = (error: unknown, { headers }: LinkOptions): boolean => {
    if (!(error instanceof EtcdError && REFUSED.test(error.message))) return false
    if (token === (headers['token'] ?? '')) token = undefined
    return true
  }
  return {
    endpoint: link.endpoint,
    close: () => link.close(),
    async unary(service, method, request, options) {
      const first = await withToken(options)
      try {
        return await link.unary(service, method, request, first)
      } catch (error) {
        if (!isRefused(error, first)) throw error
        return link.unary(service, method, request, await withToken(options))
      }
    },
    async *stream(service, method, request, options, onOpen) {
      for (let attempt = 0; ; attempt++) {
        const own = await withToken(options)
        let isAnswered = false
        try {
          for await (const response of link.stream(service, method, request, own, onOpen)) {
            isAnswered = true
            yield response
          }
          return
        } catch (error) {
          if (!isRefused(error, own) || isAnswered || attempt > 0) throw error
        }
      }
    },
  }
}
