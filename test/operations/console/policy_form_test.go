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
