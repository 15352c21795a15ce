import type { quoratepeer } from '../../proto/index.ts'

/** Is notified by the gRPC services of backup activity: archivers' reports, and snapshots sent to clients. */
export interface BackupListener {
  /** Called with the unparsed `quorate-backup` header of a call from an archiver or from `backup dismiss`. */
  onReport(text: string): void
  /** Called when a client has been sent the last byte of a snapshot. */
  onSnapshotSent(): void
  /** Takes what another member knows about the cluster's backups, and returns what this member knows. */
  exchange(news: quoratepeer.BackupNews): quoratepeer.BackupNews
}
