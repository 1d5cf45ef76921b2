package console

import (
	"testing"

	"github.com/chromedp/chromedp/kb"
)

// addSetting adds a row to a form's arguments or policy keys.
func (p *page) addSetting(label string) {
	p.t.Helper()
	p.fill("Add a setting", label)
	p.until(label+" to be offered first", "document.querySelector('.key-search [aria-selected=true] b')?.textContent === "+text(label))
	p.clickOn(".key-search [aria-selected=true]")
}

// hasFocus waits until the element with a name has the focus.
func (p *page) hasFocus(name string) {
	p.t.Helper()
	p.wait("the focus on "+name, func() (bool, string) {
		f := p.focus()
		return f.Name == name, f.Name
	})
}

func TestPolicyForm_ByKeyboard(t *testing.T) {
	n := start(t)
	p := n.asGuest()
	p.visit("policies")
	p.fill("Add a setting", "") // waits for the table of keys
	p.fill("Name", "mirror")
	p.keys(kb.Tab + "^orders" + kb.Tab + kb.Tab + kb.Tab + kb.ArrowRight)
	p.hasFocus("all nodes")
	p.keys(kb.Tab + kb.Tab)
	p.hasFocus("Save policy")
	p.keys(kb.Enter)
	p.says("Policy “mirror” saved")
	p.hasFocus("Save policy")
	n.Shows("/api/policies/%2F/mirror", `"definition":\{"ha-mode":"all"\}`)

	p.expect("/api/preview/policies/") // the broker refuses the preview of the unknown key
	p.fill("Name", "small")
	p.fill("Pattern", "^mail")
	p.fill("Add a setting", "no-such-key")
	p.stroke("Enter", "Enter", "\r")
	p.hasFocus("Value 1")
	p.press("Remove no-such-key")
	p.hasFocus("Add a setting")
	p.keys("max len")
	p.fits("policy-search", "")
	p.keys(kb.ArrowDown)
	p.stroke("Enter", "Enter", "\r")
	p.hasFocus("Value 1")
	p.keys("4096" + kb.Enter)
	p.says("Policy “small” saved")
	p.hasFocus("Save policy")
	n.Shows("/api/policies/%2F/small", `"definition":\{"max-length-bytes":4096\}`)
}

// The dialog opens only when the preview has arrived, so the second click of a double click still reaches the button.
func TestPolicies_DoubleClickOnDeleteAsksOnce(t *testing.T) {
	n := start(t)
	n.must("PUT", "/policies/%2F/ttl", map[string]any{"pattern": "", "definition": map[string]any{"message-ttl": 1000}})
	p := n.asGuest()
	p.visit("policies")
	const button = `document.querySelector('button[aria-label="Delete ttl"]')`
	p.until("the policy is listed", "Boolean("+button+")")
	p.eval(button+".click(), "+button+".click(), true", new(bool))
	p.says("Delete the policy “ttl”?")
	p.press("Delete policy")
	p.closesDialog()
	if times := p.asked("/api/preview/policies/%2F/ttl/deletion?page_size=5"); times != 2 { // for the question, and at the click
		t.Errorf("the console asked for the preview %d times", times)
	}
}

// "Dead letter strategy" has the letters of "rate" too.
func TestPolicyForm_SearchPrefersTheBeginningsOfWords(t *testing.T) {
	p := start(t).asGuest()
	p.visit("policies")
	p.fill("Add a setting", "rate")
	p.until("a rate to be offered first", "document.querySelector('.key-search [aria-selected=true] code')?.textContent.endsWith('-rate') === true")
}
