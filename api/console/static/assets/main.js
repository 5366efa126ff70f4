// Starts the console: finds out who the caller is, and shows the view that the address names.

import { openPalette } from './components/palette.js';
import { empty, failure } from './components/states.js';
import { APIError, get } from './lib/api.js';
import { show } from './lib/dom.js';
import { currentRoute } from './lib/route.js';
import { identity, token } from './lib/session.js';
import { refreshAll } from './lib/source.js';
import { deadLettersView } from './views/deadletters.js';
import { groupView } from './views/group.js';
import { jobView } from './views/job.js';
import { messageView } from './views/message.js';
import { messagesView } from './views/messages.js';
import { overviewView } from './views/overview.js';
import { queueView } from './views/queue.js';
import { main, showShell } from './views/shell.js';
import { signInView } from './views/signin.js';
import { stateView } from './views/state.js';
import { systemView } from './views/system.js';
import { timerView } from './views/timer.js';
import { timersView } from './views/timers.js';

/**
 * @param {string[]} path
 * @param {Page} page
 */
function viewOf([section, ...rest], page) {
  if (section === '') return overviewView(page);
  if (section === 'queues' && rest.length === 3 && rest[1] === 'groups') return groupView(page, { queue: rest[0], group: rest[2] });
  if (section === 'queues' && rest.length === 3 && rest[1] === 'jobs') return jobView(page, rest[0], rest[2]);
  if (section === 'queues' && rest.length > 0) return queueView(page, rest[0], rest[1]);
  if (section === 'messages') return rest.length === 2 ? messageView(page, rest[0], rest[1]) : messagesView(page);
  if (section === 'dead-letters') return deadLettersView(page);
  if (section === 'timers') return rest.length === 2 ? timerView(page, rest[0], rest[1]) : timersView(page, rest[0]);
  if (section === 'state') return stateView(page, rest[0]);
  if (section === 'system') return systemView(page, rest[0]);
  return empty('There is no such page', 'Check the address, or press / to search.');
}

let shown = new AbortController();
let signedIn = false;

function leaveView() {
  shown.abort();
  shown = new AbortController();
  for (const dialog of document.querySelectorAll('dialog')) dialog.close();
}

function showView() {
  leaveView();
  const { path, params } = currentRoute();
  showShell(path[0]);
  show(main, viewOf(path, { signal: shown.signal, params }));
}

/** Asks the broker for the caller's rights, and the caller for a token if the broker wants one. */
async function start() {
  signedIn = false;
  leaveView();
  try {
    Object.assign(identity, await get('/api/v1/whoami', {}));
  } catch (thrown) {
    const error = /** @type {Error} */ (thrown);
    const refused = error instanceof APIError && error.status === 401;
    showShell();
    show(main, refused ? signInView(token() && error.message, start) : failure(error));
    if (refused) main.querySelector('input')?.focus();
    else setTimeout(start, 2000);
    return;
  }
  signedIn = true;
  showView();
}

addEventListener('hashchange', () => {
  if (!signedIn) return;
  showView();
  scrollTo(0, 0);
  if (!main.contains(document.activeElement)) main.focus({ preventScroll: true });
});

addEventListener('unauthorized', () => signedIn && start());

addEventListener('keydown', (event) => {
  const modified = event.ctrlKey || event.metaKey;
  const typing = event.target instanceof Element && event.target.matches('input, textarea, select');
  if (!signedIn || document.querySelector('dialog')) return;
  if (modified ? event.key === 'k' : event.key === '/' && !typing) {
    event.preventDefault();
    openPalette();
  } else if (event.key === 'r' && !modified && !typing && !event.repeat) {
    refreshAll();
  }
});

void start();
