import { password, serviceNames, tlsAndPassword } from './access.mjs'
import { backups } from './backups.mjs'
import { copy, copyWithTls } from './copies.mjs'
import { embedded } from './embedded.mjs'
import { allLost, firstThreeOfFive, grownFromOne, twoOfThree } from './majority.mjs'
import { ipv6, plainManifest, releasedManifest } from './manifests.mjs'
import { lostVolume, renewedVolumes, rollingUpgrade, scaling } from './members.mjs'
import { failedInstall, failedRestore, failedUpgrade } from './mistakes.mjs'
import { dependency, releasedChart, releasedDependency, rendered } from './pipelines.mjs'

/** By the name of their namespace. The long ones start first. */
export const SCENARIOS = {
  backups,
  'released-manifest': releasedManifest,
  'failed-upgrade': failedUpgrade,
  'failed-restore': failedRestore,
  'failed-install': failedInstall,
  'released-chart': releasedChart,
  'released-dependency': releasedDependency,
  dependency,
  rendered,
  scaling,
  tls: tlsAndPassword,
  'copy-with-tls': copyWithTls,
  copy,
  embedded,
  'three-of-five': firstThreeOfFive,
  'two-of-three': twoOfThree,
  'rolling-upgrade': rollingUpgrade,
  'grown-from-one': grownFromOne,
  'lost-volume': lostVolume,
  'renewed-volumes': renewedVolumes,
  'all-lost': allLost,
  ipv6,
  manifest: plainManifest,
  'service-names': serviceNames,
  password,
}
