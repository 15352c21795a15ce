export { activityReporter } from './activity-report.js'
export { CallSamples } from './call-samples.js'
export { type ClientName, clientNameOf } from './call-facts.js'
