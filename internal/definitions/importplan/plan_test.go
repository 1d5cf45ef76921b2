package importplan

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"amqpd/internal/definitions/document"
	"amqpd/internal/policy"
)

// parse reads definitions that are written with single quotes.
func parse(t *testing.T, sections ...string) (d Definitions) {
	t.Helper()
	decoder := json.NewDecoder(strings.NewReader(strings.ReplaceAll("{"+strings.Join(sections, ",")+"}", "'", `"`)))
	decoder.UseNumber()
	err := decoder.Decode(&d)
	if err != nil {
		t.Fatal(err)
	}
	return d
}

const (
	vhostV   = `'vhosts':[{'name':'v'}]`
	queueQ   = `'queues':[{'vhost':'v','name':'q','durable':true,'auto_delete':false,'arguments':{}}]`
	boundQ   = `'bindings':[{'vhost':'v','source':'amq.direct','destination':'q','destination_type':'queue','routing_key':'k','arguments':{}}]`
	mayUseV  = `'permissions':[{'vhost':'v','user':'u','configure':'','write':'','read':'.*'}]`
	clusterA = `'global_parameters':[{'name':'internal_cluster_id','value':'a'}]`
)

func userU(hash string) string {
	return `'users':[{'name':'u','password_hash':'` + hash + `','tags':[]}]`
}

func policyP(definition string) string {
	return `'policies':[{'vhost':'v','name':'p','pattern':'q','priority':0,'definition':{` + definition + `}}]`
}

// actions lists what a plan does, as in "update user".
func actions(p *Plan) string {
	var list []string
	for _, s := range p.steps {
		verb := [...]string{add: "add", update: "update", differs: "differs", keepChanged: "keep", keepDeleted: "deleted", leaveOut: ""}[s.action]
		if verb != "" {
			list = append(list, verb+" "+s.Noun)
		}
	}
	return strings.Join(list, ", ")
}

func TestMake_Actions(t *testing.T) {
	type defs = []string
	transientQ := strings.Replace(queueQ, "'durable':true", "'durable':false", 1)
	arriving := Options{NeededQueues: []Name{{"v", "q"}}}
	for name, c := range map[string]struct {
		last, target, incoming defs
		options                Options
		want                   string
	}{
		"first import":            {nil, nil, defs{userU("1"), vhostV, mayUseV}, Options{}, "add user, add virtual host, add permission"},
		"first import replaces":   {nil, defs{userU("0")}, defs{userU("1")}, Options{}, "update user"},
		"changed on the source":   {defs{userU("1")}, defs{userU("1")}, defs{userU("2")}, Options{}, "update user"},
		"changed on the target":   {defs{userU("1")}, defs{userU("2")}, defs{userU("1")}, Options{}, "keep user"},
		"changed on both":         {defs{userU("1")}, defs{userU("2")}, defs{userU("3")}, Options{}, "keep user"},
		"overwritten":             {defs{userU("1")}, defs{userU("2")}, defs{userU("1")}, Options{Overwrite: true}, "update user"},
		"deleted on the target":   {defs{userU("1")}, defs{vhostV}, defs{userU("1"), vhostV, mayUseV}, Options{}, "deleted user, deleted permission"},
		"deleted and overwritten": {defs{userU("1")}, nil, defs{userU("1")}, Options{Overwrite: true}, "add user"},
		"deleted queue":           {defs{vhostV, queueQ, boundQ}, defs{vhostV}, defs{vhostV, queueQ, boundQ}, Options{}, "deleted queue, deleted binding"},
		"deleted binding":         {defs{vhostV, queueQ, boundQ}, defs{vhostV, queueQ}, defs{vhostV, queueQ, boundQ}, arriving, "deleted binding"},
		"queue that is needed":    {defs{vhostV, queueQ, boundQ}, nil, defs{vhostV, queueQ, boundQ}, arriving, "add virtual host, add queue, add binding"},
		"queue that has ended":    {defs{vhostV, transientQ, boundQ}, defs{vhostV}, defs{vhostV, transientQ, boundQ}, Options{}, "add queue, add binding"},
		"queue that has expired": {
			defs{vhostV, queueQ}, defs{vhostV, policyP("'expires':5")}, defs{vhostV, queueQ, policyP("'expires':5")}, Options{}, "add queue",
		},
		"other properties":  {nil, defs{vhostV, transientQ}, defs{vhostV, queueQ}, Options{Overwrite: true}, "differs queue"},
		"only add":          {nil, defs{userU("0")}, defs{userU("1"), vhostV}, Options{OnlyAdd: true}, "keep user, add virtual host"},
		"revoked login":     {nil, defs{clusterA}, defs{clusterA, userU("1")}, Options{OwnPast: true}, "deleted user"},
		"changed password":  {nil, defs{userU("0")}, defs{userU("1")}, Options{OwnPast: true}, "keep user"},
		"another's login":   {nil, nil, defs{clusterA, userU("1")}, Options{OnlyAdd: true}, "add user, add global parameter"},
		"a source's record": {nil, nil, defs{`'global_parameters':[{'name':'` + RecordName(0) + `','value':''}]`}, Options{}, ""},
		"name of a server": {
			nil, defs{vhostV}, defs{strings.ReplaceAll(queueQ+","+boundQ, "'q'", "'amq.gen-1'")}, Options{}, "",
		},
		"another broker's spelling": {
			nil, defs{`'users':[{'name':'u','tags':['b','a'],'limits':{}}]`, vhostV, queueQ},
			defs{
				`'users':[{'name':'u','tags':'a, b','limits':[]}]`, `'vhosts':[{'name':'v','metadata':{'tags':[],'default_queue_type':'undefined'}}]`,
				strings.Replace(queueQ, "{}", "{'x-queue-type':'classic'}", 1),
			},
			Options{}, "",
		},
	} {
		t.Run(name, func(t *testing.T) {
			last := Make(&Target{}, parse(t, c.last...), Options{}).Record
			target := &Target{Definitions: parse(t, c.target...), Last: last}
			p := Make(target, parse(t, c.incoming...), c.options)
			if actions(p) != c.want {
				t.Errorf("the plan is %q, want %q", actions(p), c.want)
			}
			for _, s := range p.steps {
				imported := slices.ContainsFunc(objects(p.Definitions), func(o object) bool { return o.id == s.id })
				repeated := s.Name == document.Vhosts || s.Name == document.Queues && c.options.NeededQueues != nil
				if imported != (s.action < keepChanged && (s.action != none || repeated)) {
					t.Errorf("%s has the action %d, and is imported: %t", s, s.action, imported)
				}
			}
			for _, s := range p.steps {
				if s.action >= keepChanged && p.Record[s.key()] != last[s.key()] {
					t.Errorf("the record of %s has changed, so the next import would not keep it", s)
				}
			}
		})
	}
}

// An object that is imported again would undo a change that the plan has not seen.
func TestMake_LeavesOutWhatTheTargetHas(t *testing.T) {
	for name, c := range map[string]struct {
		policy  string
		options Options
		want    string
	}{
		"unchanged":   {"'max-length':1", Options{}, "vhosts"},
		"expiring":    {"'expires':5", Options{}, "vhosts queues bindings"},
		"needed":      {"'max-length':1", Options{NeededQueues: []Name{{"v", "q"}}}, "vhosts queues bindings"},
		"replaced":    {"'max-length':1", Options{Purges: true}, "vhosts queues bindings"},
		"overwritten": {"'max-length':1", Options{Overwrite: true}, "users vhosts permissions policies queues bindings"},
	} {
		all := parse(t, userU("1"), vhostV, mayUseV, policyP(c.policy), queueQ, boundQ)
		p := Make(&Target{Definitions: all}, all, c.options)
		var imported []string
		for _, o := range objects(p.Definitions) {
			imported = append(imported, o.Name)
		}
		if strings.Join(imported, " ") != c.want {
			t.Errorf("%s: the plan imports %v, want %s", name, imported, c.want)
		}
		if len(p.Record) != len(objects(all)) {
			t.Errorf("%s: the record has %d of %d objects", name, len(p.Record), len(objects(all)))
		}
	}
}

func TestMake_Discards(t *testing.T) {
	const dlx = "'dead-letter-exchange':'x'"
	for _, c := range []struct {
		kind, before, after string
		messages            int64
		want                string
	}{
		{"classic", "'max-length':1000", "'max-length':100", 300, "max-length would be 100, with 300 messages"},
		{"classic", "'max-length':1000", "'max-length':300", 300, ""},
		{"classic", "'max-length':1000", "'max-length':100", Unknown, "an unknown number"},
		{"classic", "'max-length':1000", "'max-length':100,'overflow':'reject-publish'", 300, ""},
		{"classic", "'max-length':100,'overflow':'reject-publish'", "'max-length':100", 300, "max-length would be 100"},
		{"classic", dlx, dlx + ",'max-length-bytes':2999", 300, "max-length-bytes would be 2999"},
		{"classic", dlx, dlx + ",'max-length-bytes':3000", 300, ""},
		{"classic", "'message-ttl':9", "'message-ttl':8", 1, ""}, // a TTL applies only to messages that arrive afterwards
		{"classic", "'message-ttl':9", "'message-ttl':8", 0, ""},
		{"classic", "'message-ttl':8", "'message-ttl':9", 1, ""},
		{"classic", dlx, dlx + ",'expires':8", 1, "expires would be 8"},
		{"classic", dlx, "'max-length':9", 1, "lose its dead-letter exchange"},
		{"classic", "'ha-mode':'all'", "'ha-mode':'exactly','ha-params':2", 0, "from 3 to 2"},
		{"classic", "'ha-mode':'all'", "'ha-mode':'nodes','ha-params':['old']", 0, "from 3 to 1"},
		{"classic", "'ha-mode':'exactly','ha-params':5", "'ha-mode':'all'", 0, ""},
		{"quorum", "'delivery-limit':9", "'delivery-limit':8", 1, "delivery-limit would be 8"},
		{"quorum", dlx + ",'dead-letter-strategy':'at-least-once','overflow':'reject-publish'", dlx, 1, "at least once"},
		{"stream", "'max-age':'2h'", "'max-age':'1h'", 1, "max-age"},
		{"stream", "'max-age':'2h'", "'max-age':'2h','max-length-bytes':5", 1, "max-length-bytes"},
		{"stream", "'max-age':'2h'", "'max-age':'2h','max-length-bytes':5000", 1, ""},
		{"classic", "'max-length':1000", dlx + ",'max-length':0", 300, "its dead-letter exchange 'x' would not exist"},
	} {
		target := &Target{
			Definitions: parse(t, vhostV, policyP(c.before)), Nodes: []string{"a", "b", "c"},
			Queues: []Queue{{Name: Name{"v", "q"}, Type: c.kind, Messages: c.messages, Bytes: min(c.messages, 1e6) * 10}},
		}
		got := Make(target, parse(t, policyP(c.after)), Options{}).Report(9).Discards
		if len(got) != min(1, len(c.want)) || !strings.Contains(strings.Join(got, ""), c.want) {
			t.Errorf("%+v: %q", c, got)
		}
	}
}

func TestMake_DiscardsOfArrivingMessages(t *testing.T) {
	for _, c := range []struct {
		kept, archived string
		there          int64
		purges         bool
		want           string
	}{
		{"'max-length':5", "'max-length':50", 0, false, "max-length would be 5, with 10 messages"},
		{"'max-length':5", "'max-length':5", 0, false, ""}, // unacknowledged messages may exceed the limit
		{"'max-length':15", "'max-length':15", 6, false, "would exceed"},
		{"'max-length':15", "'max-length':15", 6, true, ""},
		{"'max-length-bytes':99", "'max-length-bytes':99", 6, false, "may exceed"},
		{"'max-length-bytes':99", "'max-length-bytes':99", 0, false, ""},
		{"'message-ttl':5", "'max-length':50", 0, false, "message-ttl would be 5"},
	} {
		q := Name{"v", "q"}
		target := &Target{Definitions: parse(t, vhostV, queueQ, policyP(c.kept)), Queues: []Queue{{Name: q, Messages: c.there}}}
		o := Options{OnlyAdd: true, Purges: c.purges, Arriving: map[Name]Arrival{q: {Messages: 10, Bytes: Unknown}}}
		got := Make(target, parse(t, vhostV, queueQ, policyP(c.archived)), o).Report(9).Discards
		if len(got) != min(1, len(c.want)) || !strings.Contains(strings.Join(got, ""), c.want) {
			t.Errorf("%+v: %q", c, got)
		}
	}
}

func TestMake_DiscardsByRoutesThatStayDeleted(t *testing.T) {
	const dlx = `'exchanges':[{'vhost':'v','name':'x','type':'fanout','durable':true}]`
	q, bound := Name{"v", "q"}, strings.NewReplacer("amq.direct", "x", "'q'", "'dead'").Replace(boundQ)
	both := strings.Replace(queueQ, "[", "[{'vhost':'v','name':'dead','durable':true},", 1)
	loadsQ := Options{Arriving: map[Name]Arrival{q: {Messages: 1, Bytes: Unknown}}, NeededQueues: []Name{q}}
	for _, c := range []struct {
		definition string
		options    Options
		want       string
	}{
		{"'dead-letter-exchange':'x'", loadsQ, "queue 'q' in vhost 'v': a destination"},
		{"'dead-letter-exchange':'','dead-letter-routing-key':'dead'", loadsQ, "queue 'q' in vhost 'v': a destination"},
		{"'max-length':9", loadsQ, ""},
		{"'max-length':9", Options{NeededExchanges: []Name{{"v", "x"}}}, "exchange 'x' in vhost 'v': a binding"},
	} {
		incoming := parse(t, vhostV, both, dlx, bound, policyP(c.definition))
		target := &Target{Definitions: parse(t, vhostV, policyP(c.definition)), Last: Make(&Target{}, incoming, Options{}).Record}
		got := Make(target, incoming, c.options).Report(9).Discards
		if len(got) != min(1, len(c.want)) || !strings.Contains(strings.Join(got, ""), c.want) {
			t.Errorf("%s: %q", c.definition, got)
		}
		c.options.Overwrite = true
		if len(Make(target, incoming, c.options).Discards) > 0 {
			t.Errorf("%s: something is discarded in spite of Overwrite", c.definition)
		}
	}
}

func TestReport_EffectiveSettings(t *testing.T) {
	target := &Target{Definitions: parse(t, vhostV, policyP("'max-length':5")), Nodes: []string{"a", "b"}}
	for i := range 7 {
		target.Queues = append(target.Queues, Queue{Name: Name{"v", fmt.Sprint("q", i)}})
	}
	target.Queues[0].Arguments = item{"x-max-length": 2}
	got := Make(target, parse(t, queueQ, policyP("'max-length':9,'ha-mode':'all'")), Options{}).Report(9)
	want := []string{
		"queue 'q0' in vhost 'v': ha-mode none -> all, replicas 1 -> 2",
		"queues 'q1', 'q2', 'q3', 'q4', 'q5' and 1 more in vhost 'v': ha-mode none -> all, max-length 5 -> 9, replicas 1 -> 2",
		"new queue 'q' in vhost 'v': ha-mode all, max-length 9, policy 'p', replicas 2",
	}
	if !slices.Equal(got.Queues, want) || got.Adds != "1 queue" || !slices.Equal(got.Updates, []string{"policy 'p' in vhost 'v'"}) {
		t.Errorf("%q", got)
	}
}

func TestRecord_FitsIntoParameters(t *testing.T) {
	r, read := Record{}, Record{}
	for i := range uint32(partEntries + 1) {
		r[uint64(i)<<40] = i
	}
	for i, p := range r.Parameters() {
		value := document.Text(document.TableOf(p)["value"])
		err := read.Add(value)
		if err != nil || len(value) > policy.MaxBody || document.TableOf(p)["name"] != RecordName(i) {
			t.Fatalf("part %d has %d bytes: %v", i, len(value), err)
		}
	}
	if len(read) != len(r) || read[partEntries<<40] != partEntries {
		t.Errorf("%d of %d entries are back", len(read), len(r))
	}
	if read.Add("AAAA") == nil {
		t.Error("a part of an entry is accepted")
	}
}

func TestKeepWinners(t *testing.T) {
	const all = `'policies':[
		{'vhost':'v','name':'a','pattern':'1|2','priority':0,'definition':{'max-length':1}},
		{'vhost':'v','name':'b','pattern':'1|3','priority':0,'definition':{'max-length':2}},
		{'vhost':'v','name':'c','pattern':'3|4','priority':0,'definition':{'max-length':3}},
		{'vhost':'v','name':'next','pattern':'5','priority':1,'definition':{'max-length':4}},
		{'vhost':'v','name':'top','pattern':'6','priority':9,'definition':{'max-length':5}}]`
	for name, c := range map[string]struct {
		winners         map[string]string
		byName, running bool
		want            string
	}{
		"the same winner":     {map[string]string{"q1": "b"}, true, false, "0 0 0 1 9"},
		"towards RabbitMQ":    {map[string]string{"q1": "b"}, false, false, "0 1 0 2 9"},
		"another winner":      {map[string]string{"q1": "a", "q2": "a"}, true, false, "1 0 0 2 9"},
		"a chain":             {map[string]string{"q1": "a", "q3": "b"}, true, false, "2 1 0 3 9"},
		"a contradiction":     {map[string]string{"q1": "a", "r1": "b"}, true, false, "0 0 0 1 9"},
		"a queue that runs":   {map[string]string{"q1": "a"}, true, true, "0 0 0 1 9"},
		"a winner not listed": {map[string]string{"q1": ""}, true, false, "0 0 0 1 9"},
	} {
		var source []Matched
		for queue, winner := range c.winners {
			source = append(source, Matched{Name: Name{"v", queue}, Policy: winner})
		}
		target, incoming := &Target{}, parse(t, all)
		if c.running {
			target = &Target{Definitions: parse(t, all), Queues: []Queue{{Name: Name{"v", "q1"}}}}
		}
		if WinnersKnown(incoming, source, target) != (c.winners["q1"] != "") {
			t.Errorf("%s: WinnersKnown is wrong", name)
		}
		KeepWinners(incoming, source, target, c.byName)
		var got []string
		for _, p := range document.Items(incoming, document.Policies) {
			got = append(got, fmt.Sprint(p["priority"]))
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("%s: the priorities are %s, want %s", name, got, c.want)
		}
	}
}

// The second run finds the priorities of the first on the target, and must not undo them.
func TestKeepWinners_Repeated(t *testing.T) {
	const tied = `'parameters':[
		{'vhost':'v','component':'operator_policy','name':'a','value':{'pattern':'q','priority':0,'definition':{'max-length':1}}},
		{'vhost':'v','component':'operator_policy','name':'b','value':{'pattern':'q','priority':0,'definition':{'max-length':2}}}]`
	source := []Matched{{Name: Name{"v", "q"}, OperatorPolicy: "a"}}
	target := &Target{}
	for range 2 {
		incoming := parse(t, vhostV, tied)
		notes := KeepWinners(incoming, source, target, true)
		if len(notes) != 1 || !strings.HasPrefix(notes[0], "operator policy 'a' in vhost 'v' gets priority 1") {
			t.Fatalf("%q", notes)
		}
		target = &Target{Definitions: incoming, Queues: []Queue{{Name: Name{"v", "q"}}}}
	}
}

func TestUnpin(t *testing.T) {
	for named, want := range map[string]string{
		"'a','b'":         `{"ha-mode":"nodes","ha-params":["a","b"]}`,
		"'a','b','c','d'": `{"ha-mode":"nodes","ha-params":["a","b","c","d"]}`,
		"'a','old'":       `{"ha-mode":"exactly","ha-params":2}`,
		"'x','y','x'":     `{"ha-mode":"exactly","ha-params":2}`,
	} {
		incoming := parse(t, policyP("'ha-mode':'nodes','ha-params':["+named+"]"))
		notes := Unpin(incoming, &Target{Nodes: []string{"a", "b", "c"}})
		got := string(encode(document.Items(incoming, document.Policies)[0]["definition"]))
		if got != want || len(notes) != strings.Count(want, "exactly") {
			t.Errorf("%s: %s, %q", named, got, notes)
		}
	}
}

func TestMake_PoliciesDoNotLimitARecoveredQueue(t *testing.T) {
	name := Name{"v", "amqpd.recovered.7"}
	queue := strings.Replace(queueQ, "'q'", "'"+name.Name+"'", 1)
	incoming := parse(t, vhostV, queue, policyP("'max-length':1,'max-length-bytes':1,'message-ttl':1,'expires':1"))
	for _, target := range []*Target{{}, {Definitions: parse(t, vhostV, queue), Queues: []Queue{{Name: name, Messages: 9, Bytes: 9}}}} {
		r := Make(target, incoming, Options{Arriving: map[Name]Arrival{name: {Messages: 9, Bytes: Unknown}}}).Report(9)
		if len(r.Discards) > 0 || len(r.Queues) != 1 || strings.Contains(r.Queues[0], " 1") {
			t.Errorf("%+v", r)
		}
	}
	rabbitMQ := &Target{RabbitMQ: true, Definitions: parse(t, vhostV, queue), Queues: []Queue{{Name: name, Messages: 9, Bytes: 9}}}
	if len(Make(rabbitMQ, incoming, Options{}).Discards) == 0 {
		t.Error("the plan expects RabbitMQ to exempt the queue too")
	}
}
