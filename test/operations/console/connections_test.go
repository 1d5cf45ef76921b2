package console

import "testing"

func TestConnections_ShowUnacknowledgedMessages(t *testing.T) {
	n := start(t)
	n.queue("jobs")
	n.put("jobs", 9, "job %d")
	n.consume("worker", "jobs", 7)
	p := n.asGuest()
	p.visit("connections")
	p.until("the count in its column", `(() => {
		const column = [...document.querySelectorAll('thead tr:last-child th')].findIndex(e => e.textContent.includes('Unacked'));
		return document.querySelector('tbody tr:not(.pad)')?.cells[column]?.textContent.trim() === '7';
	})()`)
	p.fits("connections-unacked", "")
}
