import { once } from 'node:events';
import { createServer, request } from 'node:http';

/**
 * Serves a broker under a path prefix. The address stays the same when the broker restarts on
 * another port. While it is down, connections are cut, as they would be without a proxy.
 */
export async function startProxy(broker, prefix) {
  const server = createServer((incoming, outgoing) => {
    const { method, url, headers } = incoming;
    if (!url.startsWith(prefix)) return outgoing.writeHead(404).end();
    if (!broker.url) return outgoing.destroy();
    const forwarded = request(broker.url, { method, headers, path: url.slice(prefix.length - 1), agent: false }, (response) => {
      response.on('error', () => outgoing.destroy()).pipe(outgoing.writeHead(response.statusCode, response.headers));
    });
    incoming.pipe(forwarded.on('error', () => outgoing.destroy()));
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return { url: `http://127.0.0.1:${server.address().port}${prefix}`, close: () => server.close().closeAllConnections() };
}
