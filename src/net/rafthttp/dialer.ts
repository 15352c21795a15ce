// Requests to etcd members: HTTP/1.1, with TLS as the URL says.

import { type Agent, type ClientRequest, type OutgoingHttpHeaders, request as httpRequest } from 'node:http'
import { type Agent as SecureAgent, type RequestOptions, request as httpsRequest } from 'node:https'
import { isIP } from 'node:net'
import { type MemberId, hexId, memberAddress } from '../../base/index.ts'
import { type HttpResponse, plainAgent, requestMember, secureAgent } from '../http-client.ts'
import { socketLookup } from '../name-lookup.ts'
import type { PeerContext } from '../peer/context.ts'
import { PEER_LIMITS } from '../peer/limits.ts'
import { QUORATE_PEER_HEADER } from './headers.ts'
import { ETCD_LINK_LIMITS } from './limits.ts'

/** Idle timeout of our keep-alive connections; below the 5 s after which etcd would close them. */
const IDLE_MS = 4000

export class Dialer {
  readonly #context: PeerContext
  readonly #agents: { readonly plain: Agent; readonly secure: SecureAgent }

  constructor(context: PeerContext) {
    this.#context = context
    const settings = {
      keepAlive: true,
      timeout: IDLE_MS,
      // Allow a connection for each pending query, because etcd serves one lease request at a time on each.
      maxSockets: PEER_LIMITS.queries,
      maxFreeSockets: PEER_LIMITS.queries,
    }
    this.#agents = {
      plain: plainAgent(context.options.sockets, settings),
      secure: secureAgent(settings),
    }
  }

  /**
   * Returns the options for a request to a member's URL, on a keep-alive connection.
   * @throws Error when the URL or the TLS files cannot be used
   */
  optionsFor(url: string): RequestOptions {
    const { requestOptions, localAddress } = this.#context.options
    const { secure, name, socket } = memberAddress(url)
    return {
      host: name,
      ...socket,
      lookup: socketLookup(isIP(localAddress ?? '')),
      ...(localAddress !== undefined && { localAddress }),
      ...(secure && requestOptions?.()),
      agent: secure ? this.#agents.secure : this.#agents.plain,
    }
  }

  /** Sends a GET on a keep-alive connection, and reads its whole response, which must be short. */
  async get(url: string, path: string, to: MemberId, timeoutMs: number): Promise<HttpResponse> {
    const bytesMax = ETCD_LINK_LIMITS.responseBytes
    const { clock } = this.#context.options
    return requestMember(url, timeoutMs, { ...this.optionsFor(url), path, headers: this.#headers(to), bytesMax, clock })
  }

  /**
   * Begins a request that its caller streams or cancels. `isAlone` gives it a connection of its own.
   * @throws like `optionsFor`
   */
  request(url: string, path: string, method: 'GET' | 'POST', to: MemberId, isAlone: boolean): ClientRequest {
    const { secure } = memberAddress(url)
    const options = {
      ...this.optionsFor(url),
      ...(isAlone && { agent: secure ? secureAgent() : plainAgent(this.#context.options.sockets) }),
      path,
      method,
      headers: this.#headers(to),
    }
    return secure ? httpsRequest(options) : httpRequest(options)
  }

  #headers(to: MemberId): OutgoingHttpHeaders {
    const { memberId, clusterId, serverVersion, minClusterVersion, peerUrls } = this.#context.options
    return {
      'X-Server-From': hexId(memberId),
      'X-Server-Version': serverVersion,
      'X-Min-Cluster-Version': minClusterVersion,
      'X-Etcd-Cluster-ID': hexId(clusterId),
      'X-Raft-To': hexId(to),
      'X-PeerURLs': peerUrls.join(','),
      ...QUORATE_PEER_HEADER,
    }
  }

  /** Closes idle connections. */
  close(): void {
    this.#agents.plain.destroy()
    this.#agents.secure.destroy()
  }
}
