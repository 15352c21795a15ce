// Preloaded into each test process. tap follows every promise with an async hook, only to name the test to which an
// uncaught error belongs. That takes up to a third of a simulation's time. Without the hook such an
// error still fails the file.
'use strict'
const idle = { enable: () => idle, disable: () => idle }
require('node:async_hooks').createHook = () => idle
require('node:module').syncBuiltinESMExports()
