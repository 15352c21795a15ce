/** Chooses which of a member's peer URLs to dial. After a failure, all new connections use the next one. */
export class UrlPicker {
  #urls: readonly string[]
  #pos = 0

  constructor(urls: readonly string[]) {
    this.#urls = urls
  }

  get all(): readonly string[] {
    return this.#urls
  }

  /** URL in use; empty without URLs. */
  get current(): string {
    return this.#urls[this.#pos % Math.max(1, this.#urls.length)] ?? ''
  }

  /** Goes on to the next URL, if `url` is still in use. */
  leave(url: string): void {
    if (url === this.current) this.#pos++
  }

  set(urls: readonly string[]): void {
    this.#urls = urls
    this.#pos = 0
  }
}
