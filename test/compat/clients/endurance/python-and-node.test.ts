// Releases of grpcio and grpc-js keep their connection, watch and lease through the steps of scenario.ts.
import { join } from 'node:path'
import t from 'tap'
import { repositoryRoot } from '../../../support/repository.ts'
import { type Library, installed, source, testLibraries } from './scenario.ts'

const grpcio = (need: string, python = join(installed(need), 'bin/python')): Library => ({
  name: need,
  need,
  command: () => [python, source('client.py')],
  closesGracefully: false,
})

const grpcJs = (name: string, directory: string): Library => ({
  name,
  command: () => [process.execPath, join(import.meta.dirname, 'client.ts'), directory],
  closesGracefully: true,
})

await testLibraries(t, [
  grpcio("Debian's grpcio", '/usr/bin/python3'),
  { ...grpcio('grpcio 1.70'), resetsUnsentCalls: true },
  grpcio('grpcio newest'),
  ...['grpc-js 1.8', 'grpc-js 1.13'].map((need) => ({ ...grpcJs(need, installed(need)), need })),
  grpcJs('grpc-js newest', repositoryRoot),
])
