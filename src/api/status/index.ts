// Problem detection and text formatting that members, `quorate status` and the status page share. Runs in browsers too.

export {
  type ArchiverReport,
  DISMISSED,
  REPORT_HEADER,
  ARCHIVER_ALIVE_MS,
  dismissalText,
  isDismissed,
  parseDismissal,
  parseReport,
  reportText,
} from './archiver-report.ts'
export { parseJournal } from './journal.ts'
export { type MemberProblem, QUOTA_WARNING_RATIO, memberProblem, problemsFrom, refusesWrites } from './problems.ts'
export { type BackupState, type ProblemsAndBackup, backupLines, clusterProblems } from './summary.ts'
export { type WitnessReport, isPairWithWitness, outlastsPartner, witnessTexts } from './witness.ts'
export { type Release, bytesText, durationText, versionText } from './words.ts'
