package meta

import "iter"

// Each read method of State uses the view that is current at the call. For several reads that must be
// consistent, take one View and use that.

// Vhosts calls [View.Vhosts] on the current view.
func (s *State) Vhosts() iter.Seq[*Vhost] { return s.View().Vhosts() }

// Vhost calls [View.Vhost] on the current view.
func (s *State) Vhost(name string) (*Vhost, bool) { return s.View().Vhost(name) }

// Users calls [View.Users] on the current view.
func (s *State) Users() iter.Seq[*User] { return s.View().Users() }

// User calls [View.User] on the current view.
func (s *State) User(name string) (*User, bool) { return s.View().User(name) }

// Permission calls [View.Permission] on the current view.
func (s *State) Permission(user, vhost string) (*Permission, bool) {
	return s.View().Permission(user, vhost)
}

// Permissions calls [View.Permissions] on the current view.
func (s *State) Permissions(vhost string) iter.Seq[*Permission] { return s.View().Permissions(vhost) }

// UserPermissions calls [View.UserPermissions] on the current view.
func (s *State) UserPermissions(user string) iter.Seq[*Permission] {
	return s.View().UserPermissions(user)
}

// TopicPermission calls [View.TopicPermission] on the current view.
func (s *State) TopicPermission(user, vhost, exchange string) (*TopicPermission, bool) {
	return s.View().TopicPermission(user, vhost, exchange)
}

// TopicPermissions calls [View.TopicPermissions] on the current view.
func (s *State) TopicPermissions(user, vhost string) iter.Seq[*TopicPermission] {
	return s.View().TopicPermissions(user, vhost)
}

// VhostTopicPermissions calls [View.VhostTopicPermissions] on the current view.
func (s *State) VhostTopicPermissions(vhost string) iter.Seq[*TopicPermission] {
	return s.View().VhostTopicPermissions(vhost)
}

// Exchange calls [View.Exchange] on the current view.
func (s *State) Exchange(vhost, name string) (*Exchange, bool) { return s.View().Exchange(vhost, name) }

// Exchanges calls [View.Exchanges] on the current view.
func (s *State) Exchanges(vhost string) iter.Seq[*Exchange] { return s.View().Exchanges(vhost) }

// ExchangesFrom calls [View.ExchangesFrom] on the current view.
func (s *State) ExchangesFrom(vhost, name string) iter.Seq[*Exchange] {
	return s.View().ExchangesFrom(vhost, name)
}

// Queue calls [View.Queue] on the current view.
func (s *State) Queue(vhost, name string) (*Queue, bool) { return s.View().Queue(vhost, name) }

// QueueByID calls [View.QueueByID] on the current view.
func (s *State) QueueByID(id uint64) (*Queue, bool) { return s.View().QueueByID(id) }

// Queues calls [View.Queues] on the current view.
func (s *State) Queues(vhost string) iter.Seq[*Queue] { return s.View().Queues(vhost) }

// QueuesFrom calls [View.QueuesFrom] on the current view.
func (s *State) QueuesFrom(vhost, name string) iter.Seq[*Queue] {
	return s.View().QueuesFrom(vhost, name)
}

// QueuesByID calls [View.QueuesByID] on the current view.
func (s *State) QueuesByID() iter.Seq[*Queue] { return s.View().QueuesByID() }

// Bindings calls [View.Bindings] on the current view.
func (s *State) Bindings(vhost string) iter.Seq[*Binding] { return s.View().Bindings(vhost) }

// BindingsFrom calls [View.BindingsFrom] on the current view.
func (s *State) BindingsFrom(vhost, exchange string) iter.Seq[*Binding] {
	return s.View().BindingsFrom(vhost, exchange)
}

// BindingsTo calls [View.BindingsTo] on the current view.
func (s *State) BindingsTo(vhost, destinationType, destination string) iter.Seq[*Binding] {
	return s.View().BindingsTo(vhost, destinationType, destination)
}

// Policies calls [View.Policies] on the current view.
func (s *State) Policies(vhost string) []Policy { return s.View().Policies(vhost) }

// OperatorPolicies calls [View.OperatorPolicies] on the current view.
func (s *State) OperatorPolicies(vhost string) []Policy { return s.View().OperatorPolicies(vhost) }

// Policy calls [View.Policy] on the current view.
func (s *State) Policy(vhost, name string) (*Policy, bool) { return s.View().Policy(vhost, name) }

// OperatorPolicy calls [View.OperatorPolicy] on the current view.
func (s *State) OperatorPolicy(vhost, name string) (*Policy, bool) {
	return s.View().OperatorPolicy(vhost, name)
}

// Parameters calls [View.Parameters] on the current view.
func (s *State) Parameters(vhost string) iter.Seq[*Parameter] { return s.View().Parameters(vhost) }

// Parameter calls [View.Parameter] on the current view.
func (s *State) Parameter(vhost, component, name string) (*Parameter, bool) {
	return s.View().Parameter(vhost, component, name)
}

// GlobalParameters calls [View.GlobalParameters] on the current view.
func (s *State) GlobalParameters() iter.Seq[*GlobalParameter] { return s.View().GlobalParameters() }

// GlobalParameter calls [View.GlobalParameter] on the current view.
func (s *State) GlobalParameter(name string) (*GlobalParameter, bool) {
	return s.View().GlobalParameter(name)
}

// Counts calls [View.Counts] on the current view.
func (s *State) Counts() Counts { return s.View().Counts() }

// QueueCount calls [View.QueueCount] on the current view.
func (s *State) QueueCount(vhost string) int { return s.View().QueueCount(vhost) }
