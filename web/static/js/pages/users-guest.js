/** The note about the user guest. Where guest may log in from is a setting of each node, so the note asks them all. */
import { html, useEffect, useState } from '../core/dom.js';
import { get, query } from '../core/api.js';
import { Note } from '../ui/parts.js';

// confinesGuest reports whether a node lets guest log in only from its own machine, or returns null if the node does
// not answer.
async function confinesGuest(node) {
  if (node.running === false) return null;
  try {
    const setting = await get('/settings/loopback-users' + query({ node: node.name }));
    return setting.value.split(',').some((name) => name.trim() === 'guest');
  } catch {
    return null;
  }
}

// useReach returns the names of all nodes, of those that are open to guest, and of those that did not say.
function useReach() {
  const [reach, set] = useState(null);
  useEffect(() => {
    const ask = async () => {
      const nodes = await get('/nodes?columns=name,running');
      const answers = await Promise.all(nodes.map(confinesGuest));
      const names = nodes.map((n) => n.name);
      set({ all: names, open: names.filter((_, i) => answers[i] === false), unknown: names.filter((_, i) => answers[i] === null) });
    };
    ask().catch(() => {}); // the note then says nothing about where guest may log in from
  }, []);
  return reach;
}

const remedy = 'Delete it once you have your own administrator.';

/** The note. */
export function GuestNote() {
  const reach = useReach();
  if (reach?.open.length > 0) {
    const where = reach.open.length < reach.all.length ? ` of ${reach.open.join(', ')}` : '';
    return html`
      <${Note} tone="warn" title="The user “guest” can log in from other machines">
        The setting <code>loopback-users</code>${where} does not list it, and its default password is well known.
        ${' '}Change the password if you have not, or delete guest once you have your own administrator.
      <//>`;
  }
  const confined = reach?.unknown.length === 0 && 'It can log in only from the machine that the broker runs on, or through a proxy there. ';
  const unchecked = reach?.unknown.length > 0 && `Whether it can log in from other machines could not be checked on ${reach.unknown.join(', ')}. `;
  return html`<${Note} title="The user “guest” still exists">${confined}${unchecked}${remedy}<//>`;
}
