// Finds the end of a JSON value byte by byte, wherever the chunks are cut. Errors have the texts of Go's encoding/json,
// which reads the bodies in etcd's gateway.

import { quotedCharacter } from '../../base/index.ts'
import { JsonRefused } from './types.ts'

const State = {
  value: 0,
  /** After `[`. */
  firstItem: 1,
  /** After `{`. */
  firstName: 2,
  /** After a comma in an object. */
  name: 3,
  /** After a value or a name. */
  end: 4,
  string: 5,
  escape: 6,
  hex: 7,
  /** Within `true`, `false` or `null`. */
  word: 8,
  minus: 9,
  zero: 10,
  digits: 11,
  point: 12,
  fraction: 13,
  exponentStart: 14,
  exponentSign: 15,
  exponent: 16,
} as const
type State = (typeof State)[keyof typeof State]

const Inside = { name: 0, field: 1, list: 2 } as const
type Inside = (typeof Inside)[keyof typeof Inside]

const IN_EXPONENT = 'in exponent of numeric literal'

export class JsonScanner {
  readonly #depthMax: number
  #state: State = State.value
  readonly #stack: Inside[] = []
  /** The expected word: `true`, `false` or `null`. */
  #word = ''
  /** Number of characters read so far of `#word`, or of the hex digits in a `\u` escape. */
  #seen = 0

  constructor(depthMax: number) {
    this.#depthMax = depthMax
  }

  /** True within a top-level number that could end here. Only such a value is completed by the end of the input. */
  get isNumber(): boolean {
    const isWhole =
      this.#state === State.zero ||
      this.#state === State.digits ||
      this.#state === State.fraction ||
      this.#state === State.exponent
    return isWhole && this.#stack.length === 0
  }

  /**
   * Continues with `bytes[pos, end)`. Returns the end of the value and is then ready for the next one; -1 when it is
   * incomplete.
   * @throws JsonRefused
   */
  scan(bytes: Uint8Array, pos: number, end: number): number {
    while (pos < end) {
      if (this.#state === State.string) {
        while (pos < end && isPlain(bytes[pos]!)) pos++
        if (pos === end) return -1
      }
      // The byte after a number is not part of it.
      const isTaken = this.#step(String.fromCharCode(bytes[pos]!))
      if (isTaken) pos++
      if (this.#state === State.end && this.#stack.length === 0) {
        this.reset()
        return pos
      }
    }
    return -1
  }

  reset(): void {
    this.#state = State.value
    this.#stack.length = 0
  }

  /** Returns false when the character was not consumed. */
  #step(char: string): boolean {
    switch (this.#state) {
      case State.string:
        if (char === '"') this.#state = State.end
        else if (char === '\\') this.#state = State.escape
        else throw refused(char, 'in string literal')
        return true
      case State.escape:
        if (!'bfnrt\\/"u'.includes(char)) throw refused(char, 'in string escape code')
        this.#state = char === 'u' ? State.hex : State.string
        this.#seen = 0
        return true
      case State.hex:
        if (!/[0-9a-fA-F]/.test(char)) throw refused(char, 'in \\u hexadecimal character escape')
        if (++this.#seen === 4) this.#state = State.string
        return true
      case State.word: {
        const expected = this.#word[this.#seen]!
        if (char !== expected) throw refused(char, `in literal ${this.#word} (expecting '${expected}')`)
        if (++this.#seen === this.#word.length) this.#state = State.end
        return true
      }
      case State.value:
      case State.firstItem:
      case State.firstName:
      case State.name:
      case State.end:
        if (!isBlank(char)) this.#structure(char)
        return true
      default:
        return this.#number(char)
    }
  }

  #structure(char: string): void {
    switch (this.#state) {
      case State.end:
        return this.#behindValue(char)
      case State.firstName:
        if (char === '}') return this.#close()
        return this.#beginName(char)
      case State.name:
        return this.#beginName(char)
      case State.firstItem:
        if (char === ']') return this.#close()
        return this.#beginValue(char)
      default:
        return this.#beginValue(char)
    }
  }

  #beginName(char: string): void {
    if (char !== '"') throw refused(char, 'looking for beginning of object key string')
    this.#state = State.string
  }

  #beginValue(char: string): void {
    if (char === '{') this.#open(char, Inside.name, State.firstName)
    else if (char === '[') this.#open(char, Inside.list, State.firstItem)
    else if (char === '"') this.#state = State.string
    else if (char === '-') this.#state = State.minus
    else if (char === '0') this.#state = State.zero
    else if (isDigit(char)) this.#state = State.digits
    else {
      this.#word = char === 't' ? 'true' : char === 'f' ? 'false' : char === 'n' ? 'null' : ''
      if (this.#word === '') throw refused(char, 'looking for beginning of value')
      this.#state = State.word
      this.#seen = 1
    }
  }

  #open(char: string, inside: Inside, state: State): void {
    if (this.#stack.length === this.#depthMax) throw refused(char, 'exceeded max depth')
    this.#stack.push(inside)
    this.#state = state
  }

  #close(): void {
    this.#stack.pop()
    this.#state = State.end
  }

  #behindValue(char: string): void {
    const last = this.#stack.length - 1
    switch (this.#stack[last]) {
      case Inside.name:
        if (char !== ':') throw refused(char, 'after object key')
        this.#stack[last] = Inside.field
        this.#state = State.value
        return
      case Inside.field:
        if (char === '}') return this.#close()
        if (char !== ',') throw refused(char, 'after object key:value pair')
        this.#stack[last] = Inside.name
        this.#state = State.name
        return
      default:
        if (char === ']') return this.#close()
        if (char !== ',') throw refused(char, 'after array element')
        this.#state = State.value
    }
  }

  #number(char: string): boolean {
    const next = nextInNumber(this.#state, char)
    this.#state = next
    return next !== State.end
  }
}

/** Returns `end` when the number ended before `char`. */
function nextInNumber(state: State, char: string): State {
  const isExponent = char === 'e' || char === 'E'
  switch (state) {
    case State.minus:
      if (!isDigit(char)) throw refused(char, 'in numeric literal')
      return char === '0' ? State.zero : State.digits
    case State.digits:
    case State.zero:
      if (state === State.digits && isDigit(char)) return state
      if (char === '.') return State.point
      return isExponent ? State.exponentStart : State.end
    case State.point:
      if (!isDigit(char)) throw refused(char, 'after decimal point in numeric literal')
      return State.fraction
    case State.fraction:
      if (isDigit(char)) return state
      return isExponent ? State.exponentStart : State.end
    case State.exponentStart:
      if (char === '+' || char === '-') return State.exponentSign
      if (!isDigit(char)) throw refused(char, IN_EXPONENT)
      return State.exponent
    case State.exponentSign:
      if (!isDigit(char)) throw refused(char, IN_EXPONENT)
      return State.exponent
    default:
      return isDigit(char) ? state : State.end
  }
}

const isPlain = (byte: number): boolean => byte >= 0x20 && byte !== 0x22 && byte !== 0x5c
const isBlank = (char: string): boolean => char === ' ' || char === '\t' || char === '\r' || char === '\n'
const isDigit = (char: string): boolean => char >= '0' && char <= '9'

/** Builds Go's "invalid character" error. As in Go, `char` is one byte, not a whole UTF-8 character. */
function refused(char: string, context: string): JsonRefused {
  const shown = char === "'" ? "\\'" : char === '"' ? '"' : quotedCharacter(char)
  return new JsonRefused(`invalid character '${shown}' ${context}`)
}
