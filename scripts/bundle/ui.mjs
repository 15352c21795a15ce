// Builds the status page (script, style and HTML, for browsers of the last three years) and the manual that it links to.
import { readFileSync, readdirSync } from 'node:fs'
import { basename, join, posix } from 'node:path'
import { build } from 'esbuild'
import Slugger from 'github-slugger'
import { Marked } from 'marked'

/** Returns the files by their path below bundle/. */
export async function statusPage(root) {
  const directory = join(root, 'src/api/ui')
  const options = {
    absWorkingDir: root,
    outdir: 'bundle/ui',
    bundle: true,
    minify: true,
    format: 'esm',
    target: ['chrome115', 'firefox115', 'safari16.4'],
    write: false,
    logLevel: 'warning',
  }
  const standIns = join(directory, 'node-stand-ins.ts')
  const [page, readable] = await Promise.all([
    build({ ...options, entryPoints: ['src/api/ui/page.ts', 'src/api/ui/page.css'], plugins: [readableApart] }),
    build({ ...options, entryPoints: ['src/api/ui/readable.ts'], inject: [standIns], plugins: [withoutNode(standIns)] }),
  ])
  const missing = /"(node:[\w/]+)"/.exec(readable.outputFiles[0].text)?.[1]
  if (missing !== undefined) throw new Error(`the status page needs ${missing}, which has no stand-in in ${standIns}`)
  const files = [...page.outputFiles, ...readable.outputFiles].map(({ path, contents }) => [`ui/${basename(path)}`, contents])
  return new Map([...files, ['ui/page.html', readFileSync(join(directory, 'page.html'))], ...manual(join(root, 'docs'))])
}

/** The page loads the decoder of Kubernetes' objects only when it meets one. */
const readableApart = {
  name: 'readable-apart',
  setup: ({ onResolve }) => onResolve({ filter: /^\.\/readable\.ts$/ }, () => ({ path: './readable.js', external: true })),
}

/** Replaces the modules of Node.js that the decoder uses. Other imports of them vanish with the unused files that have them. */
const withoutNode = (standIns) => ({
  name: 'without-node',
  setup: ({ onResolve }) =>
    onResolve({ filter: /^node:/ }, ({ path, importer }) =>
      path === 'node:buffer' || /src.kubernetes/.test(importer) ? { path: standIns } : { external: true, sideEffects: false },
    ),
})

/** Returns the name under which a page is served. Names are flat, and a README has that of its directory. */
function pageName(path) {
  if (path === 'README.md') return 'index'
  return posix.basename(path) === 'README.md' ? posix.basename(posix.dirname(path)) : posix.basename(path, '.md')
}

/** Renders all pages below `directory` as HTML, and adds their pictures. */
function manual(directory) {
  const all = readdirSync(directory, { recursive: true }).map((path) => path.replaceAll('\\', '/'))
  const paths = all.filter((path) => path.endsWith('.md'))
  // A picture is stored beside its page.
  const pictures = all
    .filter((path) => path.endsWith('.png'))
    .map((path) => [`ui/manual/${posix.basename(path)}`, readFileSync(join(directory, path))])
  const pages = paths.map((path) => [pageName(path), path])
  const rendered = pages.map(([name, path]) => {
    const other = pages.find((page) => page[0] === name && page[1] !== path)
    if (other !== undefined) throw new Error(`docs/${path} and docs/${other[1]} would both be served as ${name}`)
    const text = readFileSync(join(directory, path), 'utf8')
    const title = /^# (.*)/.exec(text)?.[1].replaceAll('`', '') ?? name
    return [`ui/manual/${name}.html`, pageOf(title, new Marked({ renderer: renderer(path, paths) }).parse(text))]
  })
  return [...rendered, ...pictures]
}

/** Renderer for the page at `path`. Headings get GitHub's anchors. A link to a file that is not served becomes text. */
function renderer(path, paths) {
  const slugger = new Slugger()
  return {
    link({ href, tokens }) {
      if (/^(#|[a-z]+:)/.test(href)) return false
      const [, file, anchor] = /^([^#]*)(.*)/.exec(href)
      const target = posix.join('docs', posix.dirname(path), file)
      const page = paths.find((one) => [target, posix.join(target, 'README.md')].includes(`docs/${one}`))
      const text = this.parser.parseInline(tokens)
      return page === undefined ? text : `<a href="${pageName(page)}${anchor}">${text}</a>`
    },
    heading({ tokens, depth, text }) {
      return `<h${depth} id="${slugger.slug(text)}">${this.parser.parseInline(tokens)}</h${depth}>\n`
    },
  }
}

const pageOf = (title, body) => `<!doctype html>
<html lang="en">
  <head>
    <meta charset="utf-8" />
    <meta name="viewport" content="width=device-width, initial-scale=1" />
    <meta name="color-scheme" content="light dark" />
    <title>${title} · quorate</title>
    <link rel="stylesheet" href="../page.css" />
  </head>
  <body>
    <main class="manual">
      <p class="note"><a href="../../ui">Status of the cluster</a> · <a href="index">Manual</a></p>
${body}
    </main>
  </body>
</html>
`
