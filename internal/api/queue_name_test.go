package api

import "testing"

func TestIsPrivate(t *testing.T) {
	for name, want := range map[string]bool{
		"amq.gen-JzTY20BRgKO":           true,
		"amq.rabbitmq.reply-to.g1h2AA":  true,
		"mqtt-subscription-sensorqos1":  true,
		"celeryev.0b5e7c1a-93f2-4d6e":   true,
		"0b5e7c1a-93f2-4d6e.reply":      true,
		"":                              false,
		"orders.17":                     false,
		"added-facade-feed":             false,
		"prod.eu-west-1.orders.retry.2": false,
	} {
		if IsPrivateQueue(name) != want {
			t.Errorf("%q: want %v", name, want)
		}
	}
}
