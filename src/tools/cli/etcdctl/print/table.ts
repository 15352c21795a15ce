// `-w table`. The simple format prints the same rows.

import { hexId, humanBytes } from '../../../../base/index.ts'
import { tableText } from '../../common/format.ts'
import type { Printer, PrintableResults } from './result.ts'

/** The cell of each column, by its title. */
type Columns<Item> = Readonly<Record<string, (item: Item) => string | number | boolean>>

const MEMBERS: Columns<PrintableResults['members']['response']['members'][number]> = {
  ID: ({ id }) => hexId(id),
  STATUS: ({ name }) => (name === '' ? 'unstarted' : 'started'),
  NAME: ({ name }) => name,
  'PEER ADDRS': ({ peerUrls }) => peerUrls.join(','),
  'CLIENT ADDRS': ({ clientUrls }) => clientUrls.join(','),
  'IS LEARNER': ({ isLearner }) => isLearner,
}

const HEALTH: Columns<PrintableResults['health'][number]> = {
  ENDPOINT: ({ endpoint }) => endpoint,
  HEALTH: ({ error }) => error === '',
  TOOK: ({ took }) => took,
  ERROR: ({ error }) => error,
}

const STATUS: Columns<PrintableResults['status'][number]> = {
  ENDPOINT: ({ endpoint }) => endpoint,
  ID: ({ response }) => hexId(response.header?.memberId ?? 0n),
  VERSION: ({ response }) => response.version,
  'STORAGE VERSION': ({ response }) => response.storageVersion,
  'DB SIZE': ({ response }) => humanBytes(response.dbSize),
  'IN USE': ({ response }) => humanBytes(response.dbSizeInUse),
  'PERCENTAGE NOT IN USE': ({ response: { dbSize, dbSizeInUse } }) =>
    `${dbSize === 0 ? 0 : 100 - Math.floor((dbSizeInUse * 100) / dbSize)}%`,
  QUOTA: ({ response }) => humanBytes(response.dbSizeQuota),
  'IS LEADER': ({ response }) => response.leader === response.header?.memberId,
  'IS LEARNER': ({ response }) => response.isLearner,
  'RAFT TERM': ({ response }) => response.raftTerm,
  'RAFT INDEX': ({ response }) => response.raftIndex,
  'RAFT APPLIED INDEX': ({ response }) => response.raftAppliedIndex,
  ERRORS: ({ response }) => response.errors.join(', '),
  'DOWNGRADE TARGET VERSION': ({ response }) => response.downgradeInfo?.targetVersion ?? '',
  'DOWNGRADE ENABLED': ({ response }) => response.downgradeInfo?.enabled ?? false,
}

const HASHES: Columns<PrintableResults['hashes'][number]> = {
  ENDPOINT: ({ endpoint }) => endpoint,
  HASH: ({ response }) => response.hash,
  'HASH REVISION': ({ response }) => response.hashRevision,
}

/** Returns a printer for the results that have rows. */
export function rowPrinter(layOut: (titles: string[], rows: string[][]) => Uint8Array | string[]): Printer {
  const print = <Item>(columns: Columns<Item>, items: readonly Item[]) =>
    layOut(
      Object.keys(columns),
      items.map((item) => Object.values(columns).map((cell) => String(cell(item)))),
    )
  return {
    members: ({ response }) => print(MEMBERS, response.members),
    health: (items) => print(HEALTH, items),
    status: (items) => print(STATUS, items),
    hashes: (items) => print(HASHES, items),
  }
}

export const table = rowPrinter((titles, rows) =>
  Buffer.from(
    tableText(
      titles,
      rows.map((row) => row.map((cell) => cell.trim())),
    ),
  ),
)
