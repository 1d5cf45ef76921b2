/** Mutes a finding for a time, for all users. */
import { html } from '../core/dom.js';
import { at, put, request } from '../core/api.js';
import { may } from '../core/session.js';
import { refresh } from '../core/poll.js';
import { span } from '../core/format.js';
import { Form, Field, Select, useForm } from './forms.js';
import { Dialog, ask, attempt, say } from './dialog.js';

const lengths = [1, 8, 24, 7 * 24, 30 * 24].map((hours) => [String(hours * 3600), span(hours * 3_600_000)]);

const pathOf = (f) => at('health', 'mutes', f.id);

// changed moves the focus too, because the finding's button is about to go.
function changed() {
  refresh();
  document.getElementById('page-title')?.focus({ preventScroll: true });
}

function MuteDialog({ finding, done }) {
  const [f, on] = useForm({ seconds: lengths[0][0], reason: '' });
  const send = async () => {
    await put(pathOf(finding), { seconds: Number(f.seconds), reason: f.reason });
    done(true);
    say(`Muted for ${span(f.seconds * 1000)}`, 'The Health page still lists it.');
    changed();
  };
  return html`
    <${Dialog} title="Mute this finding?" done=${done}>
      <${Form} send=${send} button="Mute" cols=${false} extra=${html`<button type="button" class="btn" onClick=${() => done(false)}>Cancel</button>`}>
        <p class="break">${finding.name && html`<b>${finding.name}</b>: `}${finding.summary}.</p>
        <${Select} label="For" value=${f.seconds} set=${on('seconds')} options=${lengths} autofocus hint="Meanwhile it is not counted or announced, for any user." />
        <${Field} label="Reason" value=${f.reason} set=${on('reason')} hint="Optional. The audit trail records it." />
      <//>
    <//>`;
}

async function unmute(finding) {
  await attempt(() => request('DELETE', pathOf(finding)), 'Unmuted');
  changed();
}

/** Mutes or unmutes, if the user may. @param {{finding: Record<string, any>}} props */
export function MuteButton({ finding: f }) {
  const verb = f.muted_until ? 'Unmute' : 'Mute';
  return (f.vhost ? may.makePolicies() : may.administer()) && html`
    <button type="button" class="btn quiet small" aria-label=${`${verb}: ${[f.name || f.user || f.node, f.label].filter(Boolean).join(', ')}`}
      onClick=${() => (f.muted_until ? unmute(f) : ask(MuteDialog, { finding: f }))}>${verb}</button>`;
}
