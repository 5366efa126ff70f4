// The row `steps` of queend.mjs in DBOS. A caller runs its workflow in this process, which is faster than a queue.

import { DBOS } from '@dbos-inc/dbos-sdk';
import { countUp, data, hasCountedUp, STEPS } from '../round.mjs';
import manifest from './package.json' with { type: 'json' };

/** @param {string} address @returns {Promise<import('../round.mjs').Library<never>>} */
export async function connect(address) {
  /** @param {import('../round.mjs').Data} input */
  const takeSteps = (input) => countUp(input.n, STEPS, (name, run) => DBOS.runStep(run, { name }));
  const steps = DBOS.registerWorkflow(takeSteps, { name: 'steps' });
  DBOS.setConfig({
    name: 'bench',
    systemDatabaseUrl: `postgres://bench@${address}/postgres?sslmode=disable`,
    enableOTLP: false,
    tracingEnabled: false,
    runAdminServer: false,
    logLevel: 'error',
  });
  await DBOS.launch();

  const version = manifest.dependencies['@dbos-inc/dbos-sdk'];
  return {
    setup: `DBOS ${version} with its defaults and without telemetry, workflows called without a queue`,
    work: () => async () => {},
    rows: { steps: { call: (n) => steps(data(n)), check: hasCountedUp } },
  };
}
