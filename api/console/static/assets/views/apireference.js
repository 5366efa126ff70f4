// The routes of the broker, from its own OpenAPI document.

import { filters } from '../components/form.js';
import { markdown } from '../components/markdown.js';
import { card, code, facts, link, note } from '../components/page.js';
import { snippet } from '../components/snippet.js';
import { empty } from '../components/states.js';
import { baseURL, get } from '../lib/api.js';
import { curlOf } from '../lib/curl.js';
import { h } from '../lib/dom.js';
import { Source } from '../lib/source.js';

/**
 * The parts of OpenAPI that the broker's document uses.
 * @typedef {{$ref?: string, type?: string, nullable?: boolean, enum?: unknown[], items?: Schema, allOf?: Schema[], oneOf?: Schema[], anyOf?: Schema[],
 *   properties?: Record<string, Schema>, required?: string[]}} Schema
 * @typedef {{content?: Record<string, {schema?: Schema}>}} Body
 * @typedef {{description: string, tags: string[], 'x-roles'?: string[], parameters?: {name: string, in: string}[], requestBody?: Body,
 *   responses: Record<string, Body>}} Operation
 * @typedef {{paths: Record<string, Record<string, Operation>>, components: {schemas: Record<string, Schema>}}} OpenAPI
 */

/** @param {Page} page */
export function apiTab(page) {
  const source = new Source(page, async (signal) => /** @type {OpenAPI} */ (/** @type {unknown} */ (await get('/openapi.json', {}, signal))));
  return [
    h('div', { class: 'row' }, filters(page, { refresh: () => source.redraw() }, [{ name: 'text', label: 'Filter the routes' }]), link('openapi.json', 'openapi.json')),
    source.view((api) => {
      const text = page.params.get('text')?.toLowerCase() ?? '';
      const routes = Object.entries(api.paths)
        .flatMap(([path, methods]) => Object.entries(methods).map(([method, operation]) => ({ method: method.toUpperCase(), path, operation })))
        .filter(({ method, path, operation }) => `${method} ${path} ${operation.description}`.toLowerCase().includes(text));
      const sections = [...new Set(routes.map(({ operation }) => operation.tags[0]))].sort();
      return routes.length === 0 ? empty('No route matches') : sections.map((section) =>
        card(section, null, routes.filter(({ operation }) => operation.tags[0] === section).map((route) => routeView(api, route))));
    }),
  ];
}

/**
 * @param {OpenAPI} api
 * @param {{method: string, path: string, operation: Operation}} route
 */
function routeView(api, { method, path, operation }) {
  /** @param {Body | undefined} body */
  const shape = (body) => {
    const schema = body?.content?.['application/json']?.schema;
    return schema && h('pre', {}, outline(api, schema, ''));
  };
  const query = (operation.parameters ?? []).filter((p) => p.in === 'query').map(({ name }, i) => [i > 0 && ', ', code(name)]);
  const [summary] = operation.description.split(/(?<=\.)\s/);
  return h('details', { class: 'route', 'data-key': `${method} ${path}` },
    h('summary', {}, h('span', { class: `method ${method.toLowerCase()}` }, method), code(path), h('span', { class: 'line note' }, markdown(summary))),
    h('div', { class: 'stack' },
      h('p', {}, markdown(operation.description)),
      facts([
        ['Roles', operation['x-roles']?.join(', ') || note('none needed')],
        ['Parameters', query.length > 0 ? query : null],
        ['Body', shape(operation.requestBody)],
        ['Response', shape(operation.responses[200] ?? operation.responses[201])],
      ]),
      snippet(curlOf({ method, url: baseURL + path.slice(1).replace(/\{(\w+)\}/g, (_, name) => name.toUpperCase()), body: operation.requestBody && '{}' }))));
}

/**
 * Writes a schema the way TypeScript would write its type.
 * @param {OpenAPI} api
 * @param {Schema} schema
 * @param {string} indent
 * @returns {string}
 */
function outline(api, schema, indent) {
  const { $ref, type, nullable, items, properties, required = [] } = schema;
  const variants = schema.allOf ?? schema.oneOf ?? schema.anyOf;
  let text = type ?? 'any';
  if ($ref) text = outline(api, api.components.schemas[$ref.slice($ref.lastIndexOf('/') + 1)], indent);
  else if (variants) text = variants.map((variant) => outline(api, variant, indent)).join(' | ');
  else if (schema.enum) text = schema.enum.filter((value) => value !== null).map((value) => JSON.stringify(value)).join(' | ');
  else if (items) text = `[${outline(api, items, indent)}]`;
  else if (properties) {
    const inner = `${indent}  `;
    const lines = Object.entries(properties).map(([name, member]) => `${inner}${name}${required.includes(name) ? '' : '?'}: ${outline(api, member, inner)}\n`);
    text = `{\n${lines.join('')}${indent}}`;
  }
  return nullable && text !== 'any' ? `${text} | null` : text;
}
