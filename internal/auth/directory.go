package auth

// User is a user record from the cluster's metadata, or the result of a login.
type User struct {
	Name             string
	PasswordHash     string   // in the format of HashingAlgorithm; "" disables password login
	HashingAlgorithm string   // a Hashing.Algorithm; "" means MD5, as in old definitions
	Tags             []string // see ParseTags; unknown tags are kept but have no effect
	Outside          *Outside // set by a login that involved a Backend
}

// Permission holds a user's rights in one virtual host, as three unanchored regular expressions for
// queue and exchange names. An empty expression grants nothing (amqp-behaviour §8).
type Permission struct {
	Configure string
	Write     string
	Read      string
}

// TopicPermission restricts the routing keys that a user may publish or bind with on one topic
// exchange (amqp-behaviour §8).
type TopicPermission struct {
	Exchange string
	Write    string // regular expression for the routing key of a publish
	Read     string // regular expression for the key of a binding
}

// Directory looks up users and permissions. It must be safe for concurrent use, and fast, because
// it is called on every Cache miss.
type Directory interface {
	// User returns the named user and whether it exists.
	User(name string) (User, bool)
	// Permission returns the user's permission in the virtual host, or false if the user has no access
	// to it.
	Permission(user, vhost string) (Permission, bool)
	// TopicPermission returns the user's permission for a topic exchange, or false if there is none.
	TopicPermission(user, vhost, exchange string) (TopicPermission, bool)
}
