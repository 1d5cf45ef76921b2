package console

import (
	"testing"

	"github.com/chromedp/chromedp"
)

func TestManual_OpensFromAFindingAndIsSearched(t *testing.T) {
	n := start(t)
	n.queue("orders")
	n.put("orders", 3, "%d")
	n.loseWorker("orders")
	p := n.asGuest()
	p.visit("health")
	p.says("Messages without consumers")
	var address string
	p.eval(`document.querySelector('.findings a[href^="manual/"]').href`, &address)
	p.run(chromedp.Navigate(address))
	p.until("the finding's section", "document.querySelector(':target')?.textContent === 'Warning or info'")

	p.fill("Search the manual", "How do wildcards match a routing key?")
	p.eval("(document.querySelector('form').requestSubmit(), true)", new(bool))
	p.until("the search's results", `document.querySelector('.matches a[href^="use/exchanges"]') !== null`)
	p.eval(`(document.querySelector('.matches a[href^="use/exchanges"]').click(), true)`, new(bool))
	p.until("the page's picture", "document.querySelector('main img')?.naturalWidth > 0")
}
