// The status page: its script in one file, its style and its HTML, for browsers of the last three years; and the manual that it links to.
import { readFileSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import { build } from 'esbuild'
import { Marked } from 'marked'

/** By name below the directory of the bundle. */
export async function statusPage(root) {
  const directory = join(root, 'src/api/ui')
  const { outputFiles } = await build({
    absWorkingDir: root,
    entryPoints: ['src/api/ui/page.ts', 'src/api/ui/page.css'],
    outdir: 'bundle/ui',
    bundle: true,
    minify: true,
    format: 'esm',
    target: ['chrome115', 'firefox115', 'safari16.4'],
    write: false,
    logLevel: 'warning',
  })
  const files = outputFiles.map(({ path, contents }) => [path.endsWith('.css') ? 'ui/page.css' : 'ui/page.js', contents])
  return new Map([...files, ['ui/page.html', readFileSync(join(directory, 'page.html'))], ...manual(join(root, 'docs'))])
}

/** The pages of `directory` as HTML. Their names in the text become links, and headings can be linked to as on other sites. */
function manual(directory) {
  const names = readdirSync(directory).flatMap((name) => (name.endsWith('.md') ? [name.slice(0, -'.md'.length)] : []))
  const renderer = {
    codespan({ text }) {
      const [, name] = /^docs\/([\w-]+)\.md$/.exec(text) ?? []
      return names.includes(name) ? `<a href="${name}">${name}</a>` : false
    },
    heading({ tokens, depth, text }) {
      const id = text.toLowerCase().replace(/[^\w\s-]/g, '').replace(/\s/g, '-')
      return `<h${depth} id="${id}">${this.parser.parseInline(tokens)}</h${depth}>\n`
    },
  }
  const marked = new Marked({ renderer })
  return names.map((name) => {
    const text = readFileSync(join(directory, `${name}.md`), 'utf8')
    const title = /^# (.*)/.exec(text)?.[1] ?? name
    return [`ui/manual/${name}.html`, pageOf(title, marked.parse(text))]
  })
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
      <p class="note"><a href="../../ui">Status of the cluster</a></p>
${body}
    </main>
  </body>
</html>
`
