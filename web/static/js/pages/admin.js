/** The index of the administration pages. */
import { html } from '../core/dom.js';
import { may } from '../core/session.js';
import { href } from '../core/router.js';
import { Page, Card } from '../ui/parts.js';

/** @type {[path: string, name: string, words: string, shown: () => boolean][]} */
const parts = [
  ['users', 'Manage users', 'Who may log in, and with which permissions.', () => may.administer()],
  ['vhosts', 'Manage virtual hosts', 'Isolated namespaces in one broker, each with its own names, permissions and limits.', () => may.administer()],
  [
    'policies', 'Manage policies',
    'Settings for all queues and exchanges whose names match: mirroring, limits, TTLs, dead-lettering. They apply immediately.', () => true,
  ],
  ['operator-policies', 'Manage operator policies', 'Limits that the operator enforces on queues, regardless of their own settings.', () => true],
  ['links', 'Manage links', 'Shovels and federation, which move messages between brokers.', () => may.monitor() || may.makePolicies()],
  ['limits', 'Manage limits', 'The maximum number of connections, channels and queues, and quotas for size and rate.', () => true],
  ['definitions', 'Export and import definitions', 'Everything except messages in one file, for backups, migration or comparison.', () => may.administer()],
  ['audit', 'Search the audit trail', 'Who changed what, and who was denied.', () => may.administer()],
  ['feature-flags', 'See feature flags', 'The features of this version, and which are enabled.', () => may.administer()],
];

/** The page. */
export const Admin = () => html`
  <${Page} title="Admin" lead=${may.administer() ? undefined : 'What your user may see and change. An administrator sees more.'}>
    <div class="grid three">${parts.filter(([, , , shown]) => shown()).map(([to, name, words]) => html`
      <${Card} key=${to}><span></span><h2><a href=${href([to])}>${name}</a></h2><p class="muted">${words}</p><//>`)}</div>
  <//>`;
