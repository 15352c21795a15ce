// Prettier's Markdown printer, except that a table wider than `printWidth` is not padded to its longest cells.
// Prettier offers that form only with `proseWrap: "never"`, which would put each paragraph on one line. oxfmt,
// which formats all other files, pads every table and takes no plugin.
import * as markdown from 'prettier/plugins/markdown'

const { mdast } = markdown.printers

export const { parsers } = markdown
export const printers = {
  mdast: {
    ...mdast,
    print: (path, options, print) =>
      mdast.print(path, path.node.type === 'table' ? { ...options, proseWrap: 'never' } : options, print),
  },
}
