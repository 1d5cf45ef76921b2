package stream

// The keys of the commands.
const (
	keyDeclarePublisher = iota + 1
	keyPublish
	keyPublishConfirm
	keyPublishError
	keyQuerySequence
	keyDeletePublisher
	keySubscribe
	keyDeliver
	keyCredit
	keyStoreOffset
	keyQueryOffset
	keyUnsubscribe
	keyCreate
	keyDelete
	keyMetadata
	keyMetadataUpdate
	keyPeerProperties
	keySaslHandshake
	keySaslAuthenticate
	keyTune
	keyOpen
	keyClose
	keyHeartbeat
	keyRoute
	keyPartitions
	keyConsumerUpdate
	keyCommandVersions
	keyStreamStats
	keyCreateSuper
	keyDeleteSuper

	// responseBit is set in the key of a response.
	responseBit = 0x8000
)

// command describes a frame that a client may send.
type command struct {
	name   string
	states state // those in which it is allowed
	traits traits
	// handle reads the fields, and acts unless they are short. An error drops the connection.
	handle func(*conn, *request) error
}

type traits uint8

const (
	correlated traits = 1 << iota // the fields begin with a correlation id
	announced                     // ExchangeCommandVersions lists it
	answers                       // it answers a frame of the server; clients differ in whether they set responseBit
)

const anyState = greeting | tuning | opening | running

// commands is indexed by key. init fills it, because one handler reads it.
var commands [keyDeleteSuper + 1]command

func init() {
	commands = [...]command{
		keyPeerProperties:   {"PeerProperties", greeting, correlated, (*conn).peerProperties},
		keySaslHandshake:    {"SaslHandshake", greeting | running, correlated, (*conn).saslHandshake},
		keySaslAuthenticate: {"SaslAuthenticate", greeting | running, correlated, (*conn).saslAuthenticate},
		keyTune:             {"Tune", tuning, answers, (*conn).tune},
		keyOpen:             {"Open", opening, correlated, (*conn).open},
		keyCommandVersions:  {"ExchangeCommandVersions", running, correlated, (*conn).commandVersions},
		keyHeartbeat:        {"Heartbeat", anyState, announced, func(*conn, *request) error { return nil }},
		keyClose:            {"Close", anyState, correlated | announced, (*conn).closeByClient},

		keyCreate:      {"Create", running, correlated | announced, (*conn).create},
		keyDelete:      {"Delete", running, correlated | announced, (*conn).delete},
		keyCreateSuper: {"CreateSuperStream", running, correlated | announced, (*conn).createSuper},
		keyDeleteSuper: {"DeleteSuperStream", running, correlated | announced, (*conn).deleteSuper},
		keyMetadata:    {"Metadata", running, correlated | announced, (*conn).metadata},
		keyPartitions:  {"Partitions", running, correlated | announced, (*conn).partitions},
		keyRoute:       {"Route", running, correlated | announced, (*conn).route},
		keyStreamStats: {"StreamStats", running, correlated | announced, (*conn).streamStats},

		keyDeclarePublisher: {"DeclarePublisher", running, correlated | announced, (*conn).declarePublisher},
		keyPublish:          {"Publish", running, announced, (*conn).publish},
		keyQuerySequence:    {"QueryPublisherSequence", running, correlated | announced, (*conn).querySequence},
		keyDeletePublisher:  {"DeletePublisher", running, correlated | announced, (*conn).deletePublisher},

		keySubscribe:      {"Subscribe", running, correlated | announced, (*conn).subscribe},
		keyCredit:         {"Credit", running, announced, (*conn).credit},
		keyConsumerUpdate: {"ConsumerUpdate", running, correlated | answers, (*conn).consumerUpdated},
		keyStoreOffset:    {"StoreOffset", running, announced, (*conn).storeOffset},
		keyQueryOffset:    {"QueryOffset", running, correlated | announced, (*conn).queryOffset},
		keyUnsubscribe:    {"Unsubscribe", running, correlated | announced, (*conn).unsubscribe},
	}
}

// commandOf returns the command with a key and a version, or nil.
func commandOf(key, version uint16) *command {
	index := key &^ responseBit
	if int(index) >= len(commands) || version < 1 || version > newestVersion(index) {
		return nil
	}
	if cmd := &commands[index]; cmd.handle != nil && (key == index || cmd.traits&answers != 0) {
		return cmd
	}
	return nil
}

// newestVersion returns the highest version of a command that a client may send.
func newestVersion(key uint16) uint16 {
	if key == keyPublish {
		return 2 // with filter values
	}
	return 1
}

// code is a response code.
type code uint16

const (
	codeOK code = iota + 1
	codeNoStream
	codeSubscriptionExists
	codeNoSubscription
	codeStreamExists
	codeUnavailable
	codeMechanism
	codeAuthentication
	codeSasl
	codeChallenge // no mechanism of the broker has one
	codeLoopback
	codeVhost
	codeUnknownFrame
	codeFrameTooLarge
	codeInternal
	codeAccessRefused
	codePrecondition
	codeNoPublisher
	codeNoOffset
	codeOtherMechanism
	codeOtherUser
)

// errorNames has the codes that are counted, with their names in RabbitMQ's metrics.
var errorNames = [...]string{
	codeNoStream:           "stream_does_not_exist",
	codeSubscriptionExists: "subscription_id_already_exists",
	codeNoSubscription:     "subscription_id_does_not_exist",
	codeStreamExists:       "stream_already_exists",
	codeUnavailable:        "stream_not_available",
	codeMechanism:          "sasl_mechanism_not_supported",
	codeAuthentication:     "authentication_failure",
	codeSasl:               "sasl_error",
	codeChallenge:          "sasl_challenge",
	codeLoopback:           "sasl_authentication_failure_loopback",
	codeVhost:              "vhost_access_failure",
	codeUnknownFrame:       "unknown_frame",
	codeFrameTooLarge:      "frame_too_large",
	codeInternal:           "internal_error",
	codeAccessRefused:      "access_refused",
	codePrecondition:       "precondition_failed",
	codeNoPublisher:        "publisher_does_not_exist",
}
