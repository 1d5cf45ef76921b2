package shovel

import (
	"context"
	"log/slog"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"amqpd/amqp"
	"amqpd/internal/amqpclient"
	"amqpd/internal/broker"
)

// fakeEndpoint answers with a status and a Retry-After. The status 0 means that it never answers.
type fakeEndpoint func(id string) (status int, retryAfter string)

func (f fakeEndpoint) RoundTrip(r *http.Request) (*http.Response, error) {
	status, retryAfter := f(r.Header.Get("Webhook-Id"))
	if status == 0 {
		<-r.Context().Done()
		return nil, r.Context().Err()
	}
	return &http.Response{StatusCode: status, Header: http.Header{"Retry-After": {retryAfter}}, Body: http.NoBody}, nil
}

func fakePoster(t *testing.T, keys string, source deadLettering, f fakeEndpoint) *poster {
	return &poster{
		endpoint: parseEndpoint(t, keys), transport: f, log: slog.New(slog.DiscardHandler), forwarded: new(atomic.Uint64),
		awaitLease: func(context.Context) error { return nil }, deadLettering: func(*amqpclient.Delivery) deadLettering { return source },
		backoff: backoff{turn: make(chan struct{}, 1)}, failing: map[*posting]struct{}{},
	}
}

func withID(id string) *amqpclient.Delivery {
	return &amqpclient.Delivery{Properties: amqp.Properties{MessageID: []byte(id)}}
}

func statusOf(p *poster) broker.LinkStatus {
	s := broker.LinkStatus{Counters: map[string]int64{}, Details: map[string]string{}}
	p.describe(&s)
	return s
}

func TestPoster_OutlastsAnHourOf503(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const messages = 64
		back := time.Now().Add(time.Hour)
		var refused atomic.Int64
		p := fakePoster(t, "", deadLettering{reachesQueue: true, deliveryLimit: 0}, func(string) (int, string) {
			if time.Now().Before(back) {
				refused.Add(1)
				return 503, ""
			}
			return 200, ""
		})
		var all sync.WaitGroup
		for range messages {
			all.Go(func() { p.deliver(t.Context(), t.Context(), new(amqpclient.Delivery)) })
		}
		time.Sleep(time.Hour - time.Second)
		s := statusOf(p)
		if s.Counters["pending"] != messages || s.Counters["waiting_until"] < time.Now().UnixMilli() || !strings.Contains(s.Details["blocked"], "503") {
			t.Errorf("during the outage: %+v", s)
		}
		all.Wait()
		if n := refused.Load(); n < 60 || n > messages+70 {
			t.Errorf("%d requests during the outage; want one a minute after the first", n)
		}
		s = statusOf(p)
		if late := time.Since(back); late > longestPause || s.Counters["forwarded"] != messages || s.Counters["waiting_until"]+s.Counters["failing_since"] != 0 {
			t.Errorf("%v after the outage: %+v", late, s)
		}
	})
}

func TestPoster_DeadLettersOnlyWhatIsTheMessagesFault(t *testing.T) {
	limited, nowhere := deadLettering{reachesQueue: true, deliveryLimit: 2}, deadLettering{deliveryLimit: 2}
	for _, c := range []struct {
		statuses []int
		source   deadLettering
		requests int // until the message is dead-lettered; 0 means that it is kept
	}{
		{[]int{0, 301, 401, 403, 404, 405, 408, 410, 429, 502, 503, 504}, limited, 0},
		{[]int{400, 422, 500}, limited, 3},
		{[]int{500}, deadLettering{reachesQueue: true, deliveryLimit: -1}, 0},
		{[]int{418}, deadLettering{reachesQueue: true, deliveryLimit: -1}, 1},
		{[]int{418, 500}, nowhere, 0},
	} {
		for _, status := range c.statuses {
			synctest.Test(t, func(t *testing.T) {
				requests := 0
				p := fakePoster(t, `"dest-dead-letter-on":[418]`, c.source, func(string) (int, string) {
					requests++
					return status, ""
				})
				ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
				defer cancel()
				result := p.deliver(ctx, ctx, withID("m"))
				if (c.requests == 0 && (result != kept || requests < 30)) || (c.requests > 0 && (result != deadLettered || requests != c.requests)) {
					t.Errorf("%d from %+v: outcome %d after %d requests", status, c.source, result, requests)
				}
			})
		}
	}
}

func TestPoster_ObeysRetryAfterForAllMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		p := fakePoster(t, "", deadLettering{}, func(id string) (int, string) {
			if id == "first" && time.Since(began) == 0 {
				return 429, "600"
			}
			return 200, ""
		})
		go p.deliver(t.Context(), t.Context(), withID("first"))
		time.Sleep(time.Second)
		p.deliver(t.Context(), t.Context(), withID("second"))
		if waited := time.Since(began); waited != 10*time.Minute {
			t.Errorf("the second message was posted after %v", waited)
		}
	})
}

func TestPoster_OneFailingMessageIsNamedAndStopsNoOther(t *testing.T) {
	for _, status := range []int{0, 500, 502} {
		synctest.Test(t, func(t *testing.T) {
			p := fakePoster(t, "", deadLettering{deliveryLimit: -1}, func(id string) (int, string) {
				if id == "bad" {
					return status, ""
				}
				time.Sleep(time.Second)
				return 200, ""
			})
			ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
			defer cancel()
			go p.deliver(t.Context(), t.Context(), withID("bad"))
			for p.deliver(ctx, ctx, withID("good")) == accepted {
			}
			if s := statusOf(p); s.Counters["forwarded"] < 3400 || s.Details["failing_message_id"] != "bad" || s.Counters["failing_attempts"] < 30 {
				t.Errorf("%d: %+v", status, s)
			}
		})
	}
}
