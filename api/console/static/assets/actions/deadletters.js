// The dialogs that replay or delete one dead letter, a selection, or all that match a filter.

import { openAction } from '../components/dialog.js';
import { editor, field, radios } from '../components/form.js';
import { code, note } from '../components/page.js';
import { APIError, call, get, send } from '../lib/api.js';
import { h } from '../lib/dom.js';
import { clip, clipID, count, groupName, plural } from '../lib/format.js';
import { compactJSON, indentedTokens, textOf, withPayload } from '../lib/rawjson.js';

/**
 * What a list of dead letters, its count and its actions all send to the broker.
 * @typedef {object} Filter
 * @property {string} queue
 * @property {string} [consumerGroup]
 * @property {string} [partition]
 * @property {string} [errorContains]
 * @property {string} [signature]
 * @property {string} [dlqId]
 */

/** The longest payload that can be edited, in characters. */
const EDITABLE = 200_000;

/** How many dead letters one request replays. */
const STEP = 500;

/** How many errors a dialog names. */
const ERRORS = 5;

/** @param {string} [group] */
const audience = (group) => radios('Who gets it?', 'only', [
  ['yes', group ? `Only “${groupName(group)}”, which gave up on it` : 'Only the group that gave up on it'],
  ['', 'Every group, also those that processed the original'],
]);

/** @param {DeadLetter} letter */
export function replayLetter(letter) {
  const original = String(letter.data);
  const editable = original.length <= EDITABLE;
  openAction({
    title: `Replay “${clipID(letter.transactionId, 100)}”`,
    fields: [
      editable ? field('Payload', editor('payload', textOf(indentedTokens(original))), 'You can correct it before it is sent.') : note('This payload is too large to edit here.'),
      audience(letter.consumerGroup),
    ],
    confirm: 'Replay',
    plan({ payload, only }) {
      const corrected = editable && compactJSON(payload) !== compactJSON(original);
      const members = { onlyGroup: only !== '' };
      const request = call('post', '/api/v1/dlq/{id}/replay', { id: letter.id }, corrected ? withPayload(members, compactJSON(payload)) : members);
      return {
        effect: `The message goes to the end of the partition “${letter.partition}”${corrected ? ' with the corrected payload' : ''}, and the dead letter is removed.`,
        calls: [request],
        run: async () => ((await send(request)).result === 'moved' ? 'Replayed 1 dead letter.' : 'The partition has this replay already, so the dead letter stays.'),
      };
    },
  });
}

/**
 * Sends requests one by one, and counts those that had an effect.
 * @template Result
 * @param {Call<Result>[]} calls
 * @param {import('../components/dialog.js').Progress} progress
 * @param {(result: Result) => boolean} hadEffect
 */
async function sendEach(calls, { report, signal }, hadEffect) {
  let done = 0;
  for (const [i, request] of calls.entries()) {
    if (signal.aborted) break;
    try {
      done += Number(hadEffect(await send(request)));
    } catch (error) {
      if (!(error instanceof APIError && error.status === 404)) throw error; // else somebody has handled it meanwhile
    }
    report(i + 1, calls.length);
  }
  return done;
}

/**
 * @param {string} verb
 * @param {number} done
 * @param {number} total
 */
const outcome = (verb, done, total) => `${verb} ${done < total ? `${count(done)} of ${plural(total, 'dead letter')}` : plural(done, 'dead letter')}.`;

/** @param {DeadLetter[]} letters */
function named(letters) {
  const ids = letters.slice(0, 3).map(({ transactionId }) => `“${clipID(transactionId, 60)}”`).join(', ');
  return `${plural(letters.length, 'dead letter')}: ${ids}${letters.length > 3 ? ` and ${letters.length - 3} more` : ''}`;
}

/** @param {DeadLetter[]} letters newest first */
export const replaySelection = (letters) => openAction({
  title: 'Replay the selection',
  fields: audience(),
  confirm: 'Replay',
  plan({ only }) {
    const calls = letters.toReversed().map(({ id }) => call('post', '/api/v1/dlq/{id}/replay', { id }, { onlyGroup: only !== '' }));
    return {
      effect: `This replays ${named(letters)}.`,
      calls,
      run: async (progress) => outcome('Replayed', await sendEach(calls, progress, ({ result }) => result === 'moved'), calls.length),
    };
  },
});

/** @param {DeadLetter[]} letters */
export const deleteSelection = (letters) => openAction({
  title: letters.length === 1 ? 'Delete the dead letter' : 'Delete the selection',
  confirm: 'Delete',
  danger: true,
  plan() {
    const calls = letters.map(({ id }) => call('delete', '/api/v1/dlq/{id}', { id }));
    return {
      effect: `This deletes ${named(letters)}. It cannot be undone.`,
      calls,
      run: async (progress) => outcome('Deleted', await sendEach(calls, progress, () => true), calls.length),
    };
  },
});

/**
 * Counts the matches of a filter, and narrows it to them. An action then spares the dead letters
 * that come later, among them its own replays that fail again.
 * @param {Filter} filter
 */
async function pinMatches(filter) {
  const [newest] = (await get('/api/v1/dlq', { ...filter, limit: 1 })).messages;
  if (!newest) throw new Error('No dead letter matches');
  const pinned = { ...filter, to: new Date(Date.parse(newest.failedAt) + 1).toISOString() };
  const total = (await get('/api/v1/dlq', { ...pinned, limit: 1 })).totalCount;
  // One dead letter that cannot be read must not keep all from being deleted.
  const summary = await get('/api/v1/analytics/dlq-signatures', { ...pinned, limit: ERRORS }).catch(() => undefined);
  const conditions = [
    filter.errorContains && ` whose error contains “${clip(filter.errorContains, 200)}”`,
    filter.consumerGroup && ` of “${groupName(filter.consumerGroup)}”`,
    filter.partition && ` from the partition “${filter.partition}”`,
  ];
  const errors = !summary ? h('p', {}, 'Their errors could not be read.') : h('ul', { 'aria-label': 'Their errors' },
    summary.signatures.map(({ count: n, pattern }) => h('li', {}, `${count(n)} × `, code(pattern || 'no error'))),
    summary.distinct > ERRORS && h('li', {}, `and ${plural(summary.distinct - ERRORS, 'other error')}`));
  const text = `${plural(total, 'dead letter')} in “${filter.queue}”${conditions.filter(Boolean).join(',')}`;
  return { pinned, total, text, errors };
}

/**
 * Returns pinMatches for one dialog, which keeps its first result while the user changes the form.
 * @param {Filter} filter
 */
function pinOnce(filter) {
  /** @type {Awaited<ReturnType<typeof pinMatches>> | undefined} */
  let matches;
  return async () => (matches ??= await pinMatches(filter));
}

/** @param {Filter} filter */
export const replayMatches = (filter, pin = pinOnce(filter)) => openAction({
  title: 'Replay all matches',
  bulk: true,
  fields: audience(),
  confirm: 'Replay',
  async plan({ only }) {
    const { pinned, total, text, errors } = await pin();
    /** @param {number} limit */
    const replay = (limit) => call('post', '/api/v1/dlq/replay', {}, { ...pinned, onlyGroup: only !== '', limit });
    return {
      effect: [`This replays ${text}, the oldest first.`, errors],
      calls: [replay(total)],
      async run({ report, signal }) {
        // Those that cannot be replayed stay the oldest, so each request must reach past them.
        let [done, stuck, remaining] = [0, 0, total];
        while (remaining > stuck && !signal.aborted) {
          const step = await send(replay(stuck + STEP));
          [done, stuck, remaining] = [done + step.replayed, step.duplicates + step.failed, step.remaining];
          report(done + stuck, total);
        }
        return outcome('Replayed', done, total) + (stuck > 0 ? ` ${count(stuck)} could not be replayed, for example because the group is gone.` : '');
      },
    };
  },
});

/** @param {Filter} filter */
export const deleteMatches = (filter) => openAction({
  title: 'Delete all matches',
  confirm: 'Delete',
  danger: true,
  async plan() {
    const { pinned, total, text, errors } = await pinMatches(filter);
    const request = call('delete', '/api/v1/dlq', pinned);
    return {
      effect: [`This deletes ${text}. It cannot be undone.`, errors],
      calls: [request],
      run: async () => outcome('Deleted', (await send(request)).deleted, total),
    };
  },
});
