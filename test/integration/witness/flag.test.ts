// `--quorate-witness` in the program and in the library, with a bucket that is down.

import { join } from 'node:path'
import t from 'tap'
import { storageEnvironment } from '../../support/object-storage.ts'
import { freePort } from '../../support/ports.ts'
import { repositoryRoot } from '../../support/repository.ts'
import { Workbench } from '../../support/workbench.ts'

const WITNESS = 's3://bucket/prefix'

const workbench = new Workbench(t)
const env = storageEnvironment(`http://127.0.0.1:${await freePort()}`, workbench.directory())

t.test('a server starts and stops although the bucket is down', async (t) => {
  const server = await workbench.start('quorate', { flags: [`--quorate-witness=${WITNESS}`], env })
  t.equal((await server.terminate()).signal, 'SIGTERM')
})

t.test('the library loads the S3 client only with the option, and lets the process end', async (t) => {
  const program = `
    const { startEtcd } = require(${JSON.stringify(join(repositoryRoot, 'bundle/index.cjs'))})
    const isLoaded = async (options) => {
      await (await startEtcd(options)).close()
      return Object.keys(require.cache).some((path) => path.endsWith('witness.cjs'))
    }
    const dataDir = ${JSON.stringify(join(workbench.directory(), 'data'))}
    isLoaded({}).then(async (without) => console.log(without, await isLoaded({ dataDir, quorateWitness: '${WITNESS}' })))`
  const child = workbench.spawn(process.execPath, ['-e', program], { env })
  await child.exited
  t.equal(child.stdout + child.stderr, 'false true\n')
})
