package findings

import (
	"fmt"
	"testing"
	"time"

	"amqpd/internal/cluster/meta"
)

func TestCheck_MissesAStandby(t *testing.T) {
	for _, c := range []struct {
		fields  string
		silence time.Duration
		want    []string
	}{
		{`"has_point":true,"point_age":9000`, 3 * time.Minute, nil},
		{`"has_point":true,"point_age":60000,"lacking":500`, 0, nil},
		{`"has_point":true,"ended":true`, time.Minute, nil},
		{`"has_point":true`, 4 * time.Minute, []string{"^warning standby.*has not reported for 4 min"}},
		{`"has_point":true,"ended":true`, 4 * time.Minute, []string{"^warning standby.*was stopped 4 min ago"}},
		{`"has_point":true,"point_age":240000`, 0, []string{"^warning standby.*is behind.*4 min old"}},
		{`"point_age":240000`, 0, []string{"^warning standby.*no complete point after 4 min"}},
		{`"has_point":true,"error":"disk full"`, 0, []string{"^warning standby.*fails.*disk full"}},
		{`"has_point":true,"lost":"points 3 to 5"`, 0, []string{"^warning standby.*damaged.*points 3 to 5"}},
	} {
		state, s := meta.New(), threeNodes()
		value := fmt.Appendf(nil, `{"id":"A","name":"dr1","interval":10000,"received":%d,%s}`, earlier(c.silence), c.fields)
		_, err := state.Apply(meta.PutGlobalParameter{Parameter: meta.GlobalParameter{Name: meta.StandbyPrefix + "A", Value: value}})
		if err != nil {
			t.Fatal(err)
		}
		s.Definitions = state.View()
		wantFindings(t, Check(s), c.want...)
	}
}
