/** The note in the question before a purge or deletion that says whether a standby could undo it. */
import { html, cx, useState, useEffect } from '../core/dom.js';
import { post } from '../core/api.js';
import { Icon } from './icons.js';

// The command names the time of the answer, so an open dialog asks again, to keep that time close to the purge.
const pace = 5000;

/**
 * Shows nothing if the cluster has no standby, or if the node does not answer.
 * @param {{vhost: string, queues?: string[], showsVhost?: boolean}} props without queues, the virtual host is deleted
 */
export function Undo({ vhost, queues, showsVhost }) {
  const [undo, setUndo] = useState({});
  useEffect(() => {
    const ask = () => post('/preview/undo', { vhost, queues }).then(setUndo, () => setUndo({}));
    // A new text would end the selection of somebody who is copying the command.
    const timer = setInterval(() => getSelection().isCollapsed && ask(), pace);
    ask();
    return () => clearInterval(timer);
  }, []);
  if (!undo.text) return null;
  const tone = undo.command ? 'info' : 'warn';
  return html`
    <div class=${cx('note', tone)} role="note">
      <${Icon} name=${tone} />
      <div class="grow stack tight">
        <p class="strong">Can this be undone${showsVhost && ` in “${vhost}”`}?</p>
        <p>${undo.text}</p>
        ${undo.command && html`
          <p>Copy this command now. It runs on the standby, with the URL of this cluster.</p>
          <pre>${undo.command}</pre>`}
      </div>
    </div>`;
}
