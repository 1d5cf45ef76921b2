/** Saves and deletes policies. Each asks the broker first what the change will do. */
import { at, put } from '../core/api.js';
import { del } from '../core/deletion.js';
import { refresh } from '../core/poll.js';
import { patchQuery } from '../core/router.js';
import { plural } from '../core/format.js';
import { attempt, say } from '../ui/dialog.js';
import { previewOf, confirmChange } from '../ui/change-preview.js';

/**
 * The change that sets a policy.
 * @param {string} path policies or operator-policies @param {Record<string, any>} policy
 * @returns {import('../ui/change-preview.js').Change}
 */
export const settingOf = (path, { vhost, name, pattern, definition, priority, 'apply-to': applyTo }) => ({
  path: at(path, vhost, name), body: { pattern, definition, priority, 'apply-to': applyTo },
});

/** Puts one of a preview's totals into words, as in “2 queues and 1 exchange”, or returns '' for none. @param {Record<string, any>} preview @param {string} what */
export const objectsText = ({ queues, exchanges }, what) => [
  queues[what] && plural(queues[what], 'queue'), exchanges[what] && plural(exchanges[what], 'exchange'),
].filter(Boolean).join(' and ');

// reachText says where a policy that has just been saved applies.
function reachText(preview) {
  const [governed, passed] = [objectsText(preview, 'governed'), objectsText(preview, 'not_governed')];
  if (!passed) return governed ? `It applies to ${governed}.` : 'It matches nothing yet.';
  return `${governed ? `It applies to ${governed}, but not` : 'It does not apply'} to ${passed} that it matches.`;
}

/** Whether a fix changes another policy, and so does not take the place of the one that was previewed. @param {Record<string, any>} fix */
export const changesAnother = (fix) => fix.kind === 'add_mirroring';

/** What a fix makes of the policy that was previewed. @param {Record<string, any>} fix @param {Record<string, any>} draft */
export const draftAfter = (fix, draft) => (changesAnother(fix) ? { ...draft, priority: fix.priority ?? draft.priority } : fix.policy);

/**
 * Saves a policy. If that costs replicas or messages it asks first, and the user may choose a fix instead.
 * @param {string} path policies or operator-policies @param {Record<string, any>} policy
 * @param {{adopt?: (fixed: Record<string, any>) => void, store?: (change: import('../ui/change-preview.js').Change) => Promise<*>}} [form]
 * adopt learns of each fix that is chosen; store sends the change with the version that the form shows
 * @returns {Promise<boolean>} whether it was saved
 */
export async function savePolicy(path, policy, form = {}) {
  const change = settingOf(path, policy);
  const preview = await previewOf(change); // never the one on the screen, which may be old
  const run = () => (form.store ? form.store(change) : put(change.path, change.body));
  if (preview.warnings.length === 0) {
    await run();
  } else {
    const { done, fix } = await confirmChange(change, preview, { title: `Save the policy “${policy.name}”?`, action: 'Save anyway', run });
    if (fix && changesAnother(fix)) {
      const saved = await savePolicy(path, fix.policy);
      if (!saved) return false;
    }
    if (fix) {
      const fixed = draftAfter(fix, policy);
      form.adopt?.(fixed);
      return savePolicy(path, fixed, form);
    }
    if (!done) return false;
  }
  say(`Policy “${policy.name}” saved`, reachText(preview));
  refresh();
  return true;
}

/** Asks whether to delete a policy, and deletes it. @param {{path: string, one: string}} sort @param {Record<string, any>} p */
export const deletePolicy = (sort, p) => attempt(async () => {
  const path = at(sort.path, p.vhost, p.name);
  const change = { path: `${path}/deletion` };
  const preview = await previewOf(change);
  const governed = objectsText(preview, 'leaves_policy');
  await confirmChange(change, preview, {
    title: `Delete the ${sort.one} “${p.name}”?`, action: 'Delete policy', isKept: true,
    text: `In the virtual host “${p.vhost}”, it applies to ${governed || 'nothing'} now.`,
    run: () => del(path), said: `Policy “${p.name}” deleted`,
    next: () => { patchQuery({ edit: '', vhost: '' }); refresh(); },
  });
});
