// The process that keeps a network namespace open: serves the zone in a JSON file on port 53 until it is ended. The
// file may change meanwhile.
import { readFileSync } from 'node:fs'
import { TestNameServer, type Zone } from '#support/host/dns.ts'

const read = (): Zone => JSON.parse(readFileSync(process.argv[2]!, 'utf8')) as Zone

const zone: Zone = {
  get services() {
    return read().services
  },
  get hosts() {
    return read().hosts
  },
  silentDomain: read().silentDomain,
}
await new TestNameServer(zone).open(53)
console.log('ready')
