// The rules and words that members, `quorate status` and the status page share. Runs in browsers too.

export { type MemberProblem, QUOTA_SHARE, memberProblem, problemsFrom, refusesWrites } from './problems.js'
export { clusterProblems } from './summary.js'
export { type Release, bytesText, durationText, versionText } from './words.js'
