// Sets up authentication from the flags: the kind of tokens and the hashing of passwords.

import type { ServerEnvironment } from '../environment.ts'
import {
  type Bcrypt,
  BcryptHasher,
  SimpleTokens,
  type AuthTokenProvider,
  noTokens,
  openJwtTokens,
} from '../../core/auth/index.ts'
import type { ServerConfig } from '../config/index.ts'
import type { LoginParts } from '../../member/index.ts'
import type { WaitingCallMemory } from '../../env/index.ts'
import { cpuLimit } from '../../host/index.ts'
import { hashNow } from '../bootstrap/hash-now.ts'
import { waitingRoomFor } from '../client-room.ts'
import { HashThreads } from './hash-threads.ts'

type LoginConfig = Pick<ServerConfig, 'authToken' | 'flags' | 'bcryptCost' | 'tls'>
type LoginEnvironment = Pick<
  ServerEnvironment,
  'bcrypt' | 'clock' | 'random' | 'logger' | 'fs' | 'machine' | 'memory' | 'metrics'
>

/**
 * Creates the token keeper, which the caller must close, and the hasher. `authRevision` is not called before a login.
 * @throws Error with etcd's message when the tokens cannot be set up
 */
export async function openLogin(
  config: LoginConfig,
  env: LoginEnvironment,
  authRevision: () => number,
): Promise<LoginParts> {
  const waitingMemory = waitingRoomFor(env, 'logins')
  return {
    tokens: await openTokens(config, env, authRevision, waitingMemory),
    hasher: new BcryptHasher(config.bcryptCost, env.bcrypt ?? (() => loadBcrypt(env)), waitingMemory),
    hashNow: (password) => hashNow(password, config.bcryptCost),
    certificatesNameUsers: config.tls.client.clientCertAuth,
  }
}

async function loadBcrypt({ clock, logger, machine, memory }: LoginEnvironment): Promise<Bcrypt> {
  const processors = Math.min(machine.processors.usable, Math.ceil(cpuLimit()))
  const spareBytes = (): number => memory.spareBytes
  const threads = new HashThreads(await import('@node-rs/bcrypt'), { processors, clock, logger, spareBytes })
  memory.meterSpare(() => threads.heldBytes)
  return threads
}

async function openTokens(
  { authToken, flags }: LoginConfig,
  { clock, random, logger, fs }: LoginEnvironment,
  authRevision: () => number,
  waitingMemory: WaitingCallMemory,
): Promise<AuthTokenProvider> {
  switch (authToken.kind) {
    case 'none':
      return noTokens
    case 'simple':
      logger.warn('simple token is not cryptographically signed')
      return new SimpleTokens({ clock, random, ttlSeconds: flags['auth-token-ttl'], authRevision, waitingMemory })
    case 'jwt':
      return openJwtTokens(authToken, { clock, logger, readFile: (path) => fs.readOperatorFile(path) })
  }
}
