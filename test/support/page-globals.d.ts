// Globals of a browser, for the modules of the status page that tests import. The whole of DOM's types would replace
// those of Node.js, such as `fetch`. src/api/ui/tsconfig.json checks the page against the real ones.
declare const location: { readonly href: string }

interface Navigator {
  readonly onLine: boolean
}
