package federation

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"amqpd/internal/auth"
	"amqpd/internal/broker"
	"amqpd/internal/cluster/meta"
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
	f.federateTopics()
	f.await("the backend has failed", backend.failed.Load)
	f.awaitTopicMessage()
}

func (f *selfFederated) federateTopics() {
	value := fmt.Appendf(nil, `{"uri":"amqp://%s","exchange":"amq.topic","reconnect-delay":0}`, f.address)
	f.must(f.Apply(meta.PutParameter{Parameter: meta.Parameter{Vhost: "/", Component: ComponentUpstream, Name: "u", Value: value}}))
}

func (f *selfFederated) awaitTopicMessage() {
	agent, err := f.As(broker.Actor{Operator: true}, "/")
	f.must(err)
	f.await("a message is forwarded", func() bool {
		_, err := agent.Publish(broker.Message{Exchange: "amq.topic"})
		f.must(err)
		return f.hasForwarded()
	})
}

// A refusal does not always say that it is temporary, and an operator may grant the permission later.
func TestExchangeLink_TriesARefusedBindingAgain(t *testing.T) {
	usual := checkInterval
	t.Cleanup(func() { checkInterval = usual })
	checkInterval = 100 * time.Millisecond
	f := federateSelf(t, new(lateMessage))
	allow := func(read string) {
		f.must(f.Apply(meta.PutTopicPermission{Permission: meta.TopicPermission{
			Vhost: "/", User: "guest", Exchange: "amq.topic", Write: ".*", Read: read,
		}}))
	}
	allow("^other$")
	f.federateTopics()
	f.await("the binding is refused", func() bool { return strings.Contains(fmt.Sprint(f.Links()), "is not federated") })
	allow(".*")
	f.awaitTopicMessage()
}
