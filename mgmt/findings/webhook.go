package findings

import "amqpd/mgmt/nodes"

// ofWebhooks finds the nodes that cannot deliver their announcements.
func ofWebhooks(all []nodes.Node) (list []Finding) {
	for i := range all {
		n := &all[i]
		if n.Webhook.Failure == "" {
			continue
		}
		f := kindWebhook.found(Warning, n.Name+" cannot deliver findings to the webhook: "+n.Webhook.Failure,
			"Check the receiver and the setting health-webhook. The node keeps trying.")
		f.Node = n.Name
		list = append(list, *f)
	}
	return list
}

// IsFailedWebhook reports whether the finding says that findings cannot be announced.
func (f *Finding) IsFailedWebhook() bool { return f.Kind == kindWebhook }

// IsLostMajority reports whether the finding says that the cluster has no majority.
func (f *Finding) IsLostMajority() bool { return f.Kind == kindNoMajority }
