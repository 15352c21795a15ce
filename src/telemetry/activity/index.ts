export { activityReporter } from './activity-report.ts'
export { CallSamples } from './call-samples.ts'
export { CLIENT_TEXT_MAX, type ClientName, clientNameOf } from './call-facts.ts'
