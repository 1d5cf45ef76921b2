package rabbitmq

import (
	"fmt"
	"os"
	"strings"
	"testing"
)

func TestArguments_Distribution(t *testing.T) {
	t.Chdir(t.TempDir())
	for name, text := range map[string]string{
		"ca": "one", "same": "one", "other": "two",
		"tls.config": `[{server, [{cacertfile, "ca"}, {certfile, "s.pem"}, {keyfile, "s.key"}, {password, "pw"}, % a comment
			{secure_renegotiate, true}, {verify, verify_peer}, {fail_if_no_peer_cert, true}, {versions, ['tlsv1.3']}]},
			{client, [{cacertfile, "same"}, {certfile, "c.pem"}, {verify, verify_peer}, {depth, 2},
			{customize_hostname_check, [{match_fun, public_key:pkix_verify_hostname_match_fun(https)}]}]}].`,
		"crl.config":   `[{server, [{crl_check, true}]}].`,
		"fun.config":   `[{server, [{verify_fun, {fun mine:check/3, []}}]}].`,
		"flat.config":  `[{certfile, "s.pem"}].`,
		"vm.args":      "# -proto_dist inet_tcp\n-args_file more.args # the rest\n",
		"more.args":    "-proto_dist inet_tls\n-ssl_dist_opt server_certfile both.pem",
		"endless.args": "-args_file endless.args",
	} {
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	const tls = "-proto_dist inet_tls "
	for line, want := range map[string]string{
		"-proto_dist inet6_tcp -ssl_dist_optfile tls.config":                       "false {    }",
		`-pa /ssl -proto_dist "inet6_tls" +S 1`:                                    "true {    }",
		tls + "-proto_dist inet_tcp":                                               "true {    }",
		tls + "-ssl_dist_optfile tls.config":                                       "true {s.pem s.key pw same 2}",
		tls + "-ssl_dist_opt client_cacertfile ca":                                 "true {   ca }",
		tls + "-ssl_dist_opt server_cacertfile ca":                                 "true {    }",
		tls + "-ssl_dist_opt server_certfile 'a b' -rabbit x 1":                    "true {a b a b   }",
		"-setcookie 100%sure " + tls:                                               "true {    }",
		"-args_file vm.args":                                                       "true {both.pem both.pem   }",
		"-args_file endless.args":                                                  "includes itself",
		"-args_file none":                                                          "cannot read",
		"-proto_dist":                                                              "names no protocol",
		"-proto_dist inet_epmd":                                                    "cannot tell how inet_epmd protects",
		tls + "-ssl_dist_optfile none":                                             "cannot read the options of -proto_dist",
		tls + "-ssl_dist_optfile crl.config":                                       "does not support the server option crl_check",
		tls + "-ssl_dist_optfile fun.config":                                       "fun.config, with the options of -proto_dist",
		tls + "-ssl_dist_optfile flat.config":                                      "is no list of options",
		tls + "-ssl_dist_opt server_certfile":                                      "has no value",
		tls + "-ssl_dist_opt certfile x":                                           "for server or client",
		tls + "-ssl_dist_opt server_verify 2":                                      "verify_peer or verify_none",
		tls + "-ssl_dist_opt client_verify verify_peer":                            "needs a cacertfile",
		tls + "-ssl_dist_optfile tls.config -ssl_dist_opt client_cacertfile other": "different cacertfiles",
	} {
		entries, err := Arguments(line, "here")
		var d DistributionTLS
		if err == nil {
			d, err = Conf(entries).DistributionTLS("server")
		}
		got := fmt.Sprint(len(Conf(entries).Find([]string{"proto_dist"})) > 0, d)
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, want) {
			t.Errorf("%s: %s; want %s", line, got, want)
		}
	}
}
