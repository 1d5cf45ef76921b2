package console

import (
	"fmt"
	"testing"
)

func TestRetained_FindShowAndDelete(t *testing.T) {
	n := start(t)
	bodies := map[string]string{"door/<b>front</b>": `{"open":true}`, "door/back": "\xff"}
	for i := range 60 {
		bodies[fmt.Sprintf("lamp/%02d", i)] = "on"
	}
	n.Retain("/", bodies)
	p := n.asGuest()
	p.visit("messages")
	p.press("Retained messages")
	p.says("62 messages in /")
	p.press("Next")
	p.says("lamp/59")
	p.fits("retained", `"Retained messages"`)
	p.fill("Topic begins with", "door/")
	p.press("Find messages")
	p.press("Show door/<b>front</b>")
	p.says(`"open": true`)
	p.press("Close")
	p.press("Delete door/back")
	p.press("Delete message")
	p.says("61 messages in /")
	n.gone("/mqtt/retained/%2F/door%2Fback")

	p.fill("Topic begins with", "lamp/")
	p.press("Find messages")
	p.says("lamp/00")
	p.press("Delete all matches")
	p.fill("Type “delete” to confirm", "delete")
	p.press("Delete messages")
	p.says("1 message in /")
	p.says("No retained message matches")
}

func TestAccessibility_Retained(t *testing.T) {
	axe := readAxe(t)
	n := start(t, "--mqtt-retained-max-bytes", "150")
	n.Retain("/", map[string]string{"door": `{"open":true}`})
	p := n.asGuest()
	check := p.loadAxe(axe)
	p.visit("retained")
	p.says("near its limit")
	check("retained messages")
	p.press("Show door")
	p.says("Routing key")
	check("a retained message")
	p.press("Close")
	p.press("Delete all")
	p.says("What will be lost")
	check("the deletion of retained messages")
}
