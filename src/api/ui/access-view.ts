// Access to the data: the sign-in form when authentication is on, and explanations of refusals.

import { inputById, elementById, setText } from './dom.js'
import { type GatewayClient, GatewayRefused } from './gateway.js'
import type { PageModel } from './page-model.js'

const REFUSALS: Readonly<Record<string, string>> = {
  off: 'The JSON gateway of this member is off (--enable-grpc-gateway=false): member names and the state of the other members are unavailable.',
  denied: 'This user has no permission to list the members.',
}

export class AccessView {
  readonly #gateway: GatewayClient
  readonly #onChange: () => void
  /** Set just after a sign-in. The next refresh may have begun before it, so its demand for a login is ignored. */
  #isFresh = false

  constructor(gateway: GatewayClient, onChange: () => void) {
    this.#gateway = gateway
    this.#onChange = onChange
    elementById('sign-in').addEventListener('submit', (event) => {
      event.preventDefault()
      void this.#signIn()
    })
    elementById('sign-out').addEventListener('click', () => {
      gateway.signOut()
      onChange()
    })
  }

  show({ refused, lost }: PageModel): void {
    if (lost !== undefined) return
    const isAsked = refused?.failureKind === 'anonymous'
    const isFresh = this.#isFresh
    this.#isFresh = false
    if (isAsked && isFresh) return
    if (isAsked && this.#gateway.isSignedIn) {
      this.#gateway.signOut()
      setText(elementById('sign-in-error'), 'Your session has ended. Sign in again.')
    }
    elementById('sign-in').hidden = !isAsked
    elementById('sign-out').hidden = !this.#gateway.isSignedIn
    const text = refused === undefined || isAsked ? '' : (REFUSALS[refused.failureKind] ?? refused.text)
    setText(elementById('refusal'), text)
    elementById('refusal').hidden = text === ''
  }

  async #signIn(): Promise<void> {
    const [user, password, button] = [inputById('user'), inputById('password'), elementById('sign-in-button')]
    button.ariaDisabled = 'true'
    try {
      await this.#gateway.signIn(user.value, password.value)
      this.#isFresh = true
      setText(elementById('sign-in-error'), '')
      password.value = ''
      this.#onChange()
    } catch (error) {
      if (!(error instanceof GatewayRefused)) throw error
      const isWrong = /authentication failed/.test(error.message)
      setText(elementById('sign-in-error'), isWrong ? 'Wrong user name or password.' : error.message)
      password.select()
    } finally {
      button.ariaDisabled = 'false'
    }
  }
}
