import { openAction } from '../components/dialog.js';
import { call } from '../lib/api.js';
import { simplePlan } from './group.js';

/** The two maintenance switches, which apply to all queues. */
export const SWITCHES = /** @type {const} */ ({
  push: {
    name: 'push maintenance',
    path: '/api/v1/system/maintenance',
    on: 'While it is on, pushes go to a spool and reach no queue. Transactions with a push and replays are refused.',
    off: 'Pushes reach their queues again, and so do the messages in the spool.',
  },
  pop: {
    name: 'pop maintenance',
    path: '/api/v1/system/maintenance/pop',
    on: 'While it is on, no worker gets messages from any queue. Pushes and acks go on.',
    off: 'Workers get messages again.',
  },
});

/**
 * @param {keyof typeof SWITCHES} which
 * @param {boolean} enabled
 */
export function switchMaintenance(which, enabled) {
  const { name, path, on, off } = SWITCHES[which];
  const word = enabled ? 'on' : 'off';
  openAction({
    title: `Turn ${name} ${word}`,
    confirm: `Turn ${word}`,
    danger: enabled,
    plan: () => simplePlan(enabled ? on : off, call('post', path, {}, { enabled }), `Turned ${name} ${word}.`),
  });
}

/** The features that an operator can turn off for the whole broker. */
export const FEATURES = /** @type {const} */ ([
  {
    id: 'kv',
    name: 'the key-value store',
    on: 'Clients can use keys and locks again.',
    off: 'While it is off, calls for keys and locks are refused, and so are transactions that have one. Rows can still be listed.',
  },
  {
    id: 'timersSchedule',
    name: 'timer scheduling',
    on: 'Clients can schedule timers again.',
    off: 'While it is off, new timers and delayed pushes are refused. Pending timers still fire, and can be cancelled.',
  },
  {
    id: 'timersFire',
    name: 'timer firing',
    on: 'Timers fire again, and those that are overdue fire at once.',
    off: 'While it is off, timers that are due wait, and so do delayed pushes.',
  },
  {
    id: 'ephemeral',
    name: 'ephemeral queues',
    on: 'Clients can use ephemeral queues again.',
    off: 'While they are off, their pushes, pops, acks and configures are refused. They keep their messages, and can be listed, reset and deleted.',
  },
]);

/**
 * @param {typeof FEATURES[number]} feature
 * @param {boolean} enabled
 */
export function switchFeature({ id, name, on, off }, enabled) {
  const request = id === 'ephemeral' ? call('post', '/api/v1/system/ephemeral', {}, { enabled }) : call('post', '/api/v1/system/kv-timers', {}, { [id]: enabled });
  const word = enabled ? 'on' : 'off';
  openAction({
    title: `Turn ${name} ${word}`,
    confirm: `Turn ${word}`,
    danger: !enabled,
    plan: () => simplePlan(enabled ? on : off, request, `Turned ${name} ${word}.`),
  });
}
