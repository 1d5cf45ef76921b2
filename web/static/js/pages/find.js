/** The search of the Messages page, which covers queues, streams, delayed exchanges and the bin. */
import { html, useState, useEffect } from '../core/dom.js';
import { may } from '../core/session.js';
import { exchangeHref, href, patchQuery } from '../core/router.js';
import { count, inputTime, plural, time } from '../core/format.js';
import { lacksOf } from '../domain/bin.js';
import { conditionNames, fateLabel, fates, filterOf, isCheckable, isInBin, isOnlyForBin, placeOf, total, whereabouts } from '../domain/find.js';
import { Empty, Facts, Note } from '../ui/parts.js';
import { Field, Select, Tick } from '../ui/forms.js';
import { Icon } from '../ui/icons.js';
import { attempt, useOneAtATime } from '../ui/dialog.js';
import { PagedList } from '../ui/bin-objects.js';
import { useFind } from '../ui/find.js';
import { MessageList } from '../ui/message-list.js';
import { useScope } from '../ui/shell.js';
import { erase, replay } from './find-actions.js';

/**
 * @typedef {import('../domain/find.js').Match} Match
 * @typedef {import('../ui/find.js').Search} Search
 */

/** @param {{q: Record<string, string>}} props the URL's parameters, which hold the search so that it can be shared */
export function Finder({ q }) {
  const scope = useScope();
  const [round, setRound] = useState(0);
  const again = () => setRound((n) => n + 1);
  const filter = filterOf(q);
  const only = q.vhost || scope.vhost;
  const vhosts = only ? [only] : scope.vhosts;
  return html`
    <section class="card finder" aria-label="Find a message">
      <${Conditions} q=${q} again=${again} />
      ${Object.keys(filter).length > 0 && html`
        <${Results} key=${JSON.stringify([vhosts, filter, round])} vhosts=${vhosts} filter=${filter} again=${again} />`}
    </section>`;
}

const keys = [...Object.keys(conditionNames), 'vhost'];
const timeKeys = ['since', 'until'];

/** @param {Record<string, string>} q @returns {Record<string, string>} */
const fieldsOf = (q) => Object.fromEntries(keys.map((key) => [key, (timeKeys.includes(key) ? inputTime(q[key]) : q[key]) ?? '']));

/** @param {{q: Record<string, string>, again: () => void}} props */
function Conditions({ q, again }) {
  const [f, set] = useState(() => fieldsOf(q));
  useEffect(() => set(fieldsOf(q)), [JSON.stringify(fieldsOf(q))]);
  const bind = (key) => ({ value: f[key], set: (value) => set((old) => ({ ...old, [key]: value })) });
  const submit = (e) => {
    e.preventDefault();
    // The list shows whole seconds, so a period includes all of the second in which it ends.
    patchQuery({ ...f, since: f.since && new Date(f.since).getTime(), until: f.until && new Date(f.until).getTime() + 999 });
    again();
  };
  const clear = () => {
    set(fieldsOf({}));
    patchQuery(fieldsOf({}));
  };
  const isBlank = Object.keys(filterOf(f)).length === 0;
  const fateOptions = [['', 'Any'], ...[...new Set([...Object.keys(fates), f.fate])].filter(Boolean).map((fate) => [fate, fateLabel(fate)])];
  const fixed = [f.vhost && `the virtual host “${f.vhost}”`, f.removal && `the removal ${f.removal}`].filter(Boolean);
  return html`
    <form class="search" role="search" aria-label="Search all places" onSubmit=${submit}>
      <${Field} label="Message ID" ...${bind('id')} />
      <${Field} label="Header" placeholder="name=value" ...${bind('header')} />
      <${Field} label="Body contains" ...${bind('body')} />
      <${Field} label="Queue or exchange" ...${bind('queue')} />
      <${Select} label="Fate" options=${fateOptions} ...${bind('fate')} />
      <${Field} label="Left since" type="datetime-local" step="1" ...${bind('since')} />
      <${Field} label="Left until" type="datetime-local" step="1" ...${bind('until')} />
      <div class="row">
        <button class="btn primary" disabled=${isBlank}><${Icon} name="search" />Find messages</button>
        ${(!isBlank || fixed.length > 0) && html`<button type="button" class="btn quiet" onClick=${clear}>Clear</button>`}
        ${fixed.length > 0 && html`<span class="muted small break">${`Only in ${fixed.join(', and in ')}.`}</span>`}
      </div>
    </form>`;
}

/** @param {{vhosts: string[], filter: Record<string, string>, again: () => void}} props */
function Results({ vhosts, filter, again }) {
  const search = useFind(vhosts, filter);
  const [checked, setChecked] = useState(/** @type {Match[]} */ ([]));
  const several = vhosts.length > 1;
  /** @param {Match} m @param {number} tabIndex */
  const tick = (m, tabIndex) => html`
    <label class="m-tick">
      ${isCheckable(m) && html`
        <input type="checkbox" aria-label=${`Check the message: ${whereabouts(m, several)}`} checked=${checked.includes(m)} tabindex=${tabIndex}
          onChange=${(e) => setChecked(e.target.checked ? [...checked, m] : checked.filter((other) => other !== m))} />`}
    </label>`;
  const canAct = may.operate() && search.places.some(isInBin);
  return html`
    <${Progress} search=${search} filter=${filter} />
    <${Omissions} search=${search} />
    ${canAct && html`<${Actions} choice=${{ search, filter, vhosts, checked, several, changed: again }} check=${setChecked} />`}
    ${search.messages.length > 0 && html`
      <${MessageList} messages=${search.messages} idOf=${(m) => m.key} heading=${(m) => whereabouts(m, several)} tick=${canAct ? tick : undefined}
        actions=${(m) => html`<${Whereabouts} message=${m} filter=${filter} />`} />`}
    ${search.messages.length === 0 && search.state === 'done' && html`
      <${Empty} icon="search" title=${search.notSearched.length > 0 ? 'No match in what was searched' : 'No message matches'}>
        Acknowledged messages are kept only if a policy gives their queue bin-keeps=all. Text matching is literal and case-sensitive.
        ${!may.administer() && ' You see only the messages that you were allowed to read when they left.'}
      <//>`}`;
}

/** @param {{search: Search & {stop: () => void}, filter: Record<string, string>}} props */
function Progress({ search, filter }) {
  const matches = total(search.places);
  const found = `${plural(matches, 'match', 'matches')}${search.state === 'done' ? '' : ' so far'}`;
  const details = [
    matches > search.messages.length && `the first ${count(search.messages.length)} that were found are shown`,
    `${plural(search.examined, 'message')} examined ${isOnlyForBin(filter) ? 'only in the bin' : 'in queues, streams, delayed exchanges and the bin'}`,
  ];
  return html`
    <div class="found">
      <span class="grow" role="status">
        <span class="strong">${search.state === 'running' ? `Searching … ${found}` : found}</span>
        <span class="muted">${details.filter(Boolean).map((text) => ` · ${text}`)}</span>
      </span>
      ${search.state === 'running' && html`<button type="button" class="btn quiet small" onClick=${search.stop}><${Icon} name="stop" />Stop</button>`}
    </div>`;
}

/** Says why a message could be missing from the list. @param {{search: Search}} props */
function Omissions({ search: { state, notSearched, gaps } }) {
  /** @param {string} text */
  const warning = (text) => html`<${Note} tone="warn">${text}<//>`;
  return (state === 'stopped' || notSearched.length + gaps.length > 0) && html`
    <div class="pad stack omissions">
      <h2 class="sr">What may be missing</h2>
      ${state === 'stopped' && html`<${Note} tone="warn" title="The search has not finished">There may be more matches.<//>`}
      <${PagedList} title="Not searched" items=${notSearched} show=${warning} />
      <${PagedList} title="Gaps in the bin" items=${gaps} show=${(r) => warning(`“${r.queue || r.vhost}”: ${lacksOf(r).join(' ')}`)} />
    </div>`;
}

/** @param {{choice: import('./find-actions.js').Choice, check: (messages: Match[]) => void}} props */
function Actions({ choice, check }) {
  const { search, checked } = choice;
  const checkable = search.messages.filter(isCheckable);
  const some = checked.length > 0;
  const which = some ? 'checked' : 'all matches';
  const isUncounted = !some && search.state !== 'done'; // nobody may agree to an unknown number of messages
  const askToReplay = useOneAtATime(() => attempt(() => replay(choice)));
  return html`
    <div class="found selection" role="group" aria-label="Actions on messages">
      <${Tick} label="Check all shown" value=${some && checked.length === checkable.length} set=${(on) => check(on ? checkable : [])}
        disabled=${checkable.length === 0} />
      <span class="grow"></span>
      <span class="strong">${some ? `${count(checked.length)} checked` : `${count(total(search.places.filter(isInBin)))} in the bin`}:</span>
      <button type="button" class="btn small" disabled=${isUncounted} onClick=${askToReplay}><${Icon} name="back" />${`Replay ${which}`}</button>
      <button type="button" class="btn small danger" disabled=${isUncounted} onClick=${() => erase(choice)}>${`Erase ${which}`}</button>
    </div>`;
}

/** The page on which a message that has not left can be handled. @param {Match} m @param {Record<string, string>} filter */
function pageOf(m, { message_id: id, header, body }) {
  if (m.place === 'stream') return href(['stream', m.vhost, m.queue], { offset: m.offset });
  return m.place === 'delayed' ? exchangeHref(m.vhost, m.queue) : href(['messages', m.vhost, m.queue], { id, header, body });
}

/** @param {{message: Match, filter: Record<string, string>}} props */
const Whereabouts = ({ message: m, filter }) => html`
  <${Facts} rows items=${[
    ['Now in', isInBin(m) ? placeOf(m, false) : html`<a href=${pageOf(m, filter)}>${placeOf(m, false)}</a>`],
    ['Fate', m.fate && fateLabel(m.fate)],
    ['Left', m.left_at && time(m.left_at)],
    ['User', m.user],
    ['Connection', m.connection],
    ['Consumer', m.consumer_tag],
    ['Removal', m.removal],
  ]} />`;
