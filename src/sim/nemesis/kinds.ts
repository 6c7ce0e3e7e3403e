/** The generators of all faults that the nemesis can inject. */
import { CLIENT_FAULTS } from './clients.js'
import { CLOCK_FAULTS } from './clocks.js'
import { CORRUPTIONS } from './corruption.js'
import { DISK_FAULTS } from './disks.js'
import { REPLACED_DISK_FAULTS } from './identity.js'
import { LINK_FAULTS } from './links.js'
import { MACHINE_FAULTS } from './machines.js'
import { TRIGGERED_FAULTS } from './moments.js'
import { PARTITIONS } from './partitions.js'
import { PROCESS_FAULTS } from './processes.js'
import type { FaultGenerator } from './strike.js'
import { WALL_CLOCK_FAULTS } from './wall-clocks.js'

export const FAULT_GENERATORS: readonly FaultGenerator[] = [
  ...PARTITIONS,
  ...LINK_FAULTS,
  ...PROCESS_FAULTS,
  ...DISK_FAULTS,
  ...CORRUPTIONS,
  ...REPLACED_DISK_FAULTS,
  ...CLOCK_FAULTS,
  ...CLIENT_FAULTS,
  ...MACHINE_FAULTS,
  ...TRIGGERED_FAULTS,
  ...WALL_CLOCK_FAULTS,
]
