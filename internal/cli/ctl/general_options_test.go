package ctl

import (
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
)

const streamGroup = "--stream s --reference r"

// sampleArguments has arguments for the commands that refuse a row of ones before they send a request.
var sampleArguments = map[string]string{
	"export_definitions": "-",
	"set_policy":         "p . {}", "set_operator_policy": "p . {}", "set_parameter": "shovel s {}", "set_vhost_limits": "{}",
	"activate_stream_consumer": streamGroup, "list_stream_group_consumers": streamGroup, "reset_offset": streamGroup,
	"delete_stream_names": "s --all", "delete_retained_messages": "--all",
}

// runAgainstMock runs a command against a node that answers every request with nothing. It returns the requests, and what
// the command has printed.
func runAgainstMock(t *testing.T, m *command, flags ...string) (requests, output string) {
	var mu sync.Mutex
	var sent strings.Builder
	mock := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		mu.Lock()
		defer mu.Unlock()
		sent.WriteString(r.URL.String() + " " + string(body) + "\n")
		_, _ = io.WriteString(w, "null")
	}))
	defer mock.Close()
	args := slices.Repeat([]string{"1"}, m.minArgs)
	if sample := sampleArguments[m.name()]; sample != "" {
		args = strings.Fields(sample)
	}
	var out strings.Builder
	Run(personalTool, slices.Concat([]string{m.name(), "--url", mock.URL, "--timeout", "1"}, flags, args), IO{strings.NewReader("{}"), &out, &out})
	mu.Lock()
	defer mu.Unlock()
	return sent.String(), strings.Split(out.String(), "Arguments given:")[0]
}

// A command whose usage has --vhost passes the virtual host on. Any other command refuses the flag or warns, and does not use it.
func TestEveryCommand_ObeysOrNamesVhost(t *testing.T) {
	t.Setenv("RABBITMQ_ENABLED_PLUGINS_FILE", t.TempDir()+"/enabled_plugins")
	for _, name := range names(personalTool) {
		t.Run(name, func(t *testing.T) {
			m := find(personalTool, name)
			requests, output := runAgainstMock(t, m, "--vhost", "marked")
			isUsed := strings.Contains(requests+output, "marked")
			isNamed := strings.Contains(output, "--vhost has no effect") || strings.Contains(output, "cannot be limited with --vhost")
			if isUsed == isNamed {
				t.Errorf("the virtual host is used: %t; the flag is named as having no effect: %t\n%s%.300s", isUsed, isNamed, requests, output)
			}
			if strings.Contains(m.help(personalTool), "-p, --vhost") != isUsed {
				t.Errorf("the help disagrees with the command about --vhost")
			}
		})
	}
}

// The code of a command reads each flag in the command's usage, or absentOptions says why not.
func TestEveryCommand_ReadsItsOwnFlags(t *testing.T) {
	source := readPackageSource(t)
	for _, name := range names(personalTool) {
		m := find(personalTool, name)
		for _, f := range usedFlag.FindAllStringSubmatch(m.fullUse(), -1) {
			flag := strings.TrimPrefix(f[1], "no-")
			isGeneral := new(options).flags().Lookup(f[1]) != nil
			isExplained := slices.ContainsFunc(m.absentOptions(), func(o absentOption) bool { return strings.Contains(o.use, "--"+flag) })
			if !isGeneral && !isExplained && !source.mentions("command "+name, flag, map[string]bool{}) {
				t.Errorf("%s ignores --%s in silence", name, f[1])
			}
		}
	}
}

func TestUsageErrors_RepeatNoPassword(t *testing.T) {
	for _, line := range []string{
		"add_vhost --url http://ann:secret@localhost:1",
		"add_vhost --url=https://ann:se@secret@localhost:1",
		"add_vhost --erlang-cookie secret",
		"add_vhost --erlang-cookie=secret",
		"add_user ann secret surplus",
		"set_parameter shovel s {\"src-uri\":\"amqp://ann:secret@host\"} surplus",
	} {
		var out strings.Builder
		code := Run(personalTool, strings.Fields(line), IO{Out: &out, Err: &out})
		if code != exitUsage || strings.Contains(out.String(), "secret") {
			t.Errorf("%s: exit code %d\n%s", line, code, &out)
		}
	}
}

func TestEmptyTargetFlag_DoesNotFallBackToTheVariable(t *testing.T) {
	mock := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		t.Errorf("the cluster of AMQPD_URL was asked for %s", r.URL)
	}))
	defer mock.Close()
	t.Setenv("AMQPD_URL", mock.URL)
	for _, flag := range []string{"--url", "--data-dir", "--node"} {
		var out strings.Builder
		code := Run(personalTool, []string{flag, "", "purge_queue", "orders"}, IO{Out: &out, Err: &out})
		if code != exitUsage || !strings.Contains(out.String(), flag+" is empty") {
			t.Errorf("%s: exit code %d\n%s", flag, code, &out)
		}
	}
}
