// The changes that the API server makes to current objects between reading and serving them.

import type { Mapping, DecodedValue } from './decoded-value.ts'

/**
 * CRD fields that v1beta1 keeps in `spec` if all versions share them, with the names that v1 gives them per version.
 */
const SHARED = Object.entries({
  validation: 'schema',
  subresources: 'subresources',
  additionalPrinterColumns: 'additionalPrinterColumns',
  selectableFields: 'selectableFields',
})

const mappingsOf = (tree: DecodedValue | undefined): Mapping[] =>
  (Array.isArray(tree) ? tree : [tree]).filter((item) => item instanceof Map)

export function convertToServedForm(object: Mapping): void {
  const is = (apiVersion: string, kind: string): boolean =>
    object.get('apiVersion') === apiVersion && object.get('kind') === kind
  if (is('apiextensions.k8s.io/v1beta1', 'CustomResourceDefinition')) convertDefinition(object)
  else if (is('v1', 'PersistentVolumeClaim')) {
    for (const status of mappingsOf(object.get('status'))) status.set('phase', status.get('phase') ?? 'Pending')
  } else if (is('apps/v1', 'StatefulSet')) {
    const claims = mappingsOf(object.get('spec')).flatMap((spec) => mappingsOf(spec.get('volumeClaimTemplates')))
    for (const claim of claims) claim.set('apiVersion', 'v1').set('kind', 'PersistentVolumeClaim')
  }
}

function move(from: Mapping, name: string, targets: readonly Mapping[], newName: string): void {
  const tree = from.get(name)
  if (tree === undefined || targets.length === 0) return
  from.delete(name)
  for (const target of targets) target.set(newName, tree)
}

/** A CustomResourceDefinition is stored as v1beta1, and served only as v1. */
function convertDefinition(object: Mapping): void {
  const spec = object.get('spec')
  if (!(spec instanceof Map)) return
  const versions = mappingsOf(spec.get('versions'))
  if (versions.length === 0) return
  object.set('apiVersion', 'apiextensions.k8s.io/v1')
  spec.delete('version')
  if (spec.get('preserveUnknownFields') === false) spec.delete('preserveUnknownFields')
  for (const owner of [spec, ...versions]) {
    for (const column of mappingsOf(owner.get('additionalPrinterColumns')))
      move(column, 'JSONPath', [column], 'jsonPath')
  }
  for (const [name, newName] of SHARED) move(spec, name, versions, newName)
  for (const conversion of mappingsOf(spec.get('conversion'))) {
    const webhook: Mapping = new Map()
    move(conversion, 'webhookClientConfig', [webhook], 'clientConfig')
    move(conversion, 'conversionReviewVersions', [webhook], 'conversionReviewVersions')
    if (webhook.size > 0) conversion.set('webhook', webhook)
  }
}
