import js from '@eslint/js';
import typescript from 'typescript-eslint';

export default [
  { ignores: ['dist', 'test/openapi.generated.d.ts'] },
  js.configs.recommended,
  ...typescript.configs.recommended,
  ...typescript.configs.recommendedTypeCheckedOnly.map((config) => ({ ...config, files: ['src/**'] })),
  { files: ['src/**'], languageOptions: { parserOptions: { projectService: true } } },
  { rules: { eqeqeq: ['error', 'smart'] } },
];
