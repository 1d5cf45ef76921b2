package webhook

import (
	"strings"
	"testing"
)

func TestPlain_NamesNotifyNobody(t *testing.T) {
	for name, want := range map[string]string{
		"@channel":               "＠channel",
		"a @ann, b.@bob _@eve":   "a ＠ann, b.＠bob _＠eve",
		"@@all @a@here":          "＠＠all ＠a＠here",
		"x@everyone x@here2":     "x＠everyone x＠here2",
		"` @channel `":           "ˋ ＠channel ˋ",
		"<!here> <@1> <@&2>":     "‹!here› ‹＠1› ‹＠&2›",
		"&#64;all &commat;all":   "＆#64;all ＆commat;all",
		"[log in](//a.example)":  "[log in] (//a.example)",
		"a\r\n[critical] b":      "a  [critical] b",
		"drain amqpd@allegro, &": "drain amqpd@allegro, &",
	} {
		if got := plain(name); got != want {
			t.Errorf("%q becomes %q; want %q", name, got, want)
		}
	}
}

func TestMessage_EveryPartOfTheTextIsPlain(t *testing.T) {
	const name = "@channel"
	m := message{Cluster: name, Events: []event{{Finding: Finding{Name: name, Vhost: name, Summary: name, Advice: name, Related: []string{name}}}}}
	if text := m.describe(); strings.Count(text, "＠channel") != 6 {
		t.Errorf("the text is %q", text)
	}
}
