package controlsocket

// The paths of the control server, besides nodeclient.IdentityPath. Orders are posted below OrderPath. SettingsPath lists
// the settings, even while the broker is stopped.
const (
	SettingsPath = "/control/settings"
	OrderPath    = "/control/order/"
)

// The orders that a node's process accepts on its socket.
const (
	Stop        = "stop"
	StopApp     = "stop_app"
	StartApp    = "start_app"
	Reset       = "reset"
	ForceReset  = "force_reset"
	JoinCluster = "join_cluster"
)

// Orders lists all orders.
var Orders = []string{Stop, StopApp, StartApp, Reset, ForceReset, JoinCluster}

// NoteHeader, in the response to an order, says what the bin has kept of the data that the order has removed.
const NoteHeader = "Amqpd-Note"
