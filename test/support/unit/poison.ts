// Has reused memory overwritten when its loan ends, in this process. The common support imports it, so that a test
// has it, however it is started.
import { startPoisoning } from '#src/base/poison.js'

startPoisoning()
