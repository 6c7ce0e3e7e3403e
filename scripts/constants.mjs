// Rewrites a CommonJS file of the bundler so that V8 can treat as constant what never changes. The bundler declares
// classes with `var` and exports through getters, which V8 looks up at each use.

const CLASS = /^var ([\w$]+) = class\b/gm
const CONSTANT = /^(?:const|(?:async )?function\*?) ([\w$]+)/gm
const EXPORT =
  /^Object\.defineProperty\(exports, "([\w$]+)", \{\s+enumerable: true,\s+get: function\(\) \{\s+return ([\w$]+);\s+\}\s+\}\);$/gm

export function withConstants(code) {
  const assigned = new Set(
    Array.from(code.matchAll(/(?<![.\w$]|var |const |let )[\w$]+(?= = )/g), String),
  )
  const declared = code.replace(CLASS, (all, name) =>
    assigned.has(name) ? all : `const ${name} = class`,
  )
  const constants = new Set(Array.from(declared.matchAll(CONSTANT), ([, name]) => name))
  return declared.replace(EXPORT, (all, as, name) =>
    constants.has(name) && !assigned.has(name) ? `exports.${as} = ${name};` : all,
  )
}
