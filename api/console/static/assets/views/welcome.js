// What an empty broker shows: a push to try and a worker to paste.

import { pushMessage } from '../actions/queue.js';
import { button, card, code } from '../components/page.js';
import { snippet } from '../components/snippet.js';
import { baseURL, call } from '../lib/api.js';
import { curlCommand, curlOf, quote } from '../lib/curl.js';
import { h } from '../lib/dom.js';
import { may } from '../lib/session.js';

const push = () => curlOf(call('post', '/api/v1/push', {}, { items: [{ queue: 'orders', partition: 'customer-1', payload: { total: 42 } }] }));

const worker = () => `api=${quote(`${baseURL}api/v1`)}
while batch=$(${curlCommand()} -f "$api/pop/queue/orders?wait=true&worker=my-first"); do
  [ -n "$batch" ] || continue
  printf '%s' "$batch" | jq -c '.messages[].data'
  printf '%s' "$batch" | jq '{acknowledgments: .messages}' |
    ${curlCommand()} -o /dev/null "$api/ack/batch" -d @-
done`;

export const welcome = () => h('div', { class: 'stack' },
  h('p', { class: 'lead' }, 'There are no queues yet. The first push or pop creates one, and it appears here at once.'),
  h('div', { class: 'columns' },
    card('1. Push a message', may('write') && button('Push from here', () => pushMessage('orders'), 'primary small'),
      h('div', { class: 'card-body stack' },
        h('p', {}, 'Give each customer, order or device its own partition. Its messages are then processed in order.'),
        snippet(push()))),
    card('2. Run a worker', null,
      h('div', { class: 'card-body stack' },
        h('p', {}, 'This one waits for messages, prints them and acknowledges them. It needs ', code('curl'), ' and ', code('jq'), '.'),
        snippet(worker())))),
  h('p', { class: 'note' }, 'To look around with some traffic first, run ', code('queend demo'), '.'));
