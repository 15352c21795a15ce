// Helpers for the tests of the status page in a browser.
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Browser } from '../../support/browser.ts'
import { waitFor } from '../../support/wait.ts'

export const MARKUP = '<img src=x onerror=window.hurt=1>'
export const DESKTOP = { width: 1024, height: 800 }
export const PHONE = { width: 360, height: 740, scheme: 'dark' } as const

/** Saves a picture if SCREENSHOTS names a directory. */
export async function save(browser: Browser, name: string): Promise<void> {
  const directory = process.env['SCREENSHOTS']
  if (directory !== undefined) writeFileSync(join(directory, `${name}.png`), await browser.picture())
}

/** Clicks the first visible link or button within `scope` whose text starts with `text`. */
export async function click(browser: Browser, scope: string, text: string): Promise<void> {
  const all = `[...document.querySelectorAll('${scope} :is(a, button, label)')]`
  const found = `${all}.find((one) => one.checkVisibility() && one.textContent.trim().startsWith(${JSON.stringify(text)}))`
  const script = `((one) => (one?.click(), one !== undefined))(${found})`
  await waitFor(text, async () => (await settled(browser, script)) === true, { intervalMs: 50 })
}

/** Types into a field in place of its text, and presses Enter. */
export async function submit(browser: Browser, id: string, text: string): Promise<void> {
  await browser.read(`document.getElementById('${id}').select()`)
  await browser.type(text)
  await browser.press('Enter')
}

/** Signs in with the keyboard, as a user whose password is their name. */
export async function signIn(browser: Browser, user: string): Promise<void> {
  await browser.waitForText(/Sign in to see/)
  await browser.read(`user.value = '${user}'`)
  await submit(browser, 'password', user)
  await browser.waitForText(/Sign out/)
}

/** Waits for the size of each store, which only that member can tell. */
export async function waitForDetails(browser: Browser, members: number): Promise<void> {
  const sizes = async (): Promise<string[]> =>
    (await textsOf(browser, '#members td.wide.number')).filter((text) => /\d/.test(text))
  await waitFor(`the details of ${members} members`, async () => (await sizes()).length === members)
}

/** Sets the URL's fragment. Afterwards the page shows nothing that is only of the previous address. */
export const go = (browser: Browser, fragment: string): Promise<unknown> =>
  settled(browser, `location.hash = ${JSON.stringify(fragment)}`)

/** Evaluates an expression, and waits until the page has taken the change of address that it may cause. */
export const settled = (browser: Browser, expression: string): Promise<unknown> =>
  browser.read(`new Promise((resolve) => {
    const before = location.hash
    const result = (${expression})
    if (location.hash === before) resolve(result)
    else addEventListener('hashchange', () => resolve(result), { once: true })
  })`)

export const fitsWidth = (browser: Browser): Promise<unknown> =>
  browser.read('document.documentElement.scrollWidth <= document.documentElement.clientWidth')

export const textsOf = async (browser: Browser, selector: string): Promise<string[]> =>
  (await browser.read(`[...document.querySelectorAll('${selector}')].map((one) => one.textContent)`)) as string[]
