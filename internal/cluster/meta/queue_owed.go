package meta

import "amqpd/amqp"

// OwedExchangeArgument and owedKeyArgument hold a queue's OwedTo. As arguments they need no new record or command, so every
// release stores and replicates them.
const (
	OwedExchangeArgument = "x-amqpd-owed-exchange"
	owedKeyArgument      = "x-amqpd-owed-routing-key"
)

// OwedTo says where a queue's backlog of dead letters goes. The zero value means that it has none.
type OwedTo struct {
	Set      bool
	Exchange string
	HasKey   bool
	Key      string
}

// OwedTo returns what the queue's leader has recorded with SetOwedTo.
func (q *Queue) OwedTo() (to OwedTo) {
	exchange, _ := q.Arguments.Get(OwedExchangeArgument)
	to.Exchange, to.Set = exchange.Str()
	if !to.Set {
		return OwedTo{}
	}
	key, _ := q.Arguments.Get(owedKeyArgument)
	to.Key, to.HasKey = key.Str()
	return to
}

// SetOwedTo returns the command that changes the result of q.OwedTo.
func (q *Queue) SetOwedTo(to OwedTo) SetQueueArguments {
	c := SetQueueArguments{Vhost: q.Vhost, Name: q.Name, ID: q.ID, Had: q.Arguments}
	if to.Set {
		c.Set = c.Set.With(OwedExchangeArgument, amqp.LongStr(to.Exchange))
	} else {
		c.Remove = append(c.Remove, OwedExchangeArgument)
	}
	if to.HasKey {
		c.Set = c.Set.With(owedKeyArgument, amqp.LongStr(to.Key))
	} else {
		c.Remove = append(c.Remove, owedKeyArgument)
	}
	return c
}
