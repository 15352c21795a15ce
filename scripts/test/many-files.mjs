// Child process that runs test files one after the other, because starting a process takes longer than a small file's
// tests. Each file has its own tap instance, so that results stay separate. `run-files.mjs` sends the paths.
import { registerHooks } from 'node:module'
import { pathToFileURL } from 'node:url'
import processTap, { Test } from 'tap'
import '../../test/support/unit/poison.ts'

/** Time limit for a file to close its resources. */
const CLOSING_MS = 10_000

let current

/** The tap of the file that is running. */
export const currentTest = () => current

// Disable its timeout: it would end the process, though it has no tests.
processTap.setTimeout(0)
// `import t from 'tap'` gives each test file the tap of that file.
registerHooks({
  resolve: (specifier, context, nextResolve) =>
    specifier === 'tap' && context.parentURL?.endsWith('.test.ts')
      ? { url: new URL(`current-tap.mjs?${context.parentURL}`, import.meta.url).href, shortCircuit: true }
      : nextResolve(specifier, context),
})
process.on('message', async ({ path, timeoutMs }) => process.send(await runFile(path, timeoutMs)))
process.on('disconnect', () => process.exit(0))

async function runFile(path, timeoutMs) {
  const before = { env: { ...process.env }, open: process.getActiveResourcesInfo() }
  const started = performance.now()
  let output = ''
  // A failed import counts as a failed test.
  current = new Test({ name: path, timeout: timeoutMs, cb: () => import(pathToFileURL(path).href) })
  current.on('data', (chunk) => (output += chunk))
  let [when, hasThrown, end] = ['in a test', false, undefined]
  // Without a listener the process would end, and the results with it. The test that threw may never end.
  const onError = (error) => {
    output += `\nnot ok - thrown ${when}: ${error?.stack ?? error}\n`
    hasThrown = true
    end()
  }
  process.on('uncaughtException', onError)
  await new Promise((resolve) => current.runMain((end = resolve)))
  current.setTimeout(0)
  when = 'after the last test'
  // Node.js reports an unhandled rejection only at the end of a turn.
  await new Promise(setImmediate)
  const left = hasThrown ? [] : await leftOpen(before.open)
  process.off('uncaughtException', onError)
  if (left.length > 0) output += `not ok - still open after the last test: ${left.join(', ')}\n`
  process.env = before.env
  return { output, seconds: (performance.now() - started) / 1000 }
}

/** Returns the servers, timers and other resources that a file leaked. They would keep its own process alive. */
async function leftOpen(before) {
  for (const endMs = performance.now() + CLOSING_MS; ;) {
    const rest = process.getActiveResourcesInfo()
    for (const name of before) if (rest.includes(name)) rest.splice(rest.indexOf(name), 1)
    if (rest.length === 0 || performance.now() > endMs) return rest
    await new Promise((resolve) => setTimeout(resolve, 5))
  }
}
