package cli_test

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// addTeam creates a virtual host with a queue of the same name, and a user of that name who has only that virtual host.
func (n *testNode) addTeam(name string) {
	n.api(http.MethodPut, "/api/vhosts/"+name, object{}, nil)
	n.api(http.MethodPut, "/api/users/"+name, object{"password": "s@cret:/", "tags": "policymaker"}, nil)
	n.api(http.MethodPut, "/api/permissions/"+name+"/"+name, object{"configure": ".*", "write": ".*", "read": ".*"}, nil)
	n.ok("queue", "declare", name, "-p", name)
}

func TestContexts(t *testing.T) {
	home := t.TempDir()
	t.Setenv("XDG_CONFIG_HOME", home)
	prod, staging := startNode(t), startNode(t)
	prod.addTeam("shop")
	staging.addTeam("lab")
	staging.ok("queue", "declare", "plain")
	person := &testNode{t: t}
	add := func(password, name string, n *testNode, flags ...string) result {
		return person.run(password+"\r\n", append([]string{"context", "add", name, "--url", "http://" + n.Addr("http")}, flags...)...)
	}
	contains(t, add("wrong", "prod", prod, "--user", "shop").errOut, "refused the login", "not saved")
	contains(t, add("s@cret:/", "prod", prod, "--user", "shop", "-p", "shpo").errOut, `did you mean "shop"?`)
	contains(t, add("s@cret:/", "prod", prod, "--user", "shop", "-p", "shop").out, "Saved")
	contains(t, add("s@cret:/", "staging", staging, "--user", "lab").out, "Saved")
	person.fails(`did you mean "prod"?`, "context", "use", "prd")
	person.ok("context", "use", "prod")

	contains(t, person.ok("queue", "list").out, "shop classic")
	person.ok("publish", "shop", "hello")
	contains(t, person.ok("queue", "purge", "shop", "--yes").out, prod.Addr("http")+", virtual host shop)")
	contains(t, person.ok("queue", "list", "--context", "staging").out, "lab classic") // the user's only virtual host
	contains(t, staging.ok("queue", "list").out, "plain classic")                      // a flag wins, and shop does not apply
	staging.fails("excludes --url and --data-dir", "queue", "list", "--context", "prod")
	person.fails("--url is empty", "queue", "purge", "shop", "--yes", "--url", "")
	t.Chdir(t.TempDir())
	person.fails("administrator", "backup", "file") // this machine has no node that a timer could mean
	if err := os.Symlink(prod.dir, "amqpd-data"); err != nil {
		t.Fatal(err)
	}
	person.fails("virtual host shop), or this machine's node", "backup", "file") // the same cluster, but only a part of it
	person.ok("context", "use", "staging")
	person.fails("choose with --context staging", "backup", "file") // another cluster, whose node has the same name
	person.ok("context", "use", "prod")

	t.Setenv("AMQPD_CONTEXT", "staging")
	contains(t, person.ok("queue", "list").out, "lab classic")
	t.Setenv("AMQPD_DATA_DIR", staging.dir)
	person.fails("AMQPD_CONTEXT and AMQPD_DATA_DIR both name the target", "queue", "list")
	t.Setenv("AMQPD_CONTEXT", "")
	contains(t, person.ok("queue", "list").out, "plain classic")
	contains(t, person.ok("queue", "list", "--context", "prod").out, "shop classic")
	listed := person.ok("context", "list")
	contains(t, listed.out+listed.errOut, "* prod", "AMQPD_DATA_DIR is set")
	if strings.Contains(listed.out+person.ok("context", "list", "--json").out, "cret") {
		t.Error("the list has a password")
	}

	contains(t, person.ok("context", "delete", "prod").errOut, "It was the current context")
	if err := os.Chmod(filepath.Join(home, "amqpd", "contexts.json"), 0o644); err != nil {
		t.Fatal(err)
	}
	person.fails("chmod 600", "queue", "list", "--context", "staging")
	staging.ok("queue", "list")
}

// A restore copies the name and the ID of a cluster, and these two nodes have the same name anyway.
func TestContexts_ARestoredTwinIsAnotherCluster(t *testing.T) {
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	prod, twin := startNode(t), startNode(t)
	t.Chdir(t.TempDir())
	if err := os.Symlink(prod.dir, "amqpd-data"); err != nil {
		t.Fatal(err)
	}
	prod.ok("backup", "file")
	twin.ok("restore", "file", "--overwrite")
	person := &testNode{t: t}
	person.ok("context", "add", "prod", "--url", "http://guest:guest@"+prod.Addr("http"))
	person.ok("context", "add", "twin", "--url", "http://guest:guest@"+twin.Addr("http"))
	person.ok("context", "use", "twin")
	person.fails("choose with --context twin", "restore", "file", "--replace", "--yes")
	person.ok("context", "use", "prod")
	person.ok("restore", "file", "--replace", "--yes")
}
