import { testSeededCases } from './seeded.js'
import { onSimulatedSite } from './simulated-site.js'

testSeededCases(onSimulatedSite, { isSimulated: true })
