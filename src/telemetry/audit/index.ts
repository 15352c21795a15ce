export { Audit } from './audit.ts'
export { type AuditLine, asciiJson } from './line.ts'
export { readLogs } from './read-files.ts'
export { type AuditQuery, formatAuditLine, matchesAuditQuery } from './search.ts'
