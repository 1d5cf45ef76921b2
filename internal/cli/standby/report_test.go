package standby

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"amqpd/internal/api/standbyreport"
)

func TestReporter_ReportsEveryMinuteAndLastingChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var (
			mu      sync.Mutex
			state   standbyreport.Report
			refusal error
			got     []string
		)
		began := time.Now()
		at := func(second int, change func()) {
			time.Sleep(time.Until(began.Add(time.Duration(second)*time.Second + time.Millisecond)))
			mu.Lock()
			defer mu.Unlock()
			change()
		}
		current := func() (standbyreport.Report, bool) {
			mu.Lock()
			defer mu.Unlock()
			return state, true
		}
		send := func(_ context.Context, r standbyreport.Report) error {
			mu.Lock()
			defer mu.Unlock()
			got = append(got, fmt.Sprint(int(time.Since(began).Seconds()), " ", r.State()))
			return refusal
		}
		ctx, stop := context.WithCancel(t.Context())
		go reporter{current, send, slog.New(slog.DiscardHandler)}.run(ctx)

		at(1, func() { state.HasPoint = true })
		at(10, func() { state.Error = "a failover" })
		at(12, func() { state.Error = "" })
		at(80, func() { state.Error, refusal = "no majority", errors.New("no majority") })
		at(87, func() { refusal = nil })
		at(100, func() { state.Error = "" })
		at(110, func() { state.Lost = "point 7" })
		at(120, stop)
		synctest.Wait()
		want := []string{"1 current", "66 current", "85 failing", "90 failing", "100 current", "115 current", "120 stopped"}
		if !slices.Equal(got, want) {
			t.Errorf("reports %q, want %q", got, want)
		}
	})
}
