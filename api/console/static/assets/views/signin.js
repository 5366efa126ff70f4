import { field, input, valuesOf } from '../components/form.js';
import { banner, code } from '../components/page.js';
import { sentence } from '../components/states.js';
import { h, show } from '../lib/dom.js';
import { setToken } from '../lib/session.js';

/**
 * @param {string} refusal why the broker refused the last token, or empty
 * @param {() => unknown} onToken
 */
export function signInView(refusal, onToken) {
  document.title = 'Sign in · queend';
  const problem = h('div', { role: 'alert' }, refusal !== '' && banner('problem', `The broker refused the token: ${sentence(refusal)}`));

  /** @param {SubmitEvent} event */
  function onsubmit(event) {
    event.preventDefault();
    const token = valuesOf(form).token.trim().replace(/^Bearer\s+/i, '');
    if (!/^[\w.=-]+$/.test(token)) {
      show(problem, banner('problem', 'That is not a token. A token has only letters, digits, dots, dashes and underscores.'));
      return;
    }
    setToken(token);
    onToken();
  }

  const form = h('form', { class: 'card stack sign-in', onsubmit },
    h('h1', {}, 'Sign in'),
    h('p', {}, 'This broker needs a token. The console can do exactly what your token can, and forgets it when you close this tab.'),
    problem,
    field('Token', input('token', { type: 'password', required: true })),
    h('button', { class: 'button primary' }, 'Sign in'),
    h('p', { class: 'note' }, 'Your identity provider issues tokens. With the broker’s secret, ', code('queend token'), ' makes one.'));
  return form;
}
