/** A field that finds an argument or a policy key. It is one stop for the Tab key, however many it offers. */
import { html, useState, useLayoutEffect, useId } from '../core/dom.js';

// matching returns the keys that have all words of the text: first by their whole name, then by the beginnings of its words, then by a part,
// then by their description.
function matching(keys, text) {
  const wanted = text.toLowerCase();
  const hasAll = (words) => wanted.split(/\s+/).every((word) => words.toLowerCase().includes(word));
  const beginsAll = (words) => wanted.split(/\s+/).every((word) => words.toLowerCase().split(/[\s_-]/).some((own) => own.startsWith(word)));
  return [...new Set([
    ...keys.filter((k) => k.name === wanted || k.label.toLowerCase() === wanted),
    ...keys.filter((k) => beginsAll(`${k.label} ${k.name}`)),
    ...keys.filter((k) => hasAll(`${k.label} ${k.name}`)),
    ...keys.filter((k) => hasAll(`${k.label} ${k.name} ${k.group ?? ''} ${k.doc}`)),
  ])];
}

/** @param {{keys: import('../domain/keys.js').Known[], add: (key: Record<string, any>) => void}} props */
export function KeySearch({ keys, add }) {
  const [text, setText] = useState('');
  const [active, setActive] = useState(-1); // the index of an option, or -1 while the list is closed
  const id = useId();
  const options = [...matching(keys, text.trim()), { name: text.trim(), label: 'Custom', doc: 'A key that is not in this list' }];
  const open = active >= 0 && active < options.length;
  useLayoutEffect(() => { if (open) document.getElementById(id).scrollIntoView({ block: 'nearest' }); }, [open]);
  useLayoutEffect(() => { document.getElementById(`${id}-${active}`)?.scrollIntoView({ block: 'nearest' }); }, [active]);
  const type = (e) => {
    setText(e.target.value);
    setActive(0);
  };
  const choose = (key) => {
    setText('');
    setActive(-1);
    add(key);
  };
  const press = (e) => {
    if (e.key === 'ArrowDown') setActive((active + 1) % options.length);
    else if (e.key === 'ArrowUp') setActive((active > 0 ? active : options.length) - 1);
    else if (e.key === 'Enter' && open) choose(options[active]);
    else if (e.key === 'Enter' && text) setActive(0); // the form would be sent without that key
    else if (e.key === 'Escape' && open) setActive(-1);
    else return;
    e.preventDefault();
  };
  return html`
    <div class="key-search">
      <input role="combobox" aria-label="Add a setting" placeholder="Add a setting: type to search" value=${text} autocomplete="off" spellcheck="false"
        aria-autocomplete="list" aria-expanded=${String(open)} aria-controls=${id} aria-activedescendant=${open ? `${id}-${active}` : undefined}
        onInput=${type} onKeyDown=${press} onClick=${() => setActive(0)} onBlur=${() => setActive(-1)} />
      <ul id=${id} role="listbox" aria-label="Settings" tabindex="-1" hidden=${!open} onMouseDown=${(e) => e.preventDefault()}>
        ${open && options.map((k, i) => html`
          <li id=${`${id}-${i}`} role="option" aria-selected=${String(i === active)} onClick=${() => choose(k)}>
            <b>${k.label}</b> <code>${k.name}</code><small>${k.doc}</small>
          </li>`)}
      </ul>
    </div>`;
}
