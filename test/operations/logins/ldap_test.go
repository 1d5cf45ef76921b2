package logins

import (
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	goldap "github.com/go-ldap/ldap/v3"
	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/certs"
	"amqpd/test/internal/must"
	"amqpd/test/internal/system"
	"amqpd/test/node"
)

const slapdProgram = "/usr/sbin/slapd"

// slapdConfig accepts a name without a password as anonymous, as Active Directory does.
const slapdConfig = `include /etc/ldap/schema/core.schema
modulepath /usr/lib/ldap
moduleload back_mdb
allow bind_anon_dn
loglevel 0
TLSCertificateFile DIR/cert.pem
TLSCertificateKeyFile DIR/key.pem
database mdb
dbnosync
suffix "o=x"
rootdn "cn=root,o=x"
rootpw root
directory DIR
`

const entries = `dn: o=x
objectClass: organization
o: x

dn: cn=ann,o=x
objectClass: person
sn: a1
userPassword: s3cret

dn: cn=Doe\, (J),o=x
objectClass: person
sn: j(1)
sn:: aigxKUDDny5leGFtcGxl
userPassword: s3cret

dn: cn=team,o=x
objectClass: groupOfNames
member: cn=ann,o=x
member: cn=staff,o=x

dn: cn=crew,o=x
objectClass: alias
objectClass: extensibleObject
aliasedObjectName: cn=team,o=x

dn: cn=staff,o=x
objectClass: groupOfNames
member: cn=team,o=x
member: cn=Doe\, (J),o=x
`

const queries = `[{rabbitmq_auth_backend_ldap, [
	{vhost_access_query, {in_group_nested, "cn=staff,o=x"}},
	{resource_access_query, {for, [{permission, configure, {'or', [{in_group, "cn=missing,o=x"}, {in_group, "cn=crew,o=x"}]}}]}},
	{tag_queries, [{management, {equals, {attribute, "${user_dn}", "sn"}, "a1"}}, {administrator, {in_group, "cn=missing,o=x"}}]}]}].`

// slapd is a directory server on a port for LDAP and the next for LDAPS. They are closed on 127.0.0.2.
type slapd struct {
	dir  string
	port int
	stop func()
}

func newSlapd(t *testing.T) *slapd {
	if _, err := os.Stat(slapdProgram); err != nil {
		t.Skip("needs slapd (Debian: test/compat/clients/system-packages)")
	}
	s := &slapd{dir: t.TempDir(), port: node.FreePorts(t, node.Loopback(2))}
	identity, err := os.ReadFile(certs.Loopback(t).File)
	must.OK(t, err)
	for name, content := range map[string][]byte{
		"slapd.conf": []byte(strings.ReplaceAll(slapdConfig, "DIR", s.dir)), "entries": []byte(entries),
		"cert.pem": identity, "key.pem": identity,
	} {
		must.OK(t, os.WriteFile(filepath.Join(s.dir, name), content, 0o600))
	}
	if out, err := exec.Command(slapdProgram, "-Tadd", "-f", s.dir+"/slapd.conf", "-l", s.dir+"/entries").CombinedOutput(); err != nil {
		t.Fatalf("slapadd: %v: %s", err, out)
	}
	s.start(t)
	return s
}

func (s *slapd) start(t *testing.T) {
	cmd := exec.Command(slapdProgram, "-d", "0", "-f", s.dir+"/slapd.conf", "-h", fmt.Sprintf("ldap://127.0.0.1:%d ldaps://127.0.0.1:%d", s.port, s.port+1))
	cmd.Stderr = t.Output()
	must.OK(t, cmd.Start())
	s.stop = func() { _, _ = cmd.Process.Kill(), cmd.Wait() }
	t.Cleanup(s.stop)
	must.Eventually(t, "slapd listens", func() bool {
		c, err := net.Dial("tcp", fmt.Sprint("127.0.0.1:", s.port+1))
		return err == nil && c.Close() == nil
	})
}

func TestLDAP_WithSlapd(t *testing.T) {
	system.NeedsLoopbackRange(t)
	t.Parallel()
	s := newSlapd(t)
	const byName = "auth_ldap.user_dn_pattern = cn=${username},o=x\nauth_ldap.group_lookup_base = o=x\n"
	const bySearch = "auth_ldap.dn_lookup_attribute = sn\nauth_ldap.dn_lookup_base = o=x\nauth_ldap.other_bind = anon\n" +
		"auth_ldap.dn_lookup_bind.user_dn = cn=ann,o=x\nauth_ldap.dn_lookup_bind.password = s3cret\n"
	trust := "auth_ldap.ssl_options.cacertfile = " + s.dir + "/cert.pem\n"
	start := func(port int, conf string) (*node.Node, []string) {
		flags := configured(t, fmt.Sprintf("auth_backends.1 = ldap\nauth_ldap.servers.1 = 127.0.0.1\nauth_ldap.port = %d\n%s", port, conf), queries)
		return amqpd.Start(t, flags...), flags
	}
	for _, c := range []struct {
		port           int
		conf, ann, doe string
	}{
		{s.port, byName, "ann", "Doe, (J)"},
		{s.port, bySearch + trust + "auth_ldap.use_starttls = true", "a1", "j(1)"},
		{s.port + 1, "auth_ldap.group_lookup_base = o=x\n" + trust + "auth_ldap.use_ssl = true", "cn=ann,o=x", `cn=Doe\, (J),o=x`},
		{s.port, "auth_ldap.dn_lookup_attribute = sn\nauth_ldap.dn_lookup_base = o=x\nauth_ldap.dn_lookup_bind = anon", "a1", "j(1)@ß.example"},
	} {
		n, flags := start(c.port, c.conf)
		ann := connect(t, n, c.ann, "s3cret")
		must.OK(t, declare(channel(t, ann), "q"))
		wantCode(t, declare(channel(t, connect(t, n, c.doe, "s3cret")), "q"), amqp.AccessRefused)
		for _, login := range [][2]string{{c.ann, ""}, {c.ann, "wrong"}, {"a*", "s3cret"}, {"guest", "guest"}} {
			refused(t, n, login[0], login[1])
		}
		s.stop()
		s.start(t) // the pooled connection is dead now
		if status, text, _ := api(n).call(t, "GET", "/whoami", "", basic(c.ann, "s3cret")); status != http.StatusOK || !strings.Contains(text, `["management"]`) {
			t.Errorf("whoami: %d %s", status, text)
		}
		s.stop()
		wantCode(t, declare(channel(t, ann), "q"), amqp.AccessRefused)
		s.start(t)
		keepsSecret(t, n, flags, "s3cret")
	}
	n, _ := start(s.port, byName+"auth_ldap.use_starttls = true")
	refused(t, n, "ann", "s3cret")
	n.AwaitLog("unknown authority")
}

// The directory checks the password, and the internal user of that name has the rights, or the reverse.
func TestLDAP_SplitSteps(t *testing.T) {
	t.Parallel()
	conf := fmt.Sprintf("auth_ldap.servers.1 = 127.0.0.1\nauth_ldap.port = %d\nauth_ldap.user_dn_pattern = cn=${username},o=x\n"+
		"auth_ldap.group_lookup_base = o=x\nauth_ldap.other_bind = anon\nauth_ldap.idle_timeout = 0\n", newSlapd(t).port)
	n := amqpd.Start(t, configured(t, conf+`auth_backends.1 = cache
auth_cache.cached_backend.authn = ldap
auth_cache.cached_backend.authz = internal
auth_backends.2.authn = internal
auth_backends.2.authz = ldap
`, queries)...)
	refused(t, n, "ann", "s3cret")
	for _, command := range [][]string{{"add_user", "ann", "own"}, {"set_permissions", "ann", "^mine$", "", ""}} {
		if out, ok := rabbitmqctl(t, n, command...); !ok {
			t.Fatal(out)
		}
	}
	a := addresses{"amqp": n.Addr, "http": n.HTTP}
	byDirectory, byOwn := login{"ann", "s3cret"}, login{"ann", "own"}
	if !may(t, a, byDirectory, "declare mine") || may(t, a, byDirectory, "declare other") || !may(t, a, byOwn, "declare other") {
		t.Error("the rights are not those of the step's second backend")
	}
	as := session(t, a, byOwn)
	if out, _ := rabbitmqctl(t, n, "change_password", "ann", "new"); whoami(t, a, as) != "" {
		t.Errorf("a session outlives its password: %s", out)
	}
}

// The first server is down, and a password changes while the old one is in the cache.
func TestLDAP_PasswordChangesBehindTheCache(t *testing.T) {
	t.Parallel()
	port := newSlapd(t).port
	n := amqpd.Start(t, configured(t, fmt.Sprintf(`auth_backends.1 = cache
auth_cache.cached_backend = ldap
auth_cache.cache_ttl = 600000
auth_ldap.servers.1 = 127.0.0.2
auth_ldap.servers.2 = 127.0.0.1
auth_ldap.port = %d
auth_ldap.idle_timeout = 0
auth_ldap.user_dn_pattern = cn=${username},o=x
auth_ldap.group_lookup_base = o=x
`, port), queries)...)
	connect(t, n, "ann", "s3cret")
	root, err := goldap.DialURL(fmt.Sprint("ldap://127.0.0.1:", port))
	must.OK(t, err)
	defer root.Close()
	must.OK(t, root.Bind("cn=root,o=x", "root"))
	_, err = root.PasswordModify(goldap.NewPasswordModifyRequest("cn=ann,o=x", "", "new"))
	must.OK(t, err)
	err = declare(channel(t, connect(t, n, "ann", "s3cret")), "q")
	if wantCode(t, err, amqp.AccessRefused); strings.Contains(err.Error(), "did not answer") {
		t.Errorf("a refusal counts as a failure: %v", err)
	}
	must.OK(t, declare(channel(t, connect(t, n, "ann", "new")), "q"))
}
