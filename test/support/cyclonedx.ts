// Validates an SBOM against the official schema of CycloneDX 1.6.
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { Ajv } from 'ajv'
import { repositoryRoot } from './repository.ts'

/** The package is installed only for these files. */
const SCHEMAS = join(repositoryRoot, 'node_modules/@cyclonedx/cyclonedx-library/res/schema')
const schema = (name: string): object =>
  JSON.parse(readFileSync(join(SCHEMAS, `${name}.SNAPSHOT.schema.json`), 'utf8')) as object

const ajv = new Ajv({ strict: false, validateFormats: false })
for (const name of ['spdx', 'jsf-0.82']) {
  ajv.addSchema(schema(name), `http://cyclonedx.org/schema/${name}.SNAPSHOT.schema.json`)
}
const isCycloneDx = ajv.compile(schema('bom-1.6'))

export const cycloneDxErrors = (sbom: unknown): readonly object[] =>
  isCycloneDx(sbom) ? [] : (isCycloneDx.errors ?? [{}])
