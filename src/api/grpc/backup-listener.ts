import type { quoratepeer } from '../../proto/index.js'

/** Receives what the services learn of backups. */
export interface BackupListener {
  /** Called with the header of an archiver or of `backup dismiss`, which may be malformed. */
  onReport(text: string): void
  /** Called when a client has been sent the last byte of a snapshot. */
  onSnapshotSent(): void
  /** Takes the news of another member, and returns this member's. */
  exchange(news: quoratepeer.BackupNews): quoratepeer.BackupNews
}
