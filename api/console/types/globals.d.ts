// The types that the console's modules share. Those of the API are generated from openapi.json, so
// the type checker reports any use of a route or a member that the broker does not have.
import type { paths } from './openapi.generated.js';

type JSONOf<R> = R extends { content: { 'application/json': infer Body } } ? Body : never;

declare global {
  type Method = 'get' | 'post' | 'put' | 'delete';
  type Path = keyof paths;

  /** The body of a route's successful response. */
  type Answer<P extends Path, M extends Method = 'get'> = paths[P][M] extends { responses: infer R }
    ? JSONOf<R[keyof R & (200 | 201)]>
    : never;

  /** Values for the placeholders of a path. The others go into the query, unless they are empty. */
  type Params = Record<string, string | number | boolean | null | undefined>;

  /** A request that can be sent, or shown as a curl command. */
  interface Call<Result = unknown> {
    method: string;
    url: string;
    body?: string;
    /** A header that makes the broker refuse a change if its subject is no longer as it was read. */
    condition?: [name: string, value: string];
    /** Never set. It carries the type of the response. */
    result?: Result;
  }

  type Child = Node | string | number | false | null | undefined | Child[];

  /** What a view gets. The signal is aborted when the user leaves it. */
  interface Page {
    signal: AbortSignal;
    params: URLSearchParams;
  }

  type Backlog = Answer<'/api/v1/backlog'>;
  type QueueBacklog = Backlog['queues'][number];
  type GroupBacklog = QueueBacklog['groups'][number];
  type Finding = Answer<'/api/v1/consumer-groups/{group}/queues/{queue}/diagnosis'>['findings'][number];
  type GroupPartition = Answer<'/api/v1/consumer-groups/{group}/queues/{queue}/partitions'>['partitions'][number];
  type Flow = Answer<'/api/v1/consumer-groups/{group}/queues/{queue}/flow'>;
  type FlowKey = Answer<'/api/v1/consumer-groups/{group}/queues/{queue}/flow/keys'>['keys'][number];
  type KeyLimits = NonNullable<Flow['perKey']>;
  type ListedMessage = Answer<'/api/v1/messages'>['messages'][number];
  type Job = Answer<'/api/v1/jobs/{queue}/{txn}'>;
  type Journal = Answer<'/api/v1/jobs/{queue}/{txn}/journal'>;
  type JournalEntry = Journal['entries'][number];
  type DeadLetter = Answer<'/api/v1/dlq'>['messages'][number];
  type Timer = NonNullable<Answer<'/api/v1/timers/{queue}'>['rows']>[number];
  type KVRow = Answer<'/api/v1/resources/kv/list', 'post'>['rows'][number];
  type Cluster = Answer<'/api/v1/raft/members'>;
  type Member = Cluster['members'][number];

  /** A consumer group on a queue. */
  type GroupOnQueue = { queue: string; group: string };
}
