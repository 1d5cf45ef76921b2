package federation

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"

	"amqpd/broker"
	"amqpd/broker/auth"
	"amqpd/cluster/meta"
)

// failsOnce is a login backend that allows everything, but does not answer the first question about a topic.
type failsOnce struct{ failed atomic.Bool }

func (*failsOnce) Login(_ context.Context, claim auth.Claim) (auth.Identity, error) {
	return auth.Identity{Name: claim.User}, nil
}

func (b *failsOnce) Allows(_ context.Context, _ *auth.Identity, q auth.Question) (bool, error) {
	if q.Kind == auth.Topic && b.failed.CompareAndSwap(false, true) {
		return false, errors.New("the backend restarts")
	}
	return true, nil
}

func TestExchangeLink_BindsAfterAnOutageOfTheLoginBackend(t *testing.T) {
	backend := new(failsOnce)
	source := auth.Source{Service: &auth.Service{Name: "http", Backend: backend}}
	f := federateSelf(t, new(lateMessage), auth.Step{Authn: source, Authz: source})
	value := fmt.Appendf(nil, `{"uri":"amqp://%s","exchange":"amq.topic","reconnect-delay":0}`, f.address)
	f.must(f.Apply(meta.PutParameter{Parameter: meta.Parameter{Vhost: "/", Component: ComponentUpstream, Name: "u", Value: value}}))
	f.await("the backend has failed", backend.failed.Load)

	agent, err := f.As(broker.Actor{Operator: true}, "/")
	f.must(err)
	f.await("a message is forwarded", func() bool {
		_, err := agent.Publish(broker.Message{Exchange: "amq.topic"})
		f.must(err)
		return f.hasForwarded()
	})
}
