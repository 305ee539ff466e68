const { configs } = require('typescript-eslint');

module.exports = [
  ...configs.recommendedTypeChecked,
  { languageOptions: { parserOptions: { project: true } } },
];
