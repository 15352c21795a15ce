export { Audit } from './audit.js'
export { type AuditLine, asciiJson } from './line.js'
export { readLogs } from './read-files.js'
export { type AuditQuery, formatAuditLine, matchesAuditQuery } from './search.js'
