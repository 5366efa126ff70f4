import js from '@eslint/js';
import globals from 'globals';

export default [
  js.configs.recommended,
  { rules: { eqeqeq: ['error', 'smart'], 'prefer-const': 'error' } },
  {
    files: ['static/**'],
    languageOptions: { globals: globals.browser },
    rules: {
      // What clients have sent must only ever become text.
      'no-restricted-properties': ['error', ...['innerHTML', 'outerHTML', 'insertAdjacentHTML', 'write'].map((property) => ({ property }))],
    },
  },
  // Tests also contain functions that run in the page.
  { files: ['test/**', '*.js'], languageOptions: { globals: { ...globals.node, ...globals.browser } } },
];
