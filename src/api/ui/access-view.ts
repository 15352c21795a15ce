// Access to the data: the sign-in form when authentication is on, and explanations of refusals.

import { input, part, setText } from './dom.js'
import { type GatewayClient, GatewayRefused } from './gateway.js'
import type { Picture } from './picture.js'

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
    part('sign-in').addEventListener('submit', (event) => {
      event.preventDefault()
      void this.#signIn()
    })
    part('sign-out').addEventListener('click', () => {
      gateway.signOut()
      onChange()
    })
  }

  show({ refused, lost }: Picture): void {
    if (lost !== undefined) return
    const isAsked = refused?.obstacle === 'anonymous'
    const isFresh = this.#isFresh
    this.#isFresh = false
    if (isAsked && isFresh) return
    if (isAsked && this.#gateway.isSignedIn) {
      this.#gateway.signOut()
      setText(part('sign-in-error'), 'Your session has ended. Sign in again.')
    }
    part('sign-in').hidden = !isAsked
    part('sign-out').hidden = !this.#gateway.isSignedIn
    const text = refused === undefined || isAsked ? '' : (REFUSALS[refused.obstacle] ?? refused.text)
    setText(part('refusal'), text)
    part('refusal').hidden = text === ''
  }

  async #signIn(): Promise<void> {
    const [user, password, button] = [input('user'), input('password'), part('sign-in-button')]
    button.ariaDisabled = 'true'
    try {
      await this.#gateway.signIn(user.value, password.value)
      this.#isFresh = true
      setText(part('sign-in-error'), '')
      password.value = ''
      this.#onChange()
    } catch (error) {
      if (!(error instanceof GatewayRefused)) throw error
      const isWrong = /authentication failed/.test(error.message)
      setText(part('sign-in-error'), isWrong ? 'Wrong user name or password.' : error.message)
      password.select()
    } finally {
      button.ariaDisabled = 'false'
    }
  }
}
