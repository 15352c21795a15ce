// Packages the library: one CommonJS file, whose compiled code can be cached, and its entry points. Types for both
// kinds of modules.
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { build } from 'esbuild'
import { script } from './script.mjs'
import { TIME_BANNER, TIME_FILE, timeDefines, timeFile } from './time.mjs'

/** Returns the files, by name, and the bundled inputs. */
export async function library(root, options, outside) {
  const common = { ...options, splitting: false, format: 'cjs', sourcemap: false }
  const [code, loader] = await Promise.all([
    script(root, { ...common, define: { ...options.define, ...timeDefines }, banner: TIME_BANNER, isLate: true }, outside, 'src/index.ts', 'library'),
    build({
      ...common,
      // Old versions of Node.js have to read the file to refuse it.
      target: 'node12',
      entryPoints: [{ in: 'src/tools/launch/library.ts', out: 'index' }],
      outExtension: { '.js': '.cjs' },
    }),
  ])
  // esbuild lists the exports in this form, for Node.js to detect them.
  const names = /0 && \(module\.exports = \{([^}]*)\}\)/.exec(code.text)?.[1].replace(/\s+/g, ' ').replace(/,? $/, '')
  if (names === undefined) throw new Error('the library has no exports')
  if (code.text.includes('$later(')) throw new Error('the library must load no ES module: Jest refuses `import()`')
  return {
    files: new Map([
      ...code.files,
      [TIME_FILE, timeFile],
      ['index.cjs', `${versionCheck(root)}${ifLoadable(loader.outputFiles[0].text + LOAD, names)}${TO_TRACED}`],
      [TRACED_FILE, traced(root)],
      ['index.js', `import library from './index.cjs'\nexport const {${names} } = library\n`],
    ]),
    inputs: code.inputs,
  }
}

/**
 * Earlier major versions of Node.js would fail later, with errors that name no reason. The minor version matters only
 * when a server starts (src/base/node-version.ts).
 */
const versionCheck = (root) => {
  const { engines } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'))
  const needed = engines.node.replace('>=', '')
  return `if (parseInt(process.versions.node, 10) < ${parseInt(needed, 10)}) throw new Error('quorate needs Node.js ${needed} or newer. This is Node.js ' + process.versions.node + '. Upgrade Node.js.');\n`
}

/**
 * Guards `code` against a bundler that has put it into an ES module, where `require` throws an error that does not name
 * this package. Each export then fails with advice when it is called.
 */
const ifLoadable = (code, names) => `const canRequire = () => { try { return Boolean(require('fs')); } catch { return false; } };
if (canRequire()) {
${code}} else {
  for (const name of ${JSON.stringify(names.match(/\w+/g))}) {
    module.exports[name] = function () {
      const error = new Error(name + " needs the files of the package quorate, which seems to be bundled into this program; exclude it, as with serverExternalPackages: ['quorate'] in Next.js, or esbuild --external:quorate");
      if (/^(start|connect)/.test(name)) return Promise.reject(error);
      throw error;
    };
  }
}
`

/** Bundlers follow the `require`. When they convert this file to an ES module, `__dirname` is missing. */
const LOAD = `const plainly = () => require('./library.cjs');
module.exports = typeof __dirname === 'undefined' ? plainly() : module.exports.loadLibrary(__dirname, plainly);
`

const TRACED_FILE = 'traced.js'
/** A function that nobody calls. A tracer follows its path, and a bundler does not. */
const TO_TRACED = `function traced() { return require('path').join(__dirname, '${TRACED_FILE}'); }\n`

/**
 * Returns a module that never runs. It names the files that the library loads by computed paths, for tools that ship only
 * what they can trace, such as the standalone build of Next.js. Without the binding, a member would lose its kernel locks.
 */
const traced = (root) => {
  const { optionalDependencies } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'))
  const bindings = Object.keys(optionalDependencies).flatMap((name) => {
    const arch = name.split('-').at(-1).replace(/^arm$/, 'armhf')
    return [name, `${name}/linux_${arch}/koffi.node`, `${name}/musl_${arch}/koffi.node`]
  })
  return [
    '// Never runs. It shows tools such as @vercel/nft which files a member needs.',
    ...['./member.js', './server.cjs'].map((path) => `import '${path}'`),
    // Only the packages of one platform are installed.
    ...bindings.map((path) => `try { await import('${path}') } catch {}`),
    ...['./server.cjs.positions', './ui'].map((path) => `new URL('${path}', import.meta.url)`),
    '',
  ].join('\n')
}

/** Returns CommonJS copies of the declarations of ES modules, as a map from file name to text. */
export const commonJsTypes = (types) =>
  new Map([...types].map(([name, text]) => [name.replace(/ts$/, 'cts'), text.replaceAll(/(from '\.[^']*)\.js'/g, "$1.cjs'")]))
