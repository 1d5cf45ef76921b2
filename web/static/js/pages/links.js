/** Shovels and federation links: their state, and the forms that create them. */
import { html, cx, useMemo, useRef } from '../core/dom.js';
import { at, request } from '../core/api.js';
import { del } from '../core/deletion.js';
import { may } from '../core/session.js';
import { usePoll, refresh } from '../core/poll.js';
import { count, rate, time } from '../core/format.js';
import { Page, Card, Fold, Loaded, Empty, State, Note, Badge } from '../ui/parts.js';
import { SmallTable } from '../ui/table.js';
import { attempt, confirm, say, useOneAtATime } from '../ui/dialog.js';
import { confirmChange, previewOf } from '../ui/change-preview.js';
import { useScope } from '../ui/shell.js';
import { FindingNotes, pageOf } from '../ui/finding-notes.js';
import { AddShovel, AddUpstream, editLink } from './link-forms.js';

const isShovel = (l) => l.kind === 'shovel';
const nameOf = (l) => (isShovel(l) ? l.name : `${l.details.exchange ?? l.details.queue} from ${l.details.upstream}`);
const keyOf = (l) => JSON.stringify([l.kind, l.vhost, l.name, l.static && l.node]);

/** Whether an HTTP shovel's last request has failed. @param {{details: Record<string,string>}} link */
const wasRefused = ({ details }) => Boolean(details.last_answer) && !/^2\d\d\b/.test(details.last_answer);

// stateOf calls a shovel failing while it tries a message again, or if its endpoint has not accepted any message yet.
function stateOf(l) {
  if (l.state !== 'running') return l.state;
  if (l.blocked) return 'blocked';
  return wasRefused(l) && (l.counters.failing_attempts > 0 || !l.counters.forwarded) ? 'failing' : l.state;
}

// withoutLogin hides the passwords in a URI, which are before the host and in the query.
const withoutLogin = (uri) => String(uri).replace(/\/\/.*@/s, '//').replace(/\?.*/s, '');
const place = (uri) => (/^amqps?:\/\/(\/|$)/.test(uri) ? `this cluster, ${uri}` : uri);

function resource(queue, exchange, address) {
  if (address) return `address ${address}`;
  if (queue !== undefined) return `queue ${queue}`;
  return exchange === undefined ? 'each message’s own exchange' : `exchange ${exchange || '(default)'}`;
}

// endsOf returns a link's source and destination, each as [resource, broker]. An invalid shovel has neither.
function endsOf({ kind, details: d }) {
  if (kind !== 'shovel') return [[resource(d.upstream_queue, d.upstream_exchange), place(d.uri)], [resource(d.queue, d.exchange), 'this cluster']];
  if (!d.src_uri) return [[], []];
  const destination = d.dest_protocol === 'http' ? 'HTTP endpoint' : resource(d.dest_queue, d.dest_exchange, d.dest_address);
  return [[resource(d.src_queue, d.src_exchange, d.src_address), place(d.src_uri)], [destination, place(d.dest_uri)]];
}

/** @param {string[]} lines */
const twoLines = ([first, second]) => html`
  <span class="clip narrow wrapped" title=${first}>${first}</span><span class="sub wraps">${second}</span>`;

const kindOf = (l) => (isShovel(l) ? `${l.static ? 'static ' : ''}shovel` : 'federation');
const onNode = (l) => html`<span class="sub narrow" title=${l.node}>on ${l.node}</span>`;
const lastError = (l) => html`<span class="sub wraps last-error" title=${time(l.error_at)}>${l.error}</span>`;

/** The broker counts a message that reaches no queue as forwarded too. @param {{counters: Record<string,number>}} link */
const moved = ({ counters }) => Math.max(0, (counters.forwarded || 0) - (counters.unroutable || 0));

/** @param {{counters: Record<string,number>}} link */
const unroutable = ({ counters }) => counters.unroutable > 0 && html`
  <span class="sub" title="The destination had no queue for these messages. They were dropped, or dead-lettered at the source.">
    <${Badge} tone="warn">${count(counters.unroutable)} unroutable<//>
  </span>`;

/** @param {{details: Record<string,string>, counters: Record<string,number>}} link */
const lastAnswer = ({ details, counters }) => details.last_answer && html`
  <span class=${cx('sub wraps last-error', wasRefused({ details }) && 'refused')} title=${time(counters.last_answer_at)}>
    Last answer: ${details.last_answer}
  </span>`;

/** What a link has sent again, or has set aside. @param {{counters: Record<string,number>}} link */
function setbacks({ counters }) {
  const retries = (counters.retries || 0) + (counters.refused || 0);
  return html`
    ${retries > 0 && html`<span class="sub">${count(retries)} ${retries === 1 ? 'retry' : 'retries'}</span>`}
    ${counters.dead_lettered > 0 && html`<span class="sub"><${Badge} tone="warn">${count(counters.dead_lettered)} dead-lettered<//></span>`}`;
}

// useRates returns each link's messages per second between the last two responses.
function useRates(links) {
  const last = useRef({ at: 0, counts: new Map(), rates: new Map() });
  return useMemo(() => {
    const now = performance.now();
    const before = last.current;
    if (now - before.at < 500 && before.counts.size > 0) return before.rates; // too short to tell
    const counts = new Map((links || []).map((l) => [keyOf(l), l.counters.forwarded]));
    const rates = new Map([...counts].filter(([key, n]) => n >= before.counts.get(key))
      .map(([key, n]) => [key, (1000 * (n - before.counts.get(key))) / (now - before.at)]));
    last.current = { at: now, counts, rates };
    return rates;
  }, [links]);
}

/** The page. */
export function Links() {
  const { vhost } = useScope();
  return html`
    <${Page} title="Links" lead="Shovels and federation links move messages between brokers or virtual hosts. A shovel can also post them to a webhook.">
      ${may.monitor() ? html`<${Running} vhost=${vhost} />` : html`<${Note}>The state of links is shown to users with the tag monitoring or administrator.<//>`}
      ${may.makePolicies() && html`
        <${Fold} id="add-shovel" title="Add a shovel" open=${false}><${AddShovel} /><//>
        <${Upstreams} vhost=${vhost} />
        <${Fold} id="add-upstream" title="Add an upstream" open=${false}><${AddUpstream} /><//>`}
    <//>`;
}

function Running({ vhost }) {
  const { several, clustered } = useScope();
  const poll = usePoll(vhost ? at('links', vhost) : '/links');
  const rates = useRates(poll.data);
  const columns = [
    { id: 'name', label: 'Link', by: nameOf, cell: (l) => html`${twoLines([nameOf(l), kindOf(l)])}${clustered && l.node && onNode(l)}` },
    several && { id: 'vhost', label: 'Virtual host', by: (l) => l.vhost || '', cell: (l) => l.vhost },
    { id: 'from', label: 'From', cell: (l) => twoLines(endsOf(l)[0]) },
    { id: 'to', label: 'To', cell: (l) => twoLines(endsOf(l)[1]) },
    { id: 'state', label: 'State and last error', by: stateOf, cell: (l) => html`<${State} state=${stateOf(l)} />${l.error && lastError(l)}${lastAnswer(l)}` },
    { id: 'rate', label: 'Rate', num: true, by: (l) => rates.get(keyOf(l)) || 0, cell: (l) => rate(rates.get(keyOf(l))) },
    { id: 'moved', label: 'Moved', num: true, by: moved, cell: (l) => html`${count(moved(l))}${setbacks(l)}${unroutable(l)}` },
    may.makePolicies() && { id: 'act', label: '', act: true, cell: (l) => !l.static && html`<${Actions} link=${l} />` },
  ].filter(Boolean);
  return html`
    <${FindingNotes} about=${(f) => pageOf(f) === 'links'} />
    <${Card} title="Shovels and federation links" flush>
      <${Loaded} poll=${poll}>${(links) => html`
        <${SmallTable} label="All links" columns=${columns} rows=${links} keyOf=${keyOf} stacks
          empty=${html`<${Empty} title="No links">Add a shovel, or an upstream and a policy that uses it.<//>`} />`}<//>
    <//>`;
}

// Actions has no Delete for a federation link, which goes with its upstream or policy.
function Actions({ link }) {
  const { vhost, name } = link;
  const path = isShovel(link) ? at('shovels', 'vhost', vhost, name) : at('federation-links', 'vhost', vhost, link.details.id, link.node || 'none');
  const restart = async () => {
    await attempt(() => request('DELETE', `${path}/restart`), isShovel(link) ? 'Shovel restarted' : 'Link restarted');
    refresh();
  };
  const deletion = { path: at('shovels', vhost, name, 'deletion') };
  const remove = useOneAtATime(() => attempt(async () => confirmChange(deletion, await previewOf(deletion), {
    title: 'Delete this shovel?', text: `The shovel “${name}” stops. The queues and exchanges that it connects stay.`,
    action: 'Delete shovel', isKept: true, run: () => del(path), next: refresh,
  })));
  const isPaused = link.state === 'paused';
  const pause = async () => {
    const change = { path: at('shovels', vhost, name, 'pause') };
    const preview = await previewOf(change);
    const run = () => request('PUT', `${path}/pause`);
    if (preview.warnings.length > 0) {
      await confirmChange(change, preview, { title: 'Pause this shovel?', action: 'Pause shovel', run, said: 'Shovel paused' });
    } else {
      await run();
      say('Shovel paused');
    }
  };
  const toggle = useOneAtATime(async () => {
    await (isPaused ? attempt(() => request('PUT', `${path}/resume`), 'Shovel resumed') : attempt(pause));
    refresh();
  });
  const verb = isPaused ? 'Resume' : 'Pause';
  return html`
    <div class="own-line link-actions">
      ${isShovel(link) && html`<button type="button" class="btn small" aria-label=${`Edit ${name}`} onClick=${() => editLink('shovel', vhost, name)}>Edit</button>`}
      ${isShovel(link) && html`<button type="button" class="btn small" aria-label=${`${verb} ${name}`} onClick=${toggle}>${verb}</button>`}
      ${!(isShovel(link) && isPaused) && html`<button type="button" class="btn small" aria-label=${`Restart ${nameOf(link)}`} onClick=${restart}>Restart</button>`}
      ${isShovel(link) && html`<button type="button" class="btn danger small" aria-label=${`Delete ${name}`} onClick=${remove}>Delete</button>`}
    </div>`;
}

function Upstreams({ vhost }) {
  const { several } = useScope();
  const poll = usePoll(at('parameters', 'federation-upstream', ...(vhost ? [vhost] : [])));
  const remove = (u) => confirm({
    title: 'Delete this upstream?', lost: [`The links to “${u.name}”, and the messages that wait for them on that broker`],
    text: 'If the bin is on, an undo brings back the upstream, but not the messages.',
    action: 'Delete upstream', run: () => del(at('parameters', 'federation-upstream', u.vhost, u.name)), next: refresh,
  });
  const columns = [
    { id: 'name', label: 'Upstream', by: (u) => u.name, cell: (u) => html`<span class="clip">${u.name}</span>` },
    several && { id: 'vhost', label: 'Virtual host', by: (u) => u.vhost, cell: (u) => u.vhost },
    { id: 'uri', label: 'Broker', cell: (u) => html`<span class="clip wrapped">${[u.value?.uri ?? []].flat().map(withoutLogin).join(', ')}</span>` },
    {
      id: 'act', label: '', act: true,
      cell: (u) => html`
        <div class="own-line link-actions">
          <button type="button" class="btn small" aria-label=${`Edit upstream ${u.name}`} onClick=${() => editLink('federation-upstream', u.vhost, u.name)}>Edit</button>
          <button type="button" class="btn danger small" aria-label=${`Delete upstream ${u.name}`} onClick=${() => remove(u)}>Delete</button>
        </div>`,
    },
  ].filter(Boolean);
  return html`
    <${Card} title="Federation upstreams" flush>
      <${Loaded} poll=${poll}>${(list) => html`
        <${SmallTable} label="All upstreams" columns=${columns} rows=${list} keyOf=${(u) => JSON.stringify([u.vhost, u.name])} stacks
          empty=${html`<${Empty} title="No upstreams">An upstream is a broker that federated exchanges and queues get messages from.<//>`} />`}<//>
    <//>`;
}
