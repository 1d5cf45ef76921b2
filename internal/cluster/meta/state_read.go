package meta

import "iter"

// Each read method of State uses the view that is current at the call. For several reads that must be
// consistent, take one View and use that.

// User calls [View.User] on the current view.
func (s *State) User(name string) (*User, bool) { return s.View().User(name) }

// Permission calls [View.Permission] on the current view.
func (s *State) Permission(user, vhost string) (*Permission, bool) {
	return s.View().Permission(user, vhost)
}

// TopicPermissions calls [View.TopicPermissions] on the current view.
func (s *State) TopicPermissions(user, vhost string) iter.Seq[*TopicPermission] {
	return s.View().TopicPermissions(user, vhost)
}

// Exchange calls [View.Exchange] on the current view.
func (s *State) Exchange(vhost, name string) (*Exchange, bool) { return s.View().Exchange(vhost, name) }

// Queue calls [View.Queue] on the current view.
func (s *State) Queue(vhost, name string) (*Queue, bool) { return s.View().Queue(vhost, name) }

// Queues calls [View.Queues] on the current view.
func (s *State) Queues(vhost string) iter.Seq[*Queue] { return s.View().Queues(vhost) }

// Bindings calls [View.Bindings] on the current view.
func (s *State) Bindings(vhost string) iter.Seq[*Binding] { return s.View().Bindings(vhost) }

// BindingsTo calls [View.BindingsTo] on the current view.
func (s *State) BindingsTo(vhost, destinationType, destination string) iter.Seq[*Binding] {
	return s.View().BindingsTo(vhost, destinationType, destination)
}

// Policies calls [View.Policies] on the current view.
func (s *State) Policies(vhost string) []Policy { return s.View().Policies(vhost) }
