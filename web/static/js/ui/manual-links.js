/** Links to the manual, which the node serves beside the console. */
import { html } from '../core/dom.js';

/**
 * A link that opens in a tab of its own, so that a form or a list stays as it is.
 * @param {{to: string, class?: string, children?: *}} props to is a name that “amqpd help” takes, such as run/upgrade#can-i-still-roll-back
 */
export const ManualLink = ({ to, children, ...rest }) => html`<a href=${`manual/${to}`} target="_blank" rel="noopener" ...${rest}>${children}</a>`;

const command = /(amqpd help (?:start|use|run|reference)\/[\w#-]+)/;

/**
 * Turns each command that prints a page of the manual into a link to that page. Whatever is not a text stays as it is.
 * @param {*} content a text, an element, or a list of those
 */
export function withManualLinks(content) {
  if (Array.isArray(content)) return content.map(withManualLinks);
  if (typeof content !== 'string' || !command.test(content)) return content;
  return content.split(command).map((part, i) => (i % 2 ? html`<${ManualLink} class="underlined" to=${part.split(' ')[2]}>${part}<//>` : part));
}
