package console

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"amqpd/test/node"

	"github.com/chromedp/cdproto/accessibility"
	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/dom"
	"github.com/chromedp/cdproto/input"
	"github.com/chromedp/cdproto/runtime"
	"github.com/chromedp/chromedp"
)

// The ARIA roles of elements that can be pressed, and of those that can be filled in.
var (
	pressable = []string{"button", "link", "option", "checkbox", "radio"}
	fillable  = []string{"textbox", "searchbox", "combobox", "spinbutton"}
)

// activeRoot is the part of the page that accepts input: the topmost open dialog, or else the
// document.
const activeRoot = "[...document.querySelectorAll('dialog[open]')].pop() || document"

// find returns the elements with an accessible name and one of the roles, in document order. Elements
// hidden from assistive technology are not found.
func (p *page) find(roles []string, name string) ([]cdp.BackendNodeID, error) {
	ctx, cancel := context.WithTimeout(p.ctx, node.Patience)
	defer cancel()
	root, err := chromedp.Call(ctx, runtime.Evaluate, runtime.EvaluateParams{Expression: activeRoot})
	if err != nil {
		return nil, err
	}
	found, err := chromedp.Call(ctx, accessibility.QueryAXTree, accessibility.QueryAXTreeParams{ObjectID: root.Result.ObjectID, AccessibleName: name})
	if err != nil {
		return nil, err
	}
	var ids []cdp.BackendNodeID
	for _, n := range found.Nodes {
		if n.Ignored || n.Role == nil {
			continue
		}
		if role := strings.Trim(string(n.Role.Value), `"`); slices.Contains(roles, role) {
			ids = append(ids, n.BackendDOMNodeID)
		}
	}
	return ids, nil
}

// call runs a JavaScript function with an element as this and one string argument.
func (p *page) call(id cdp.BackendNodeID, function, argument string, into any) error {
	ctx, cancel := context.WithTimeout(p.ctx, node.Patience)
	defer cancel()
	object, err := chromedp.Call(ctx, dom.ResolveNode, dom.ResolveNodeParams{BackendNodeID: id})
	if err != nil {
		return err
	}
	yes := true
	got, err := chromedp.Call(ctx, runtime.CallFunctionOn, runtime.CallFunctionOnParams{
		FunctionDeclaration: function, ObjectID: object.Object.ObjectID, ReturnByValue: &yes, UserGesture: &yes,
		Arguments: []*runtime.CallArgument{{Value: []byte(text(argument))}},
	})
	if err != nil {
		return err
	}
	if got.ExceptionDetails != nil {
		return fmt.Errorf("%s", got.ExceptionDetails.Text)
	}
	return json.Unmarshal(got.Result.Value, into)
}

// click clicks an element if a mouse could: it must be enabled, visible and not covered. Otherwise it
// returns the reason. It skips buttons that only expand a section, which share the section's name;
// fold handles those.
const click = `function () {
	if (this.disabled || this.getAttribute('aria-disabled') === 'true') return 'it is disabled';
	if (this.matches('option, button[aria-expanded][aria-controls]')) return 'it only offers or unfolds';
	const box = this.closest('label') || this;
	const over = () => {
		const [r] = box.getClientRects();
		return r && document.elementFromPoint(r.left + r.width / 2, r.top + r.height / 2);
	};
	const free = e => e && (box.contains(e) || e.contains(box) && !e.matches('.toast, dialog'));
	if (!free(over())) box.scrollIntoView({ block: 'center', behavior: 'instant' });
	if (!free(over())) return over() ? 'it is under ' + over().outerHTML.slice(0, 120) : 'it is not in sight';
	this.click();
	return '';
}`

// press presses a button, link, option or choice as soon as that is possible.
func (p *page) press(name string) {
	p.t.Helper()
	p.wait("“"+name+"” to press", func() (bool, string) {
		ids, err := p.find(pressable, name)
		if err != nil {
			return false, err.Error()
		}
		why := "not found"
		for _, id := range ids {
			if err := p.call(id, click, "", &why); err != nil {
				why = err.Error()
			}
			if why == "" {
				return true, ""
			}
		}
		return false, why
	})
}

// offers reports whether the page has something of this name to press.
func (p *page) offers(name string) bool {
	p.t.Helper()
	ids, err := p.find(pressable, name)
	if err != nil {
		p.t.Fatalf("browser: %v", err)
	}
	return len(ids) > 0
}

// enter focuses a field and selects its text, or picks an option of a drop-down list. It returns
// "type" if the value still has to be typed, "" if it is done, or else the reason for failure.
const enter = `function (value) {
	if (this.disabled || this.readOnly) return 'it is disabled';
	if (this.tagName === 'SELECT') {
		const o = [...this.options].find(o => o.textContent.trim() === value) || [...this.options].find(o => o.value === value);
		if (!o) return 'it offers only ' + [...this.options].map(o => o.textContent).join(', ');
		if (this.value !== o.value) {
			this.value = o.value;
			this.dispatchEvent(new Event('change', { bubbles: true }));
		}
		return '';
	}
	this.focus();
	if (document.activeElement !== this) return 'it does not take the keyboard';
	if (this.value === value) return '';
	this.select();
	if (value === '') document.execCommand('delete');
	return 'type';
}`

// fill types into a field, or picks a drop-down option by its visible text.
func (p *page) fill(label, value string) {
	p.t.Helper()
	p.wait("the field “"+label+"” to take “"+value+"”", func() (bool, string) {
		ids, err := p.find(fillable, label)
		if err != nil || len(ids) == 0 {
			return false, fmt.Sprint("not found ", err)
		}
		var state string
		if err := p.call(ids[0], enter, value, &state); err != nil || state != "type" {
			return err == nil && state == "", fmt.Sprint(state, err)
		}
		p.run(command(input.InsertText, input.InsertTextParams{Text: value}))
		if err := p.call(ids[0], "function () { return this.value; }", "", &state); err != nil || state != value {
			return false, fmt.Sprintf("it holds %q %v", state, err)
		}
		return true, ""
	})
}

// upload selects a local file. The field is found by its label, because its accessible name includes
// the file name.
func (p *page) upload(label, file string) {
	p.t.Helper()
	p.wait("the field “"+label+"” for a file", func() (bool, string) {
		field, err := chromedp.Call(p.ctx, runtime.Evaluate, runtime.EvaluateParams{Expression: "[...document.querySelectorAll('label')].find(l => l.textContent.trim() === " + text(label) + ")?.control"})
		if err != nil || field.Result.ObjectID == "" {
			return false, fmt.Sprint("not found ", err)
		}
		_, err = chromedp.Call(p.ctx, dom.SetFileInputFiles, dom.SetFileInputFilesParams{Files: []string{file}, ObjectID: field.Result.ObjectID})
		return err == nil, fmt.Sprint(err)
	})
}

// fold expands a collapsible section.
func (p *page) fold(title string) {
	p.t.Helper()
	p.until("the part “"+title+"”", `(() => {
		const e = [...document.querySelectorAll('main button[aria-expanded][aria-controls]')].find(e => e.textContent.trim().startsWith(`+text(title)+`));
		if (e?.getAttribute('aria-expanded') === 'false') e.click();
		return e?.getAttribute('aria-expanded') === 'true';
	})()`)
}
