import { openAction } from '../components/dialog.js';
import { call } from '../lib/api.js';
import { simplePlan } from './group.js';

export const beginTimeline = () => openAction({
  title: 'Begin a new timeline',
  confirm: 'Begin',
  plan: () => simplePlan(
    'This broker leaves its timeline to the other one, and uploads all its data to a new one. If the other broker should not run, stop it too.',
    call('post', '/api/v1/system/bucket/new-timeline', {}), 'Began a new timeline.'),
});

export const releaseHold = () => openAction({
  title: 'Release the hold',
  confirm: 'Release',
  danger: true,
  plan: () => simplePlan(
    'Retention removes the messages that are too old, and overdue timers fire at once. The hold cannot be put back.',
    call('post', '/api/v1/system/maintenance/release', {}), 'Released the hold.'),
});
