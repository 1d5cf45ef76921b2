package server

import "amqpd/internal/broker"

// SimBroker returns the node's broker.
func (s *Server) SimBroker() *broker.Broker { return s.process.node.(openedBroker).Broker }
