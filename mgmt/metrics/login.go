package metrics

import (
	"net"
	"net/http"
	"net/netip"

	"amqpd/broker"
	"amqpd/broker/auth"
)

// admit reports whether a request authenticates a user with the monitoring or administrator tag.
// Otherwise it answers 401.
func (s *Server) admit(w http.ResponseWriter, r *http.Request) bool {
	if name, password, given := r.BasicAuth(); given {
		peer := net.IPv4zero // an unknown address does not count as loopback
		if from, err := netip.ParseAddrPort(r.RemoteAddr); err == nil {
			peer = from.Addr().AsSlice()
		}
		user, err := s.broker.Login(name, password, peer)
		if err != nil {
			s.broker.AuditRefusedLogin(broker.Actor{Peer: r.RemoteAddr, Via: "http"}, "metrics", err)
		} else if auth.ParseTags(user.Tags).Has(auth.Monitoring) {
			return true
		}
	}
	w.Header().Set("Www-Authenticate", `Basic realm="RabbitMQ Prometheus"`)
	w.WriteHeader(http.StatusUnauthorized)
	return false
}
