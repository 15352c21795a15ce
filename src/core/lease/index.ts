export * from './lessor.js'
export * from './outcomes.js'
