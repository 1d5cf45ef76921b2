/** The panel beside the policy form, which shows the broker's preview while the form is filled in. */
import { html, cx, useState, useEffect } from '../core/dom.js';
import { at, get, query } from '../core/api.js';
import { count, plural } from '../core/format.js';
import { policyZones } from '../domain/zones.js';
import { Note, ErrorNote } from '../ui/parts.js';
import { attempt } from '../ui/dialog.js';
import { useFindings } from '../ui/findings.js';
import { previewOf, Notes, Fixes, Objects } from '../ui/change-preview.js';
import { settingOf, objectsText, changesAnother, draftAfter, savePolicy } from './policy-actions.js';

const typing = 250; // ms after the last keystroke before the broker is asked

// A name decides a tie, so a draft without one has no outcome yet.
const isComplete = (draft) => draft.name !== '' && Object.keys(draft.definition || {}).length > 0;

// usePreview returns the broker's answer for a draft. Until that arrives it returns the previous one, marked as outdated.
function usePreview(path, draft, version) {
  const key = JSON.stringify([draft, version]);
  const [state, set] = useState({ key: '', data: null, error: null, change: null });
  useEffect(() => {
    if (!draft.pattern || !draft.vhost) { set({ key, data: null, error: null, change: null }); return undefined; }
    const abort = new AbortController();
    const change = isComplete(draft) ? settingOf(path, draft) : null;
    const matches = at('preview', 'pattern', draft.vhost) + query({ pattern: draft.pattern, 'apply-to': draft['apply-to'] });
    const timer = setTimeout(async () => {
      try {
        const data = await (change ? previewOf(change, {}, abort.signal) : get(matches, { signal: abort.signal }));
        set({ key, data, error: null, change });
      } catch (error) {
        if (error.name !== 'AbortError') set({ key, data: null, error, change: null });
      }
    }, typing);
    return () => { clearTimeout(timer); abort.abort(); };
  }, [key]);
  return { ...state, outdated: state.key !== key };
}

/**
 * @param {{path: string, draft: Record<string, any>, all: Record<string, any>[], adopt: (policy: Record<string, any>) => void}} props
 * all lists the existing policies, so that the preview follows their changes; adopt puts a fixed policy into the form
 */
export function PolicyPreview({ path, draft, all, adopt }) {
  const { key, data, error, change, outdated } = usePreview(path, draft, all.filter((p) => p.vhost === draft.vhost));
  const changeAnother = async ({ action }) => { // the fix on the screen holds that policy as it was at the last preview
    const fix = (await previewOf(change)).fixes.find((fresh) => fresh.action === action);
    if (!fix) throw new Error('The policies have changed, and this is no longer offered');
    const saved = await savePolicy(path, fix.policy);
    if (saved) adopt(draftAfter(fix, draft));
  };
  const choose = (fix) => (changesAnother(fix) ? attempt(() => changeAnother(fix)) : adopt(fix.policy));
  return html`
    <aside class=${cx('preview', outdated && 'outdated')} aria-label="Preview" aria-live="polite" aria-busy=${String(outdated)}>
      <h3>Before you save</h3>
      ${draft.pattern === '' && html`<p class="muted">Type a pattern to see which queues and exchanges it matches.</p>`}
      ${error && html`<${ErrorNote} error=${error} />`}
      ${data && html`<${Matches} preview=${data} />`}
      ${data && !change && html`<p class="muted">Give the policy a name and complete its settings to see their effect.</p>`}
      <${Zones} definition=${draft.definition} />
      ${change && html`
        ${data.warnings.map((w) => html`<${Note} key=${w} tone="bad" title=${w} />`)}
        <${Notes} notes=${data.notes} />
        <${Fixes} fixes=${data.fixes} choose=${choose} disabled=${outdated} />
        <${Totals} preview=${data} />
        <${Objects} key=${key} change=${change} first=${data} />`}
    </aside>`;
}

const total = (preview, what) => preview.queues[what] + preview.exchanges[what];

function Matches({ preview }) {
  const n = total(preview, 'matched');
  return html`
    <p><b>${count(n)}</b> ${n === 1 ? 'object matches' : 'objects match'} now: ${objectsText(preview, 'matched') || 'nothing'}.</p>
    ${n === 0 && html`<p class="muted">The policy is also for objects that are declared later.</p>`}`;
}

function Totals({ preview }) {
  const left = total(preview, 'leaves_policy');
  const changed = total(preview, 'changes') - left;
  return html`
    ${changed > 0 && html`<p class="strong">${plural(changed, 'object')} will change</p>`}
    ${left > 0 && html`<p class="strong">${plural(left, 'object')} will no longer have it</p>`}
    ${changed + left === 0 && total(preview, 'matched') > 0 && html`<p class="strong">Saving changes nothing on ${total(preview, 'matched') === 1 ? 'it' : 'them'}.</p>`}`;
}

function Zones({ definition }) {
  const words = policyZones(definition ?? {}, useFindings().cluster.data?.nodes || []);
  return words && html`<p>${words}</p>`;
}
