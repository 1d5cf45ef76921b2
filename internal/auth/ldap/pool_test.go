package ldap

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	goldap "github.com/go-ldap/ldap/v3"
)

func TestPool_CloseIdleConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ours, theirs := net.Pipe()
		p, c := &Pool{Servers: []string{"a"}, MaxIdle: 1, IdleTimeout: time.Hour}, &connection{Conn: goldap.NewConn(ours, false), socket: ours, server: "a"}
		c.Start()
		p.put(c)
		began := time.Now()
		p.CloseIdleConnections()
		if _, err := io.ReadAll(theirs); err != nil || time.Since(began) > 0 {
			t.Errorf("the connection ends after %v: %v", time.Since(began), err)
		}
	})
}

// never is a delay beyond every timeout.
const never = 24 * time.Hour

// behaviour says how a fake server answers.
type behaviour struct {
	check, bind, search time.Duration // delays; a check is a search of the root DSE
	busy                bool          // it refuses binds as busy
}

// fakeServers is a network of LDAP servers that know only the password "right".
type fakeServers struct {
	mu       sync.Mutex
	servers  map[string]behaviour
	requests []string // such as "a bind", without checks
	checks   int
	opened   int // the number of connections so far
	dropped  int // the connections up to this number are silent
}

func (f *fakeServers) pool(servers ...string) *Pool {
	return &Pool{Servers: servers, MaxIdle: 4, IdleTimeout: time.Hour, dialTCP: func(_ context.Context, _, server string) (net.Conn, error) {
		ours, theirs := net.Pipe()
		f.change(func() {
			f.opened++
			go f.serve(theirs, server, f.opened)
		})
		return ours, nil
	}}
}

func (f *fakeServers) change(do func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	do()
}

// serve answers requests that are shorter than 128 bytes, in which the fields therefore have fixed offsets.
func (f *fakeServers) serve(conn net.Conn, server string, number int) {
	const bindRequest, bindResponse, searchDone = 0x60, 0x61, 0x65
	request := make([]byte, 128)
	for {
		n, err := conn.Read(request)
		if err != nil {
			return
		}
		f.mu.Lock()
		b := f.servers[server]
		delay, response, code := b.check, byte(searchDone), byte(goldap.LDAPResultSuccess)
		switch {
		case number <= f.dropped:
			delay = never
		case request[5] == bindRequest:
			f.requests = append(f.requests, server+" bind")
			delay, response = b.bind, bindResponse
			if b.busy {
				code = goldap.LDAPResultBusy
			} else if !bytes.HasSuffix(request[:n], []byte("right")) {
				code = goldap.LDAPResultInvalidCredentials
			}
		case bytes.Contains(request[:n], []byte("o=base")):
			f.requests = append(f.requests, server+" search")
			delay = b.search
		default:
			f.checks++
		}
		f.mu.Unlock()
		answer := []byte{0x30, 12, 2, 1, request[4], response, 7, 10, 1, code, 4, 0, 4, 0}
		timer := time.AfterFunc(delay, func() { _, _ = conn.Write(answer) })
		defer timer.Stop()
	}
}

// question makes requests as one login does, and returns how long they took.
func question(t *testing.T, requests func(context.Context) error) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(t.Context(), 15*time.Second)
	defer cancel()
	began := time.Now()
	err := requests(ctx)
	return time.Since(began), err
}

var ann = Account{"cn=ann", "right"}

// A request is sent once however slow it is, and a silent server or connection never gets the request.
func TestPool_TellsSlowFromDead(t *testing.T) {
	const s = time.Second
	one, two := []string{"a"}, []string{"a", "b"}
	slow, dead := behaviour{check: 3 * s, bind: 3 * s}, behaviour{check: never, bind: never}
	for name, c := range map[string]struct {
		servers    []string
		a, b       behaviour
		drop       bool // a firewall drops the idle connection
		search     bool // in place of a bind with a wrong password
		want       []string
		cold, warm time.Duration // how long it takes without and with an idle connection
	}{
		"slow bind, one server":    {servers: one, a: behaviour{bind: 9 * s}, want: []string{"a bind"}, cold: 9 * s, warm: 9 * s},
		"slow bind, two servers":   {servers: two, a: behaviour{bind: 9 * s}, want: []string{"a bind"}, cold: 9 * s, warm: 9 * s},
		"slow search, one server":  {servers: one, a: behaviour{search: 9 * s}, search: true, want: []string{"a bind", "a search"}, cold: 9 * s, warm: 9 * s},
		"slow search, two servers": {servers: two, a: behaviour{search: 9 * s}, search: true, want: []string{"a bind", "a search"}, cold: 9 * s, warm: 9 * s},
		"all is slow, one server":  {servers: one, a: slow, want: []string{"a bind"}, cold: 3 * s, warm: 5 * s},
		"all is slow, two servers": {servers: two, a: slow, b: slow, want: []string{"a bind"}, cold: 6 * s, warm: 6 * s},
		"dead server":              {servers: two, a: dead, want: []string{"b bind"}, cold: 2 * s, warm: 4 * s},
		"dropped connection":       {servers: one, drop: true, want: []string{"a bind"}, warm: 2 * s},
	} {
		for warm, wantTime := range map[bool]time.Duration{false: c.cold, true: c.warm} {
			synctest.Test(t, func(t *testing.T) {
				f := &fakeServers{}
				p := f.pool(c.servers...)
				defer p.CloseIdleConnections()
				if warm {
					if _, err := question(t, func(ctx context.Context) error { return p.Bind(ctx, Account{"cn=bob", "right"}) }); err != nil {
						t.Fatal(err)
					}
				}
				f.change(func() {
					f.servers, f.requests = map[string]behaviour{"a": c.a, "b": c.b}, nil
					if c.drop {
						f.dropped = f.opened
					}
				})
				took, err := question(t, func(ctx context.Context) error {
					if !c.search {
						return p.Bind(ctx, Account{ann.DN, "wrong"})
					}
					_, err := p.Search(ctx, ann, Search{Base: "o=base", Filter: anyEntry})
					return err
				})
				synctest.Wait()
				if (c.search && err != nil) || (!c.search && !refusedBind(err)) || took != wantTime || !slices.Equal(f.requests, c.want) {
					t.Errorf("%s, idle connection %t: %v after %v and %q; want %v and %q", name, warm, err, took, f.requests, wantTime, c.want)
				}
			})
		}
	}
}

// A server that is busy passes the request on. One that lets a request time out is not asked first again.
func TestPool_LeavesAServerThatCannotWork(t *testing.T) {
	for _, a := range []behaviour{{busy: true}, {bind: never}} {
		synctest.Test(t, func(t *testing.T) {
			f := &fakeServers{servers: map[string]behaviour{"a": a}}
			p := f.pool("a", "b")
			defer p.CloseIdleConnections()
			bind := func(ctx context.Context) error { return p.Bind(ctx, ann) }
			if _, err := question(t, bind); (err == nil) != a.busy {
				t.Errorf("%+v: the first login: %v", a, err)
			}
			took, err := question(t, bind)
			if err != nil || took > 0 || f.requests[0] != "a bind" || slices.Contains(f.requests[1:], "a bind") {
				t.Errorf("%+v: the second login: %v after %v and %q", a, err, took, f.requests)
			}
		})
	}
}

func TestPool_LeavesAHungServerWithAShortTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &fakeServers{servers: map[string]behaviour{"a": {bind: never}}}
		p := f.pool("a", "b")
		defer p.CloseIdleConnections()
		for login, succeeds := range []bool{false, true, true} {
			ctx, cancel := context.WithTimeout(t.Context(), headStart/2)
			if err := p.Bind(ctx, ann); (err == nil) != succeeds {
				t.Errorf("login %d: %v after %q", login, err, f.requests)
			}
			cancel()
		}
	})
}

// Later logins do not wait for the timeout of the login that has met the hung server. That login's late answer, or its
// timeout, does not lead them back.
func TestPool_LeavesAHungServerWhileARequestWaits(t *testing.T) {
	for _, delay := range []time.Duration{9 * time.Second, never} {
		synctest.Test(t, func(t *testing.T) {
			f := &fakeServers{servers: map[string]behaviour{"a": {bind: delay}}}
			p := f.pool("a", "b")
			defer p.CloseIdleConnections()
			bind := func(ctx context.Context) error { return p.Bind(ctx, ann) }
			go func() { _, _ = question(t, bind) }()
			for _, pause := range []time.Duration{headStart + time.Millisecond, 20 * time.Second} {
				time.Sleep(pause)
				if took, err := question(t, bind); err != nil || took > 0 {
					t.Errorf("delay %v: a login after %v: %v after %v", delay, pause, err, took)
				}
			}
			if want := []string{"a bind", "b bind", "b bind"}; !slices.Equal(f.requests, want) {
				t.Errorf("delay %v: requests %q, want %q", delay, f.requests, want)
			}
		})
	}
}

func TestPool_ChecksOnceForEachQuestion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &fakeServers{}
		p := f.pool("a", "b")
		defer p.CloseIdleConnections()
		for range 2 {
			_, err := question(t, func(ctx context.Context) error {
				return errors.Join(p.Bind(ctx, ann), p.Bind(ctx, ann), p.Bind(ctx, ann))
			})
			if err != nil {
				t.Fatal(err)
			}
		}
		if f.checks != 2 || f.opened != 1 {
			t.Errorf("%d checks on %d connections", f.checks, f.opened)
		}
	})
}
