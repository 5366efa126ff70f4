// The broker's environment variables. It masks the secret ones itself.

import { filters } from '../components/form.js';
import { markdown } from '../components/markdown.js';
import { card, code, note } from '../components/page.js';
import { empty } from '../components/states.js';
import { table } from '../components/table.js';
import { get } from '../lib/api.js';
import { h } from '../lib/dom.js';
import { Source } from '../lib/source.js';

/** @param {Page} page */
export function settingsTab(page) {
  const source = new Source(page, (signal) => get('/api/v1/system/settings', {}, signal));
  return card('Environment variables',
    filters(page, { refresh: () => source.redraw() }, [{ name: 'text', label: 'Filter' }]),
    source.view(({ settings }) => {
      const text = page.params.get('text')?.toLowerCase() ?? '';
      const shown = settings
        .map((s) => ({ ...s, value: JSON.parse(s.value) })) // the api module has left it as JSON
        .filter(({ name, description }) => `${name} ${description}`.toLowerCase().includes(text))
        .toSorted((a, b) => Number(b.isSet) - Number(a.isSet));
      return shown.length === 0 ? empty('No setting matches') : table('Settings', shown, [
        { title: 'Variable', style: 'wrap', cell: (s) => code(s.name) },
        { title: 'Value', style: 'wrap', cell: (s) => (s.isSet ? h('b', {}, code(s.value)) : note([s.value ? code(s.value) : 'not set', s.value && ' (default)'])) },
        { title: 'Meaning', style: 'prose wide', cell: (s) => markdown(s.description) },
      ]);
    }));
}
