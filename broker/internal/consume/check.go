package consume

import "amqpd/amqp"

// Check returns the 406 for a consumer that cannot be served as it asks. upgraded says whether all nodes have
// peer.FeatureAMQP10.
func Check(m *amqp.BasicConsume, upgraded bool) error {
	if !upgraded && IsLink(m.Arguments) {
		return amqp.PreconditionFailed(amqp.MethodBasicConsume, "link credit is not available until all nodes are upgraded")
	}
	return nil
}
