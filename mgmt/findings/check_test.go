package findings

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"amqpd/internal/broker"
	"amqpd/internal/cluster"
	"amqpd/internal/cluster/meta"
	"amqpd/mgmt/nodes"
)

// threeNodes returns a healthy cluster with the given queues.
func threeNodes(queues ...*Queue) *Snapshot {
	s := &Snapshot{Now: noon, Date: noon, Definitions: meta.New().View(), Queues: slices.Values(queues)}
	s.ExchangePolicy = func(_, _ string) string { return "" }
	for _, name := range []string{"a", "b", "c"} {
		s.Members = append(s.Members, nodes.Standing{Member: cluster.Member{Name: name, Present: true, Leader: name == "a", Version: "1"}})
		s.Nodes = append(s.Nodes, nodes.Node{Known: true, NodeView: broker.NodeView{Name: name}})
	}
	return s
}

func TestCheck_FindsTheFaultsOfACluster(t *testing.T) {
	wantFindings(t, Check(threeNodes()))
	for want, spoil := range map[string]func(*Snapshot){
		"^critical no_majority":                    func(s *Snapshot) { s.Members[0].Leader = false },
		"^critical node_down: c is down. No queue": func(s *Snapshot) { s.Members[2].Present, s.Nodes[0].Unheard = false, []string{"c"} },
		"^critical memory_alarm: .* on b":          func(s *Snapshot) { s.Nodes[1].MemoryAlarm = true },
		"^critical disk_alarm: .*Free some space":  func(s *Snapshot) { s.Nodes[1].DiskAlarm = true },
		"^critical link: .*login refused": func(s *Snapshot) {
			s.Links = []Link{{LinkStatus: broker.LinkStatus{Kind: "shovel", Error: "login refused"}}, {LinkStatus: broker.LinkStatus{State: "running", Error: "old"}}}
		},
		"^warning unreachable: b cannot reach c": func(s *Snapshot) { s.Nodes[1].Unheard = []string{"c"} },
		"^warning net_ticktime: b and a":         func(s *Snapshot) { s.Nodes[1].NetTickTime = time.Second },
		"^warning clock_skew: .*60 s behind":     func(s *Snapshot) { s.Nodes[1].ClockStep = -time.Minute },
		"^warning damaged_data: .*2.0 KiB":       func(s *Snapshot) { s.Nodes[1].SetAside = broker.SetAside{Files: 1, Octets: 2048} },
		"^warning cluster_size: .*3 of 5":        func(s *Snapshot) { s.TargetSize = 5 },
		"^warning slow_disk: .*b.*over 1 s":      func(s *Snapshot) { s.Nodes[1].Signs.SlowSyncs = 3 },
		"^warning generation":                    func(s *Snapshot) { s.OtherGeneration = []string{"c"} },
		"^warning zone: Without zone x, .*third": func(s *Snapshot) { s.Zones = []nodes.Zone{{Name: "x", LosesMajority: true}, {Name: "y"}} },
		"^warning user_throttled":                func(s *Snapshot) { s.Disk.ThrottledUsers = []string{"ann"} },
		"^warning unroutable: .*Dropped: 9":      func(s *Snapshot) { s.Unroutable = []broker.Unroutable{{Count: 9, Last: noon}, {Count: 1, Last: noon}} },
		"^info versions: .*1, 2":                 func(s *Snapshot) { s.Members[1].Version = "2" },
		"^info draining: .*2 queues stop":        func(s *Snapshot) { s.Members[1].Draining, s.Members[1].Alone = true, 2 },
	} {
		s := threeNodes()
		spoil(s)
		wantFindings(t, Check(s), want)
	}
}

func TestCheck_ANodeThatIsDownCountsOnce(t *testing.T) {
	s := threeNodes(queueWith(condition("down")), queueWith(twoReplicas(nodes.Copy{})))
	s.Members[1].Present, s.Members[1].Alone = false, 1
	list := Check(s)
	wantFindings(t, list, "node_down: b is down. 1 queue waits for it", "queue_down")
	if list[0].Consequence || !list[1].Consequence {
		t.Errorf("got %+v", list)
	}
	tenant, monitor := Viewer{}, Viewer{Monitor: true}
	if !tenant.Counts(&list[1]) || tenant.Redact(&list[1]).Consequence || monitor.Counts(&list[1]) {
		t.Error("the queue must count for exactly those who cannot see the node")
	}
}

func TestCheck_FindsALateBackup(t *testing.T) {
	for interval, allowed := range map[int]time.Duration{300: 40 * time.Minute, 0: 26 * time.Hour} {
		state, s := meta.New(), threeNodes()
		value := fmt.Appendf(nil, `{"began":%d,"interval":%d}`, earlier(allowed)/1000, interval)
		_, err := state.Apply(meta.PutGlobalParameter{Parameter: meta.GlobalParameter{Name: meta.LastBackupParameter, Value: value}})
		if err != nil {
			t.Fatal(err)
		}
		s.Definitions = state.View()
		wantFindings(t, Check(s))
		s.Date += 1000
		wantFindings(t, Check(s), "^warning backup_late")
	}
}

func TestCheck_AClosedClusterExplainsItsPausedLinks(t *testing.T) {
	state, s := meta.New(), threeNodes()
	value := []byte(`{"user":"ann","reason":"moving"}`)
	_, err := state.Apply(meta.PutGlobalParameter{Parameter: meta.GlobalParameter{Name: meta.ClosedParameter, Value: value}})
	if err != nil {
		t.Fatal(err)
	}
	s.Definitions = state.View()
	s.Links = []Link{{LinkStatus: broker.LinkStatus{State: broker.LinkPaused, Error: broker.ErrClosed.Error()}}}
	wantFindings(t, Check(s), "^critical closed.*ann.*moving")
}

func TestCheck_LateRepliesAreNotices(t *testing.T) {
	s := threeNodes()
	s.Unroutable = []broker.Unroutable{
		{Key: []byte("amq.gen-x"), Count: 9, First: earlier(time.Minute), Last: noon},
		{Key: []byte("replies"), Count: 9, First: earlier(time.Second), Last: noon},
	}
	wantFindings(t, Check(s), "^info unroutable")
}

func TestCheck_ParkedMessagesComeAfterBacklogsThatGrow(t *testing.T) {
	parked := queueWith(attended, func(q *Queue) { q.Ready = 5000 })
	filling := queueWith(attended, waiting, func(q *Queue) { q.Published = 10 })
	wantFindings(t, Check(threeNodes(parked, queueWith(overloaded), filling)), "no_consumers: 1,000", "growing", "no_consumers: 5,000")
}

func TestViewer_SeesWhatTheAPIWouldShow(t *testing.T) {
	inShop := func(vhost string) bool { return vhost == "shop" }
	ann, monitor := Viewer{User: "ann", MayEnter: inShop}, Viewer{User: "mo", Monitor: true, MayEnter: inShop}
	for key, want := range map[Key][2]bool{
		{Kind: kindFull, Vhost: "shop"}:                  {true, true},
		{Kind: kindFull, Vhost: "bank"}:                  {false, false},
		{Kind: kindUnroutable, Vhost: "bank"}:            {false, false},
		{Kind: kindQuota, Vhost: "shop"}:                 {true, true},
		{Kind: kindQuota, Vhost: "bank"}:                 {false, true},
		{Kind: kindFlood, Vhost: "shop"}:                 {false, true},
		{Kind: kindLink, Vhost: "shop"}:                  {false, true},
		{Kind: kindLink, Node: "a"}:                      {false, false},
		{Kind: kindRefusals, Vhost: "shop", User: "ann"}: {true, true},
		{Kind: kindRefusals, Vhost: "shop", User: "bob"}: {false, true},
		{Kind: kindRefusals, Vhost: "shop"}:              {false, true},
		{Kind: kindNodeDown, Node: "a"}:                  {false, true},
		{Kind: kindNoMajority}:                           {true, true},
		{Kind: kindClosed}:                               {true, true},
		{Kind: kindDiskAlarm, Node: "a"}:                 {true, true},
	} {
		f := &Finding{Key: key}
		if got := [2]bool{ann.Sees(f), monitor.Sees(f)}; got != want {
			t.Errorf("%s in %q of %q: got %v, want %v", key.Code, key.Vhost, key.User, got, want)
		}
	}
	f := &Finding{Key: Key{Kind: kindFull}, Related: []Fact{{Text: "1", User: "bob"}, {Text: "2", User: "ann"}, {Text: "3"}}}
	if got := ann.Redact(f).Related; !slices.Equal(got, f.Related[1:]) {
		t.Errorf("ann sees %v of %v", got, f.Related)
	}
	alarm := &Finding{Key: Key{Kind: kindDiskAlarm}, Advice: "Purge the bank's queue.", publicAdvice: freeSpace}
	if got := ann.Redact(alarm).Advice; got != freeSpace {
		t.Errorf("ann reads %q", got)
	}
}

func TestKinds_AreInTheManual(t *testing.T) {
	page, err := os.ReadFile("../../docs/reference/findings.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, k := range Kinds {
		if !strings.Contains(string(page), "`"+k.Code+"`") {
			t.Errorf("findings.md lacks %s", k.Code)
		}
	}
}
