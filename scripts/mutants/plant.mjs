// Plants a mutant in this process as its file is loaded, so that no build is needed. Also the module of that hook.
import { register } from 'node:module'
import { pathToFileURL } from 'node:url'
import { mutatedText } from './sites.mjs'

/** Call it before the product is imported. Returns the mutant's switch, and whether it has run. */
export function plant(mutant) {
  const state = { isOn: true, hasRun: false }
  globalThis.isMutated = () => {
    state.hasRun = true
    return state.isOn
  }
  register(import.meta.url, { data: { url: pathToFileURL(mutant.path).href, source: mutatedText(mutant) } })
  return state
}

let planted

/** @public */
export function initialize(data) {
  planted = data
}

/** @public */
export const load = (url, context, next) =>
  url === planted.url ? { format: 'module', source: planted.source, shortCircuit: true } : next(url, context)
