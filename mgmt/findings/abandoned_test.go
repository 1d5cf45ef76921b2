package findings

import (
	"fmt"
	"slices"
	"testing"
)

func TestCheck_SumsUpQueuesWithGeneratedNames(t *testing.T) {
	for format, want := range map[string]string{"result-%012x": "result-*", "%08x-93f2-4d6e.reply": "*", "amq.gen-%d": "amq.gen-*", "orders.%d": ""} {
		var queues []*Queue
		for i := range minAbandoned {
			queues = append(queues, queueWith(waiting, func(q *Queue) { q.Name = fmt.Sprintf(format, i) }))
		}
		counted := slices.DeleteFunc(Check(threeNodes(queues...)), func(f Finding) bool { return f.Consequence })
		if len(counted) != either(want == "", minAbandoned, 1) || want != "" && counted[0].Name != want {
			t.Errorf("%s: got %v", format, counted)
		}
	}
}
