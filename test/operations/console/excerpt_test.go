package console

import (
	"fmt"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/must"
)

func TestMessages_RowsShowBodyAndAge(t *testing.T) {
	rows := []struct{ body, shown string }{
		{"{\n  \"order\": 17\n}", `{ "order": 17 }`},
		{"", "(empty)"},
		{" \n", "(white space)"},
		{"\x1f\x8b\x08" + strings.Repeat("\xff", 100), "(binary) 1f 8b 08 ff ff ff ff ff ff ff ff ff …"},
		{"\x08\x01", "(binary) 08 01"},
		{strings.Repeat("€", 1<<20), strings.Repeat("€", 120) + "…"}, // the API cuts it within a character
		{"<img src=x onerror=alert(1)>", "<img src=x onerror=alert(1)>"},
		{"the invoice \u202efdp.exe\x1b[2J", "the invoice \ufffdfdp.exe\ufffd[2J"},
	}
	n := start(t)
	n.queue("orders")
	ch := n.Channel()
	for _, r := range rows { // the age does not depend on the publisher's timestamp
		must.OK(t, ch.Publish("", "orders", false, false, amqp.Publishing{Body: []byte(r.body), Timestamp: time.Unix(1, 0)}))
	}
	must.Eventually(t, "the messages", func() bool { return n.ready("orders") == len(rows) })
	p := n.asGuest()
	p.visit("messages", "/", "orders")
	for i, r := range rows {
		p.until(r.shown, fmt.Sprintf("document.querySelectorAll('.m-row code')[%d]?.textContent === %s", i, text(r.shown)))
	}
	p.until("the ages", `[...document.querySelectorAll('.m-size')].every(e => /^\d+ (s|min).* old/.test(e.innerText))`)
	p.fits("excerpts", "")
}

func TestMessages_BinaryHeadersAreMarked(t *testing.T) {
	n := start(t)
	n.queue("orders")
	headers := amqp.Table{"trace": []byte("\xde\xad\xbe\xef\x00\xff"), "spans": []any{[]byte{0, 0, 0, 7}}, "latin": "M\xfcller GmbH"}
	must.OK(t, n.Channel().Publish("", "orders", false, false, amqp.Publishing{Headers: headers}))
	must.Eventually(t, "the message", func() bool { return n.ready("orders") == 1 })
	p := n.asGuest()
	p.visit("messages", "/", "orders")
	for _, shown := range []string{"(binary)", `["(binary)"]`, "M\ufffdller GmbH"} {
		p.until(shown, "[...document.querySelectorAll('.message dd')].some(e => e.textContent === "+text(shown)+")")
	}
}
