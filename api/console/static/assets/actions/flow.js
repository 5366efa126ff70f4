// The dialogs that change a flow policy and its keys.

import { openAction, PartialFailure } from '../components/dialog.js';
import { checkbox, field, input, nameInput, radios } from '../components/form.js';
import { banner } from '../components/page.js';
import { basedOn, call, get, send } from '../lib/api.js';
import { h } from '../lib/dom.js';
import { count, groupName, plural } from '../lib/format.js';
import { PAUSE_LENGTHS, simplePlan } from './group.js';

/** @param {number} seconds */
const period = (seconds) => (seconds === 1 ? 'a second' : `in ${count(seconds)} s`);

/**
 * Returns "" if there are no limits.
 * @param {KeyLimits} limits
 */
export const describeLimits = ({ rate, concurrency, weight, lifted = [] }) => [
  rate && `${plural(rate.messages, 'message')} ${period(rate.perSeconds)}, burst ${count(rate.burst)}`,
  concurrency && `concurrency ${count(concurrency)}`,
  ...lifted.map((limit) => `unlimited ${limit}`),
  weight && `weight ${count(weight)}`,
].filter(Boolean).join(' · ');

/**
 * Returns the fields for a set of limits.
 * @param {string} legend
 * @param {string} prefix of their names
 * @param {KeyLimits} limits
 * @param {{unset: string, weight?: string}} placeholders without weight there is no such field
 */
function limitFields(legend, prefix, { concurrency, rate, weight }, placeholders) {
  /** @type {(label: string, name: string, value: number | undefined, placeholder: string, max: number) => Child} */
  const number = (label, name, value, placeholder, max) =>
    field(label, input(prefix + name, { type: 'number', min: 1, max, value, placeholder }));
  // The broker fills in a burst of one second's worth. Left empty, it follows a new rate.
  const burst = rate && rate.burst !== Math.max(Math.floor(rate.messages / rate.perSeconds), 1) ? rate.burst : undefined;
  return h('fieldset', {}, h('legend', {}, legend), h('div', { class: 'limits' },
    number('Messages', 'messages', rate?.messages, placeholders.unset, 1e6),
    number('Per seconds', 'perSeconds', rate?.perSeconds, '1', 3600),
    number('Burst', 'burst', burst, 'A second’s worth', 1e6),
    number('Concurrency', 'concurrency', concurrency, placeholders.unset, 1e6),
    placeholders.weight && number('Weight', 'weight', weight, placeholders.weight, 1000)));
}

/**
 * Reads the values of limitFields.
 * @param {Record<string, string>} values
 * @param {string} prefix
 */
function limitsOf(values, prefix) {
  /** @param {string} name */
  const number = (name) => (values[prefix + name] ? Number(values[prefix + name]) : undefined);
  const messages = number('messages');
  if (messages === undefined && (number('perSeconds') || number('burst'))) throw new Error('A period or a burst needs a number of messages');
  return {
    concurrency: number('concurrency'),
    rate: messages === undefined ? undefined : { messages, perSeconds: number('perSeconds'), burst: number('burst') },
    weight: number('weight'),
  };
}

/**
 * @param {GroupOnQueue} at
 * @param {Flow} flow
 */
export const editPolicy = (at, flow) => openAction({
  title: `The flow policy of “${groupName(at.group)}”`,
  fields: [
    field('Key separator', input('keySeparator', { value: flow.keySeparator, placeholder: 'None' }),
      'With a slash, the partition acme/order-7 has the key acme. Without a separator, each partition is a key.'),
    limitFields('The whole group', '', flow, { unset: 'No limit' }),
    limitFields('Each key', 'key-', flow.perKey ?? {}, { unset: 'No limit', weight: '1' }),
  ],
  confirm: 'Save',
  plan(values) {
    const request = basedOn(flow, call('put', '/api/v1/consumer-groups/{group}/queues/{queue}/flow', at,
      { keySeparator: values.keySeparator || undefined, ...limitsOf(values, ''), perKey: limitsOf(values, 'key-') }));
    return {
      effect: 'The keys take turns within these limits, from the next pop on. ' +
        'Concurrency counts leased jobs and ordered partitions. No lease ends, and nothing is dropped.',
      calls: [request],
      async run() {
        const { warnings } = await send(request);
        return warnings ? `The flow policy is saved, but ${warnings.join(', and ')}.` : 'The flow policy is saved.';
      },
    };
  },
});

/**
 * @param {GroupOnQueue} at
 * @param {Flow} flow
 */
export const removePolicy = (at, flow) => openAction({
  title: `Remove the flow policy of “${groupName(at.group)}”`,
  confirm: 'Remove',
  danger: true,
  plan: () => simplePlan(
    'This also removes the overrides and pauses of all keys. The workers get the held messages at once.',
    basedOn(flow, call('delete', '/api/v1/consumer-groups/{group}/queues/{queue}/flow', at)),
    'The flow policy is removed.'),
});

/** @typedef {{key: string, request: Call, done: string}} OverrideSave */

/**
 * Returns the plan of an override for a group that has no policy, which it needs.
 * @param {GroupOnQueue} at
 * @param {Flow} flow
 * @param {OverrideSave} save
 */
async function planWithFirstPolicy(at, flow, { key, request, done }) {
  const policy = basedOn(flow, call('put', '/api/v1/consumer-groups/{group}/queues/{queue}/flow', at, {}));
  const override = basedOn({}, request);
  const { partitions: [first] } = await get('/api/v1/resources/queues/{queue}/partitions',
    { queue: at.queue, prefix: key, sort: 'name', limit: 1 });
  return {
    effect: [
      first && first.partition !== key && banner('notice',
        `There is no partition “${key}”, and this will not limit others such as “${first.partition}”.`),
      h('p', {}, 'The group has no flow policy, so this also sets one without limits, under which each partition ' +
        `is a key and the keys take turns. These limits apply to the partition “${key}”. ` +
        'For a customer with several partitions, set a policy with a key separator first.'),
    ],
    calls: request.body === '{}' ? [] : [policy, override],
    async run() {
      await send(policy);
      await send(override).catch((error) => {
        throw new PartialFailure(`The policy is set, but saving the override has failed: ${error.message}`, null);
      });
      return done;
    },
  };
}

/**
 * Returns the plan of an override, which depends on the one that the key has now.
 * @param {GroupOnQueue} at
 * @param {FlowKey | undefined} listed the key as the form shows it
 * @param {OverrideSave} save
 */
async function planOverride(at, listed, { key, request, done }) {
  const seen = await get('/api/v1/consumer-groups/{group}/queues/{queue}/flow/keys/{key}', { ...at, key });
  const present = describeLimits(seen.override ?? {});
  if (listed && present !== describeLimits(listed.override ?? {})) {
    throw new Error('The override has changed. Close this dialog to see the present one');
  }
  const effect = present
    ? `This replaces the override that “${key}” has: ${present}. With all fields empty, it has none.`
    : `“${key}” has no override yet.`;
  return {
    ...simplePlan(`${effect} The limits of the whole group still apply.`, basedOn(seen, request), done),
    danger: !listed && present !== '',
  };
}

/**
 * @param {GroupOnQueue} at
 * @param {Flow} flow
 * @param {FlowKey} [listed] without it, the dialog asks for a key
 */
export function overrideKey(at, flow, listed) {
  const override = listed?.override ?? {};
  openAction({
    title: listed ? `Override the limits of “${listed.key}”` : 'Override the limits of a key',
    fields: [
      !listed && field('Key', nameInput('key', { required: true })),
      limitFields('Its own limits', '', override, { unset: 'As the policy', weight: 'As the policy' }),
      h('div', {},
        checkbox('liftRate', 'No rate for this key', override.lifted?.includes('rate')),
        checkbox('liftConcurrency', 'No limit of concurrency for this key', override.lifted?.includes('concurrency'))),
    ],
    confirm: 'Save',
    plan(values) {
      const key = listed?.key ?? values.key;
      if (!listed && !key) return { calls: [], run: async () => '' };
      const { concurrency, rate, weight } = limitsOf(values, '');
      if ((values.liftRate && rate) || (values.liftConcurrency && concurrency)) throw new Error('Set a limit or lift it, but not both');
      const request = call('put', '/api/v1/consumer-groups/{group}/queues/{queue}/flow/keys/{key}', { ...at, key },
        { concurrency: values.liftConcurrency ? null : concurrency, rate: values.liftRate ? null : rate, weight });
      const save = { key, request, done: `The limits of “${key}” are saved.` };
      return flow.leased === undefined ? planWithFirstPolicy(at, flow, save) : planOverride(at, listed, save);
    },
  });
}

/**
 * @param {GroupOnQueue} at
 * @param {string} key
 */
export const pauseKey = (at, key) => openAction({
  title: `Pause the key “${key}”`,
  fields: radios('For how long?', 'seconds', PAUSE_LENGTHS),
  confirm: 'Pause',
  plan: ({ seconds }) => simplePlan(
    `The workers of “${groupName(at.group)}” finish what they hold, and get nothing more of this key. Other keys go on.`,
    call('post', '/api/v1/consumer-groups/{group}/queues/{queue}/flow/keys/{key}/pause', { ...at, key },
      seconds ? { seconds: Number(seconds) } : undefined),
    'The key is paused.'),
});

/**
 * @param {GroupOnQueue} at
 * @param {string} key
 */
export const resumeKey = (at, key) => openAction({
  title: `Resume the key “${key}”`,
  confirm: 'Resume',
  plan: () => simplePlan(
    `The workers of “${groupName(at.group)}” get its messages again, within its limits.`,
    call('post', '/api/v1/consumer-groups/{group}/queues/{queue}/flow/keys/{key}/resume', { ...at, key }),
    'The key is running again.'),
});
