// The witness of a pair: MinIO without TLS, behind a relay that adds a round trip (go/delay). It ends with the process.
import { ObjectStorage, storageEnvironment } from '../../test/support/object-storage.ts'
import { freePort } from '../../test/support/ports.ts'
import { waitFor } from '../../test/support/wait.ts'
import { WITNESS_FLAG } from '../../test/support/witness.ts'
import { Workbench } from '../../test/support/workbench.ts'
import { buildGoProgram } from './go-program.mjs'

export class DistantWitness {
  #env
  #pairs = 0

  constructor(env) {
    this.#env = env
  }

  static async start(roundTripMs) {
    const workbench = new Workbench()
    const program = buildGoProgram(workbench, 'delay')
    const [storage, port] = [await ObjectStorage.startMinio(workbench), await freePort()]
    const relay = workbench.spawn(program, [`-rtt=${roundTripMs}ms`, `${port}:${new URL(storage.directUrl).port}`])
    await waitFor('the relay', () => relay.stdout.includes('ready'), { detail: () => relay.stderr })
    return new DistantWitness(storageEnvironment(`http://127.0.0.1:${port}`, workbench.directory()))
  }

  /** Returns the flags and the environment for a new pair. */
  nextSettings() {
    return { flags: [`${WITNESS_FLAG}-${++this.#pairs}`], env: this.#env }
  }

  async waitProtected({ servers }) {
    const isProtected = async (server) => /^quorate_witness_protected 1$/m.test(await server.metrics())
    await waitFor('protection', async () => (await Promise.all(servers.map(isProtected))).every(Boolean))
  }
}
