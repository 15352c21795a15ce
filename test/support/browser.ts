// A page in headless Chromium, controlled over its DevTools protocol through two pipes: no port, no package.
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Readable, Writable } from 'node:stream'
import { findTool, missing } from './repository.js'
import { waitFor } from './wait.js'

const PROGRAM = findTool('chromium')
export const missingBrowser = missing('chromium')

const FLAGS = [
  ...['--headless', '--disable-gpu', '--disable-quic', '--no-first-run', '--disable-background-networking'],
  ...['--disable-component-update', '--disable-sync', '--remote-debugging-pipe'],
  ...(process.getuid?.() === 0 ? ['--no-sandbox'] : []),
]

type Fields = Readonly<Record<string, unknown>>
interface Message {
  readonly id?: number
  readonly method?: string
  readonly params?: Fields
  readonly result?: Fields
  readonly error?: { readonly message: string }
}
interface Waiter {
  readonly resolve: (result: Fields) => void
  readonly reject: (error: Error) => void
}

export interface Screen {
  readonly width: number
  readonly height: number
  readonly scheme?: 'light' | 'dark'
}

export class Browser {
  readonly #directory = mkdtempSync(join(tmpdir(), 'quorate-browser-'))
  readonly #process: ChildProcess
  readonly #waiters = new Map<number, Waiter>()
  /** Errors and policy violations in the page's console. */
  readonly complaints: string[] = []
  #session = ''
  #partial = ''
  #lastId = 0

  private constructor() {
    const args = [...FLAGS, `--user-data-dir=${this.#directory}`, 'about:blank']
    this.#process = spawn(PROGRAM ?? '', args, { stdio: ['ignore', 'ignore', 'ignore', 'pipe', 'pipe'] })
    const answers = this.#process.stdio[4] as Readable
    answers.setEncoding('utf8').on('data', (text: string) => this.#read(text))
    this.#process.once('exit', () => this.#fail(new Error('the browser has ended')))
  }

  static async start(): Promise<Browser> {
    const browser = new Browser()
    const { targetId } = await browser.#send('Target.createTarget', { url: 'about:blank' })
    const { sessionId } = await browser.#send('Target.attachToTarget', { targetId, flatten: true })
    browser.#session = String(sessionId)
    for (const domain of ['Page', 'Runtime', 'Log']) await browser.#send(`${domain}.enable`)
    return browser
  }

  /** Accepts the certificates of tests, which no known CA has signed. */
  async acceptAnyCertificate(): Promise<void> {
    await this.#send('Security.setIgnoreCertificateErrors', { ignore: true })
  }

  /** Runs a script in each page that is opened from now on. */
  async beforeScripts(source: string): Promise<void> {
    await this.#send('Page.addScriptToEvaluateOnNewDocument', { source })
  }

  async open(url: string): Promise<void> {
    await this.#send('Page.navigate', { url })
  }

  /** Resolves when the old page is gone. */
  async reload(): Promise<void> {
    await this.read('window.isOld = true')
    await this.#send('Page.reload')
    await waitFor('the new page', async () => (await this.read('window.isOld').catch(() => true)) !== true)
  }

  async show({ width, height, scheme = 'light' }: Screen): Promise<void> {
    const mobile = width < 600
    await this.#send('Emulation.setDeviceMetricsOverride', { width, height, deviceScaleFactor: 1, mobile })
    await this.#send('Emulation.setEmulatedMedia', { features: [{ name: 'prefers-color-scheme', value: scheme }] })
  }

  /** Evaluates an expression in the page; promises are awaited. */
  async read(expression: string): Promise<unknown> {
    const options = { expression, returnByValue: true, awaitPromise: true }
    const { result, exceptionDetails } = await this.#send('Runtime.evaluate', options)
    if (exceptionDetails !== undefined) throw new Error(`${expression}: ${JSON.stringify(exceptionDetails)}`)
    return (result as { readonly value?: unknown }).value
  }

  /** Returns all visible text of the page. */
  async text(): Promise<string> {
    return String(await this.read('document.body?.innerText ?? ""'))
  }

  async waitForText(pattern: RegExp): Promise<string> {
    let text = ''
    const found = async (): Promise<boolean> => pattern.test((text = await this.text()))
    await waitFor(String(pattern), found, { intervalMs: 50, detail: () => `\n${text}` })
    return text
  }

  /** Returns a screenshot of the whole page as PNG. */
  async picture(): Promise<Buffer> {
    const { data } = await this.#send('Page.captureScreenshot', { captureBeyondViewport: true })
    return Buffer.from(String(data), 'base64')
  }

  /** Types text on the keyboard. */
  async type(text: string): Promise<void> {
    await this.#send('Input.insertText', { text })
  }

  async press(key: 'Tab' | 'Enter'): Promise<void> {
    const code = { key, code: key, windowsVirtualKeyCode: key === 'Tab' ? 9 : 13 }
    await this.#send('Input.dispatchKeyEvent', { type: 'keyDown', ...code, ...(key === 'Enter' && { text: '\r' }) })
    await this.#send('Input.dispatchKeyEvent', { type: 'keyUp', ...code })
  }

  async close(): Promise<void> {
    if (this.#process.exitCode === null && this.#process.signalCode === null) {
      const exited = once(this.#process, 'exit')
      await this.#send('Browser.close').catch(() => this.#process.kill('SIGKILL'))
      await exited
    }
    rmSync(this.#directory, { recursive: true, force: true, maxRetries: 5 })
  }

  #send(method: string, params: Fields = {}): Promise<Fields> {
    const id = ++this.#lastId
    const isOfPage = this.#session !== '' && !method.startsWith('Browser.')
    const session = isOfPage ? { sessionId: this.#session } : {}
    const requests = this.#process.stdio[3] as Writable
    requests.write(`${JSON.stringify({ id, method, params, ...session })}\0`)
    return new Promise((resolve, reject) => this.#waiters.set(id, { resolve, reject }))
  }

  #read(text: string): void {
    const messages = (this.#partial + text).split('\0')
    this.#partial = messages.pop() ?? ''
    for (const message of messages) this.#take(JSON.parse(message) as Message)
  }

  #take({ id = 0, method, params, result, error }: Message): void {
    const waiter = this.#waiters.get(id)
    this.#waiters.delete(id)
    if (error !== undefined) waiter?.reject(new Error(error.message))
    else waiter?.resolve(result ?? {})
    if (method === 'Runtime.exceptionThrown' || method === 'Log.entryAdded')
      this.complaints.push(JSON.stringify(params))
  }

  #fail(error: Error): void {
    for (const { reject } of this.#waiters.values()) reject(error)
    this.#waiters.clear()
  }
}
