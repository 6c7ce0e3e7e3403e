import { onRealSite } from './real-site.js'
import { testSeededCases } from './seeded.js'

testSeededCases(onRealSite, { isSimulated: false })
