export * from './lessor.ts'
export * from './outcomes.ts'
