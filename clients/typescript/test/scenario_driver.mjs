// The driver for the scenarios in test/clients, whose doc.go describes the protocol.

import { once } from 'node:events';
import { request as post } from 'node:http';
import process from 'node:process';
import { json } from 'node:stream/consumers';
import { DeadLetter, NotCompleted, Queend, RetryLater } from 'queend';

const test = process.argv[2];
const reports = [];
const report = (error) => reports.push(String(error));
const queend = new Queend({ onWarning: report });
let worker;

async function ask(path, request) {
  const [response] = await once(post(test + path, { method: 'POST', agent: false }).end(JSON.stringify(request)), 'response');
  return json(response);
}

const noteOf = (call) => call.then(() => 'ok', String);

const count = { op: 'incr', ns: 'steps', key: 'count', delta: 1, forever: true };

const actions = {
  log: () => 'ok',
  fail: () => Promise.reject(new Error('declined')),
  failWithCause: () => Promise.reject(new Error('declined', { cause: new Error('no funds') })),
  later: (job, { ms = 0 }) => Promise.reject(new RetryLater(ms)),
  dead: () => Promise.reject(new DeadLetter('hopeless')),
  progress: (job, { value }) => noteOf(job.progress(value)),
  async await({ signal }) {
    if (!signal.aborted) await once(signal, 'abort');
    return signal.reason.reason ?? 'lost';
  },
  step: (job, { to, id }) => noteOf(job.complete({
    push: [queend.queue(to).message(job.data, { id })],
    kv: [count],
    timers: [queend.queue(to).timer(job.id, job.data, { delayMs: 3_600_000 })],
  })),
  follow: (job, { to, id, replace }) => noteOf(job.complete({
    push: [queend.queue(to).message(job.data, { id, replace })],
  })),
  cancelTimer: (job, { to, id }) => noteOf(job.complete({ timers: [queend.queue(to).timerCancellation(id)] })),
  guarded: ({ guard }, { to }) => noteOf(queend.transaction({ push: [queend.queue(to).message(0)], kv: [guard] })),
};

async function handle(job) {
  const { id, name, data, log } = job;
  for (let note = ''; ;) {
    const action = await ask('/job', { id, name, data: Number(data), text: String(data), note });
    for (const line of action.lines ?? []) log(line);
    if (action.do === 'return') return action.value ?? undefined;
    if (action.do === 'returnNaN') return NaN;
    note = await actions[action.do](job, action);
  }
}

async function collect(items, member) {
  const ids = [];
  for await (const item of items) ids.push(item[member]);
  return { ids };
}

const producerOf = (queue, name) => (name ? queue.named(name) : queue);

const commands = {
  declare: (queue, { jobs, options }) => queue.declare({ jobs, ...options }),
  async push(queue, { payloads, partition, name, headers }) {
    const handles = await Promise.all(payloads.map((data) => producerOf(queue, name).push(data, { partition, headers })));
    return { ids: handles.map(({ id }) => id) };
  },
  async enqueue(queue, { payloads, partition, name, jobId, ms, replace }) {
    const options = { id: jobId, partition, delayMs: ms, replace };
    const handles = await Promise.all(payloads.map((data) => producerOf(queue, name).push(data, options)));
    return { duplicates: handles.map(({ duplicate }) => duplicate) };
  },
  async history(queue, { id }) {
    const { history = [] } = await queue.job(id).status({ history: true });
    const textsOf = ({ attempt, outcome, error, log = [] }) =>
      [`${attempt} ${outcome} ${Boolean(error)}`, ...log.map(({ line }) => line)];
    return { texts: history.flatMap(textsOf) };
  },
  async find(queue, { id }) {
    const { jobs } = await queend.findJobs(id);
    return { texts: jobs.map((job) => `${job.queue} ${job.partition} ${job.state}`) };
  },
  timer(queue, { id, jobId, payloads, ms = 0, name, headers, priority, ttlSeconds }) {
    return producerOf(queue, name).schedule(id, payloads[0], { id: jobId, delayMs: ms, headers, priority, ttlSeconds });
  },
  transaction: (queue, { payloads, id, ms = 0 }) => queend.transaction({
    push: payloads.map((data) => queue.message(data)),
    kv: [count],
    timers: [queue.timer(id, payloads[0], { delayMs: ms })],
  }),
  async result(queue, { id }) {
    try {
      return { state: 'completed', result: await queue.job(id).result() };
    } catch (error) {
      if (error instanceof NotCompleted) return { state: error.job.state };
      throw error;
    }
  },
  results: async (queue, { ids }) => void await Promise.all(ids.map((id) => queue.job(id).result())),
  cancel: async (queue, { id }) => void await queue.job(id).cancel(),
  retry: async (queue, { id }) => void await queue.job(id).retry(),
  delete: (queue, { id }) => queue.job(id).delete(),
  list: (queue, { state }) => collect(queue.list(state), 'id'),
  deadLetters: (queue) => collect(queue.deadLetters.list(), 'jobId'),
  retryDeadLetters: async (queue) => void await queue.deadLetters.retryAll(),
  deleteDeadLetters: async (queue) => void await queue.deadLetters.deleteAll(),
  async lock(queue, { id, ttlSeconds }) {
    await queend.withLock(id, { ttlSeconds }, ({ guard, signal }) => handle({ id, data: 0, guard, signal }));
  },
  async work(queue, { concurrency, leaseSeconds, names }) {
    const handlers = names?.map(({ name, ...options }) => queue.named(name).handler(handle, options));
    worker = queue.work(handlers ?? handle, { concurrency, leaseSeconds, onError: report });
    worker.done.catch(() => {}); // the command `ended` asks for it
  },
  ended: () => worker.done,
  reports: async () => ({ texts: reports }),
  stop: () => worker.stop(),
};

for (let answer; ;) {
  const command = await ask('/next', answer ?? {});
  const queue = queend[command.jobs ? 'jobs' : 'queue'](command.queue, { group: command.group });
  answer = await commands[command.do](queue, command).catch((error) => ({ error: String(error) }));
}
