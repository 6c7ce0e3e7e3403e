import { password, serviceNames, tlsAndPassword } from './access.mjs'
import { backups } from './backups.mjs'
import { embedded } from './embedded.mjs'
import { firstThreeOfFive, grownFromOne, twoOfThree } from './majority.mjs'
import { plainManifest, releasedToChart, releasedToManifest } from './manifests.mjs'
import { lostVolume, rollingUpgrade, scaling } from './members.mjs'
import { failedInstall, failedRestore, failedUpgrade } from './mistakes.mjs'

/** By the name of their namespace. The long ones start first. */
export const SCENARIOS = {
  backups,
  'released-to-chart': releasedToChart,
  'released-to-manifest': releasedToManifest,
  'failed-upgrade': failedUpgrade,
  'failed-restore': failedRestore,
  'failed-install': failedInstall,
  scaling,
  tls: tlsAndPassword,
  embedded,
  'three-of-five': firstThreeOfFive,
  'two-of-three': twoOfThree,
  'rolling-upgrade': rollingUpgrade,
  'grown-from-one': grownFromOne,
  'lost-volume': lostVolume,
  manifest: plainManifest,
  'service-names': serviceNames,
  password,
}
