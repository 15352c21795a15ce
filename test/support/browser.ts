// A page in headless Chromium.
import { execFileSync } from 'node:child_process'
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { type Browser as Chromium, type CDPSession, type Page, launch } from 'puppeteer-core'
import { missing, mustFindTool } from './repository.ts'
import { waitFor } from './wait.ts'

export const missingBrowser = missing('chromium')

const FLAGS = ['--disable-gpu', '--disable-quic', '--disable-component-update']

export interface Screen {
  readonly width: number
  readonly height: number
  readonly scheme?: 'light' | 'dark'
}

/** Certificates that a user has imported into the browser. */
export interface Certificates {
  /** An empty directory, which becomes the user's home. */
  readonly home: string
  readonly caPath: string
  /** PKCS #12 file with an empty password. */
  readonly identityPath: string
}

/** Imports the certificates, and lets the browser present its own without a question. Returns options for `launch`. */
function profileWith({ home, caPath, identityPath }: Certificates): { userDataDir: string; env: NodeJS.ProcessEnv } {
  const [database, userDataDir] = [join(home, '.pki/nssdb'), join(home, 'profile')]
  for (const path of [database, join(userDataDir, 'Default')]) mkdirSync(path, { recursive: true })
  const run = (tool: string, ...args: string[]) => execFileSync(mustFindTool(tool), ['-d', `sql:${database}`, ...args])
  run('certutil', '-N', '--empty-password')
  run('certutil', '-A', '-n', 'ca', '-t', 'C,,', '-i', caPath)
  run('pk12util', '-i', identityPath, '-W', '')
  const exceptions = { auto_select_certificate: { 'https://127.0.0.1:*,*': { setting: { filters: [{}] } } } }
  writeFileSync(
    join(userDataDir, 'Default/Preferences'),
    JSON.stringify({ profile: { content_settings: { exceptions } } }),
  )
  return { userDataDir, env: { ...process.env, HOME: home } }
}

export class Browser {
  readonly #chromium: Chromium
  readonly #page: Page
  readonly #devTools: CDPSession
  /** Errors and policy violations in the page's console. */
  readonly complaints: string[] = []

  private constructor(chromium: Chromium, page: Page, devTools: CDPSession) {
    this.#chromium = chromium
    this.#page = page
    this.#devTools = devTools
    page.on('pageerror', (error) => this.complaints.push(String(error)))
    page.on('console', (message) => this.complaints.push(message.text()))
  }

  /** Each of `localNames` resolves to 127.0.0.1. */
  static async start(localNames: readonly string[] = [], certificates?: Certificates): Promise<Browser> {
    const rules = localNames.map((name) => `MAP ${name} 127.0.0.1`).join()
    const flags = rules === '' ? FLAGS : [...FLAGS, `--host-resolver-rules=${rules}`, '--no-proxy-server']
    const chromium = await launch({
      ...(certificates && profileWith(certificates)),
      executablePath: mustFindTool('chromium'),
      args: process.getuid?.() === 0 ? [...flags, '--no-sandbox'] : flags,
      // Chromium ends when its pipe closes. Puppeteer's handlers of these signals would keep the test alive.
      pipe: true,
      handleSIGTERM: false,
      handleSIGHUP: false,
      defaultViewport: null,
      // Only the test's own limit applies, since a busy machine takes long.
      timeout: 0,
    })
    const page = await chromium.newPage()
    page.setDefaultTimeout(0)
    return new Browser(chromium, page, await page.createCDPSession())
  }

  /** Accepts the certificates of tests, which no known CA has signed. */
  async acceptAnyCertificate(): Promise<void> {
    await this.#devTools.send('Security.setIgnoreCertificateErrors', { ignore: true })
  }

  /** Runs a script in each page that is opened from now on. */
  async beforeScripts(source: string): Promise<void> {
    await this.#page.evaluateOnNewDocument(source)
  }

  async open(url: string): Promise<void> {
    await this.#page.goto(url)
  }

  async reload(): Promise<void> {
    await this.#page.reload()
  }

  async show({ width, height, scheme = 'light' }: Screen): Promise<void> {
    // `setViewport` would reload the page when it changes between a desktop and a phone.
    const mobile = width < 600
    await this.#devTools.send('Emulation.setDeviceMetricsOverride', { width, height, deviceScaleFactor: 1, mobile })
    await this.#page.emulateMediaFeatures([{ name: 'prefers-color-scheme', value: scheme }])
  }

  /** Evaluates an expression in the page; promises are awaited. */
  read(expression: string): Promise<unknown> {
    return this.#page.evaluate(expression)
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
  picture(): Promise<Uint8Array> {
    return this.#page.screenshot({ fullPage: true })
  }

  /** Types text on the keyboard. */
  type(text: string): Promise<void> {
    return this.#page.keyboard.sendCharacter(text)
  }

  press(key: 'Tab' | 'Enter' | 'Escape'): Promise<void> {
    return this.#page.keyboard.press(key)
  }

  close(): Promise<void> {
    return this.#chromium.close()
  }
}
