package meta

// Vhost is a virtual host.
type Vhost struct {
	Name             string
	Description      string
	Tags             []string
	DefaultQueueType string  // "classic", "quorum", "stream", or "" for none (amqp-behaviour §4.4)
	Tracing          bool    // messages are copied to amq.rabbitmq.trace
	Limits           []Limit // sorted by name; changed only by the vhost limit commands
	Protected        bool    // DeleteVhost is refused; changed only by ProtectVhost
	Birth            uint64  // tells it from earlier virtual hosts of its name; see CountBirths
}

// Limit returns the value of a limit and whether it applies. A negative value means no limit
// (management-api §15).
func (v *Vhost) Limit(name string) (int64, bool) { return limitInForce(v.Limits, name) }

// code appends Protected and Birth only if they are set, so that earlier releases can read all other records.
func (v *Vhost) code(c *coder) {
	v.codeSettings(c)
	if c.reading && len(c.buf) > 0 || v.Protected || v.Birth != 0 {
		c.boolean(&v.Protected)
		born := c.reading && len(c.buf) > 0 || v.Birth != 0
		if born {
			c.uint64(&v.Birth)
		}
		if v.Birth == 0 && (born || !v.Protected) {
			c.fail("trailing bytes")
		}
	}
}

// codeSettings codes the fields that PutVhost carries.
func (v *Vhost) codeSettings(c *coder) {
	c.str(&v.Name)
	c.str(&v.Description)
	c.strs(&v.Tags)
	c.str(&v.DefaultQueueType)
	c.boolean(&v.Tracing)
	c.limits(&v.Limits)
}

// PutVhost creates a virtual host with its predeclared exchanges (amqp-behaviour §3.1), or replaces
// the description, tags and other settings of an existing one. Limits, Protected and Birth are kept, and
// their values in the command are ignored.
type PutVhost struct{ Vhost Vhost }

// DeleteVhost removes a virtual host and everything in it, including permissions, or fails with
// ErrNotFound. It fails with ErrReserved if the virtual host is protected.
type DeleteVhost struct{ Name string }

// ProtectVhost sets or clears a virtual host's protection from deletion, or fails with ErrNotFound.
type ProtectVhost struct {
	Name      string
	Protected bool
}

func (c PutVhost) code(k *coder) Command     { c.Vhost.codeSettings(k); return c }
func (c DeleteVhost) code(k *coder) Command  { k.str(&c.Name); return c }
func (c ProtectVhost) code(k *coder) Command { k.str(&c.Name); k.boolean(&c.Protected); return c }

func (c PutVhost) apply(t *txn) error {
	info := c.Vhost
	info.Limits, info.Protected = nil, false
	v, exists := t.vhost(info.Name)
	if exists {
		info.Limits, info.Protected, info.Birth = v.info.Limits, v.info.Protected, v.info.Birth
		v.info = &info
		t.set("vhost", info.Name, info.Name)
	} else if err := nameFits("vhost", "", info.Name); err != nil {
		return err
	} else {
		v, info.Birth = t.addVhost(info.Name), t.nextBirth()
		v.info = &info
		t.result.Created = true
		t.result.Added.Vhosts = append(t.result.Added.Vhosts, info.Name)
		t.result.Added.Exchanges = append(t.result.Added.Exchanges, v.predeclare(t.owner)...)
	}
	t.store(vhostKey(info.Name), &info)
	return nil
}

func (c ProtectVhost) apply(t *txn) error {
	v, ok := t.vhost(c.Name)
	if !ok {
		return noVhost(c.Name)
	}
	info := *v.info
	info.Protected = c.Protected
	v.info = &info
	t.set("vhost", info.Name, info.Name)
	t.store(vhostKey(info.Name), &info)
	return nil
}

func (c DeleteVhost) apply(t *txn) error {
	v, ok := t.vhost(c.Name)
	if !ok {
		return noVhost(c.Name)
	}
	if v.info.Protected {
		why := "Refusing to delete virtual host '" + c.Name + "' because it is protected from deletion"
		return &Error{Err: ErrReserved, Kind: "vhost", Name: c.Name, Why: why}
	}
	removed := &t.result.Removed
	for b := range v.bySource.all() {
		removed.Bindings = append(removed.Bindings, b)
	}
	for q := range v.allQueues() {
		removed.Queues = append(removed.Queues, q)
		t.next.queuesByID.remove(t.owner, byID(q))
		t.unplace(q)
	}
	for x := range v.exchanges.all() {
		removed.Exchanges = append(removed.Exchanges, x)
	}
	removed.Vhosts = append(removed.Vhosts, c.Name)
	if len(v.policies)+len(v.operatorPolicies) > 0 {
		t.policiesChanged(c.Name)
	}
	for key := range v.records(false) {
		t.forget(key)
	}
	t.next.vhosts.remove(t.owner, c.Name)
	return nil
}

func noVhost(name string) error { return &Error{Err: ErrNotFound, Kind: "vhost", Name: name} }

// vhostState is a virtual host and its contents.
type vhostState struct {
	owner *owner // the transaction that may modify this struct in place
	info  *Vhost // nil only while loading

	exchanges   index[*Exchange]
	queues      index[*Queue]
	delayQueues index[*Queue]

	// These hold the same bindings in two orders; see lessBySource and lessByDestination.
	bySource, byDestination tree[*Binding]

	permissions      index[*Permission] // by user
	topicPermissions tree[*TopicPermission]
	parameters       tree[*Parameter]

	// These are sorted in matching order; see comparePolicies. They are plain slices because policies
	// are few and are read far more often than changed.
	policies, operatorPolicies []Policy
	policiesSum                uint64 // see View.PoliciesSum
	ruleBytes                  int    // see rulesFit
}

func newVhostState(o *owner) *vhostState {
	return &vhostState{
		owner:            o,
		exchanges:        newIndex[*Exchange](),
		queues:           newIndex[*Queue](),
		delayQueues:      newIndex[*Queue](),
		bySource:         newTree(lessBySource),
		byDestination:    newTree(lessByDestination),
		permissions:      newIndex[*Permission](),
		topicPermissions: newTree(lessTopicPermission),
		parameters:       newTree(lessParameter),
	}
}
