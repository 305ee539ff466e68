// ESLint's recommended rules, for Node.js scripts and the dashboard.
const js = require('@eslint/js');
const globals = require('globals');

const dashboard = 'crates/server/dashboard/**/*.js';

module.exports = [
  js.configs.recommended,
  { ignores: [dashboard], languageOptions: { sourceType: 'commonjs', globals: globals.node } },
  { files: [dashboard], languageOptions: { sourceType: 'module', globals: globals.browser } },
  { files: ['**/*.mjs'], languageOptions: { sourceType: 'module' } },
];
