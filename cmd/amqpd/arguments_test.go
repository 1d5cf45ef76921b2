package main

import (
	"bytes"
	"testing"
)

func TestOverwriteSecrets(t *testing.T) {
	for line, want := range map[string]string{
		"migrate --from amqp://admin:a@b@old:5672 --from-http=http://admin:pw@old": "migrate --from amqp://admin:xxx@old:5672 --from-http=http://admin:xx@old",
		"--default-pass pw --cluster-extra-secrets=a,b --data-dir d":               "--default-pass xx --cluster-extra-secrets=xxx --data-dir d",
		"--health-webhook https://hooks/T0 --heartbeat 5":                          "--health-webhook xxxxxxxxxxxxxxxx --heartbeat 5",
		"status --erlang-cookie abc -n rabbit@host":                                "status --erlang-cookie xxx -n rabbit@host",
		"-setcookie abc -rabbit default_pass pw":                                   "-setcookie xxx -rabbit default_pass xx",
		"shovel add s q u --header Key:k --signing-secret=abc":                     "shovel add s q u --header xxxxx --signing-secret=xxx",
		"ctl -q add_user app pw":                                                   "ctl -q add_user xxx xx",
		`ctl set_parameter c n {"password":"pw","uri":"amqps://h?password=k&a=b"}`: `ctl set_parameter c n {"password":"xx","uri":"amqps://h?password=x&a=b"}`,
		"consume token --url http://host:15672":                                    "consume token --url http://host:15672",
	} {
		got := []byte(line)
		overwriteSecrets(bytes.Fields(got))
		if string(got) != want {
			t.Errorf("%s\nbecomes %s", line, got)
		}
	}
}
