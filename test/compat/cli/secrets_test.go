package cli

import (
	"fmt"
	"os"
	"strings"
	"testing"
)

func TestSecrets_AreNeitherInTheReportNorInTheListOfProcesses(t *testing.T) {
	t.Parallel()
	n := binary.Start(t, "--anonymous-login-pass", "s3cret")
	arguments, err := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", n.Pid()))
	if err != nil || !strings.Contains(string(arguments), "--anonymous-login-pass\x00xxxxxx") {
		t.Errorf("ps shows %q, %v", arguments, err)
	}
	n.Ask("PUT", "/api/parameters/federation-upstream/%2F/far", `{"value":{"uri":"amqp://app:s3cret@127.0.0.1:1"}}`)
	for command, want := range map[string]string{"report": "app:********@", "list_parameters": "app:s3cret@"} {
		out, _ := binary.Run(t, "ctl", "--data-dir", n.Data(), command)
		if !strings.Contains(out, want) || (command == "report" && strings.Contains(out, "s3cret")) {
			t.Errorf("%s does not show the password as %s:\n%s", command, want, out)
		}
	}
}
