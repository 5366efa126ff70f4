import assert from 'node:assert/strict';
import { test } from 'node:test';
import { context, propagation, trace } from '@opentelemetry/api';
import { AsyncLocalStorageContextManager } from '@opentelemetry/context-async-hooks';
import { CompositePropagator, W3CBaggagePropagator, W3CTraceContextPropagator } from '@opentelemetry/core';
import { Queend } from 'queend';
import { start } from './rig.js';

context.setGlobalContextManager(new AsyncLocalStorageContextManager());
propagation.setGlobalPropagator(new CompositePropagator({ propagators: [new W3CTraceContextPropagator(), new W3CBaggagePropagator()] }));

const parent = (digit: string) => `00-${digit.repeat(32)}-${digit.repeat(16)}-01`;

function during<T>(digit: string, run: () => T): T {
  const headers = { traceparent: parent(digit), tracestate: `of=${digit}`, baggage: 'user=ann' };
  return context.with(propagation.extract(context.active(), headers), run);
}

test('a handler and its generator run in the trace of their push, or in none', async (t) => {
  const { queend, working } = await start(t);
  const queue = queend.jobs('q');
  during('a', () => queue.work(function* () {
    yield trace.getSpanContext(context.active())?.traceId[0] ?? 'none';
    yield propagation.getBaggage(context.active()) !== undefined;
  }, working));
  assert.deepEqual(await (await during('b', () => queue.push(1))).result(), ['b', false]);
  assert.deepEqual(await (await queue.push(1)).result(), ['none', false]);
});

test('a message gets traceparent and tracestate as a pair, and no baggage', () => {
  const headersOf = (headers = {}) => during('a', () => new Queend().jobs('q').message(1, { headers }).headers);
  assert.deepEqual(headersOf(), { traceparent: parent('a'), tracestate: 'of=a' });
  assert.deepEqual(headersOf({ tracestate: 'of=b' }), headersOf());
  assert.deepEqual(headersOf({ traceparent: parent('b') }), { traceparent: parent('b') });
});
