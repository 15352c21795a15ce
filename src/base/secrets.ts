// Hides the secrets in texts that others may read: the log, error texts, and pages that need no login.

export const REDACTED = '<redacted>'

/** One character of a word. An escape counts as one, so that a replacement in JSON leaves it valid. */
const CHARACTER = String.raw`(?:\\.|[^\s"\\])`
/**
 * User and password of a URL. A password may have a `/` or `@` that is not escaped, so it reaches to the last `@` before
 * the next URL. `user:password` is the placeholder in our own advice.
 */
const USER_INFO = new RegExp(
  String.raw`://(?!user:password@)[^\s"\\/:,]{0,512}(?::(?:(?!://)${CHARACTER}){0,2048}|[^\s"\\/:,@])@`,
  'g',
)
/** A password in a flag, or a credential in the query of a URL. */
const NAMED_VALUE = new RegExp(
  String.raw`(-password=|[?&][\w-]{0,32}(?:password|secret|token|sig|signature|key)=)(?:(?!&)${CHARACTER}){1,4096}`,
  'gi',
)

/** Replaces the credentials in the URLs and flags of `text`, which may be JSON. */
export const withoutSecrets = (text: string): string =>
  text.replace(USER_INFO, `://${REDACTED}@`).replace(NAMED_VALUE, `$1${REDACTED}`)

/** Names of flags whose values are secret, also misspelt or of another program. */
const SECRET_FLAG = /^-+(?![^=]*-file(?:=|$))[^=]*(?:pass|pasw|secret|-user)[^=]*/i

/** Returns a command line for display. All words up to the next flag count as one value, as from missing quotes. */
export function shownArguments(argv: readonly string[]): string[] {
  let follows: 'value' | 'more words' | undefined
  return argv.map((argument) => {
    if (follows === 'value' || (follows === 'more words' && !argument.startsWith('-'))) {
      follows = 'more words'
      return REDACTED
    }
    const flag = SECRET_FLAG.exec(argument)?.[0]
    follows = flag === undefined ? undefined : flag === argument ? 'value' : 'more words'
    if (flag === undefined) return withoutSecrets(argument)
    return flag === argument ? flag : `${flag}=${REDACTED}`
  })
}
