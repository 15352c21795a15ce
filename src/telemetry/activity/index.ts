export { activityReporter } from './activity-report.js'
export { CallSamples } from './call-samples.js'
export { CLIENT_TEXT_MAX, type ClientName, clientNameOf } from './call-facts.js'
