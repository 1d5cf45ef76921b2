/** Keeps the keyboard's focus on the page when the control that has it goes away. */

/**
 * An action often removes or disables its own button, and a login removes the whole form. The browser then leaves nothing
 * focused, so this function moves the focus to the page's heading. While a form is being sent, its button has the first claim.
 */
export function keepFocus() {
  /** @type {Element|null} */
  let last = null;
  document.addEventListener('focusin', () => { last = document.activeElement; });
  document.addEventListener('pointerdown', () => { last = null; }); // a click on plain text gives up the focus on purpose
  const rescue = () => {
    if (document.querySelector('button[aria-busy=true]')) return; // see useFocusAfter
    const gone = last && (!last.isConnected || last.matches(':disabled'));
    const taken = document.activeElement !== document.body && document.activeElement !== last;
    if (gone && !taken) document.getElementById('page-title')?.focus({ preventScroll: true });
  };
  new MutationObserver(rescue).observe(document.body, { subtree: true, childList: true, attributeFilter: ['disabled', 'aria-busy'] });
}
