// Loads a package that offers only an ES module. `require` rejects it, and `import` ignores NODE_PATH.
'use strict';
const { existsSync } = require('node:fs');
const { join } = require('node:path');

/** @param {string} name */
function requireEsModule(name) {
  const directory = require.resolve
    .paths(name)
    .map((modules) => join(modules, name))
    .find(existsSync);
  if (!directory) throw new Error(`the package ${name} is not installed`);
  return require(join(directory, require(join(directory, 'package.json')).exports['.'].import));
}

module.exports = { requireEsModule };
