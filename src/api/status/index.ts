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
} from './archiver-report.js'
export { type MemberProblem, QUOTA_WARNING_RATIO, memberProblem, problemsFrom, refusesWrites } from './problems.js'
export {
  type BackupState,
  type ProblemsAndBackup,
  backupLines,
  clusterProblems,
  parseProblemsAndBackup,
} from './summary.js'
export { type WitnessReport, isPairWithWitness, outlastsPartner, parseWitness, witnessTexts } from './witness.js'
export { type Release, bytesText, durationText, versionText } from './words.js'
