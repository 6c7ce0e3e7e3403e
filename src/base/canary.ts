/**
 * Makes the build fail if the deterministic ("pure") folders can use a clock, timer or Node global.
 * A single transitive type import would make those available, and the expected errors in these
 * lines would disappear.
 */

// @ts-expect-error timers do not exist in pure folders
void setTimeout
// @ts-expect-error the process does not exist in pure folders
void process
// @ts-expect-error Buffer does not exist in pure folders
void Buffer

export {}
