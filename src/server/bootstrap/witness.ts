// The witness at a member's start: the file of its ticket, and the record of a cluster that is forced apart.

import { errorText } from '../../base/index.ts'
import type { WitnessRecord } from '../../core/raft/index.ts'
import { type FileSystem, type WitnessStore, replaceFile, retry } from '../../env/index.ts'
import { type TicketStorage, voidRecord } from '../../member/index.ts'
import { TICKET_FILE, TICKET_TEMPORARY } from '../../storage/index.ts'
import type { ServerEnvironment } from '../environment.ts'

const VOID_MS = 10_000
const VOID_PAUSE_MS = 500

export async function openTicketFile(fs: FileSystem, snapDir: string): Promise<TicketStorage> {
  const path = `${snapDir}/${TICKET_FILE}`
  return {
    bytes: (await fs.exists(path)) ? await fs.readFile(path) : undefined,
    save: (bytes) => replaceFile(fs, path, bytes, `${snapDir}/${TICKET_TEMPORARY}`),
    erase: () => eraseTicket(fs, snapDir),
  }
}

/** Keeps a member from going on alone, until it has agreed on a record with its partner again. */
export async function eraseTicket(fs: FileSystem, snapDir: string): Promise<void> {
  const path = `${snapDir}/${TICKET_FILE}`
  if (!(await fs.exists(path))) return
  await fs.remove(path)
  await fs.syncDirectory(snapDir)
}

/**
 * Takes the witness from the former partner, before a new cluster is forced. Otherwise the partner could return and
 * claim it, and two clusters would serve.
 * @throws Error with the remedy
 */
export async function takeWitnessFromPartner(
  store: WitnessStore,
  cluster: Pick<WitnessRecord, 'clusterId' | 'owner'>,
  { clock, random, signal }: Pick<ServerEnvironment, 'clock' | 'random' | 'signal'>,
): Promise<void> {
  const late = new AbortController()
  const timer = clock.after(VOID_MS, () => late.abort(new Error('timed out')))
  // Attempts end early enough that the last one reports the store's own error, and not the timeout.
  const policy = { pauseMs: VOID_PAUSE_MS, timeoutMs: VOID_MS / 2, signal }
  try {
    await retry(clock, policy, async () => {
      if (!(await voidRecord(store, cluster, random, late.signal))) throw new Error('another member is changing it')
    })
  } catch (cause) {
    signal?.throwIfAborted()
    throw new Error(
      `cannot force a new cluster, because the witness cannot be taken from the other member: ${errorText(cause)}. ` +
        'Try again, or make sure that the other member never starts with its data, and force without --quorate-witness',
      { cause },
    )
  } finally {
    timer.cancel()
  }
}
