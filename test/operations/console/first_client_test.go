package console

import (
	"net/http"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/must"
)

// clientURL returns the first URL that the page offers to clients.
func (p *page) clientURL() (url string) {
	p.t.Helper()
	const shown = `document.querySelector('[aria-label="Client URLs"] code')`
	p.until("a client URL", shown)
	p.eval(shown+".textContent", &url)
	return url
}

// An unused broker leads from its Overview to a URL with which a client can work.
func TestFirstClient(t *testing.T) {
	n := start(t)
	n.must(http.MethodPut, at("vhosts", "shop/eu"), map[string]any{})
	p := n.asGuest()
	p.says("amqp://USER:PASSWORD@" + n.Addr + "/%2F")
	p.fits("overview-unused", "")
	p.press("Add a user")
	const password = "p@ss:/ word"
	p.fill("Username", "billing")
	p.fill("Password", password)
	p.fill("Password again", password)
	p.fill("Access to virtual host", "shop/eu")
	p.press("Add user")
	p.says("amqp://billing:PASSWORD@" + n.Addr + "/shop%2Feu")
	p.press("Show the password in the URL")
	p.says("billing:p%40ss")
	p.fits("user-added", "")

	client, err := amqp.Dial(p.clientURL())
	must.OK(t, err)
	defer client.Close()
	channel, err := client.Channel()
	must.OK(t, err)
	_, err = channel.QueueDeclare("invoices", true, false, false, false, nil)
	must.OK(t, err)
	n.gone("/permissions/%2F/billing")
	p.visit("")
	p.says("1 connection")
	p.lacks("Connect a client")
}

func TestUsers_SaysWhereGuestCanLogIn(t *testing.T) {
	const confined, open = "only from the machine", "can log in from other machines"
	for _, c := range []struct{ setting, says, lacks string }{
		{"guest", confined, open},
		{"ops, guest", confined, open},
		{"none", open, confined},
		{"guests", open, confined},
	} {
		p := start(t, "--loopback-users", c.setting).asGuest()
		p.visit("users")
		p.says(c.says)
		p.lacks(c.lacks)
	}
}

// A checkbox that touches the label before it seems to belong to that label.
func TestColumnsMenu_OneChoicePerLine(t *testing.T) {
	n := start(t)
	n.queue("orders")
	n.named("billing")
	p := n.asGuest()
	for _, list := range []string{"queues", "exchanges", "connections", "channels"} {
		p.visit(list)
		p.press("Columns")
		p.until("the choices of "+list+" to be apart", `(boxes => boxes.length > 1 && boxes.slice(1).every((box, i) =>
			Math.abs(box.top - boxes[i].top) > 4 || box.left - boxes[i].right > 8)
		)([...document.querySelectorAll('[aria-label="Columns to show"] label')].map(label => label.getBoundingClientRect()))`)
	}
}
