import t from 'tap'
import { ArchiveLag } from './lag.ts'

t.test('the lag is the age of the newest cluster revision that the archive has reached', async (t) => {
  const lag = new ArchiveLag(0)
  lag.head(10, 100)
  t.same([lag.revisions, lag.behindMs(150)], [10, 150])
  lag.head(12, 200)
  lag.durable(10)
  t.same([lag.revisions, lag.behindMs(250)], [2, 150], 'everything up to 100')
  lag.durable(12)
  t.same([lag.revisions, lag.behindMs(250)], [0, 50])
  lag.head(12, 300)
  t.same([lag.revisions, lag.behindMs(301)], [0, 1])
  for (let i = 0; i < 1000; i++) lag.head(13 + i, 400 + i)
  t.equal(lag.behindMs(2000), 1700, 'it grows while nothing is written')
  lag.durable(2000)
  t.equal(lag.behindMs(2000), 601)
  lag.restart(5)
  t.equal(lag.revisions, 0)
})
