// Handles ports that the configuration left to the system.

import { type ServerConfig, parseListenUrl } from './config/index.js'
import type { ServicePort } from '../net/index.js'

/** Replaces port 0 in the advertised URLs by the bound ports, in the order of the listen URLs. */
export function withBoundPorts(config: ServerConfig, { listeners }: ServicePort): ServerConfig {
  const bound = listeners.filter(({ spec: { address } }) => address.kind === 'tcp' && address.port === 0)
  const ports = bound.map(({ port }) => port)
  const advertiseClientUrls = config.advertiseClientUrls.map((url) => {
    const port = url.text.endsWith(':0') ? ports.shift() : undefined
    const known = port === undefined ? undefined : parseListenUrl(url.text.replace(/:0$/, `:${port}`))
    return known?.ok === true ? known.value : url
  })
  return { ...config, advertiseClientUrls }
}
