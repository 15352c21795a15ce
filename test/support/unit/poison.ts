// Has reused memory overwritten when its loan ends, in this process. The support of seeds and of the clock imports it, so
// that every simulator and search has it, however it is started.
import { startPoisoning } from '#src/base/poison.js'

startPoisoning()
