// One attempt at a request, as a plain one or as a call on a multiplexed connection.

import type { IncomingHttpHeaders } from 'node:http';
import type { Signal } from './abort.js';

export interface Exchange {
  /** The part after /api/v1. */
  path: string;
  /** JSON text, which makes the request a POST unless it has a method. */
  body?: string;
  method?: 'PUT' | 'DELETE';
  signal?: Signal;
  /** Its response may bring leased jobs, so after an abort a multiplexed connection still waits a little for it. */
  claims?: boolean;
}

export const verbOf = ({ method, body }: Exchange) => method ?? (body === undefined ? 'GET' : 'POST');

/** An attempt that has not succeeded. */
export interface Failure {
  cause: Error;
  mayHaveEffect: boolean;
  retryAfterMs?: number;
}

export interface Response {
  status: number;
  headers: IncomingHttpHeaders;
  warnings: string[];
  text: string;
}

/** The longest silence of a connection that does not count as dead. */
export const SILENCE_MS = 30_000;
