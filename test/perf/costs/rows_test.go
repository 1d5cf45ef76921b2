package costs

var (
	alone = []int{1}
	both  = []int{1, 3}
)

var rows = []row{
	// Requests whose client waits for each reply.
	{name: "round trip", nodes: both, rabbitMQ: true, work: roundTrip},
	{name: "transient message", nodes: both, rabbitMQ: true, work: transientMessage},
	{name: "confirmed message", nodes: both, rabbitMQ: true, work: confirmedMessage},
	{name: "direct reply-to", nodes: both, rabbitMQ: true, work: directCall},
	{name: "queue per call", nodes: both, rabbitMQ: true, work: callWithQueue},
	{name: "bind and unbind", nodes: both, rabbitMQ: true, work: rebind},
	{name: "commit", nodes: both, rabbitMQ: true, work: commits(1)},
	{name: "commit on 32 connections", nodes: both, rabbitMQ: true, work: commits(32)},
	{name: "commit by 32 consumers", nodes: both, rabbitMQ: true, work: consumersCommit},

	// The HTTP API, and the requests of the console's pages.
	{name: "list permissions", nodes: alone, size: 300, rabbitMQ: true, work: listPermissions},
	{name: "declare over HTTP", nodes: both, rabbitMQ: true, work: declareOverHTTP},
	{name: "read a quiet queue", nodes: both, size: 200, rabbitMQ: true, work: readQuietQueue},
	{name: "read a queue with 200 publishers", nodes: both, rabbitMQ: true, work: readBusyQueue},
	{name: "read a fair queue", nodes: alone, size: 30_000, work: readBacklog(fair), relative: relative{"a plain queue", readBacklog(nil)}},
	{name: "list the bin", nodes: both, size: 900, work: listBin, relative: relative{"a list of queues", listQueues}},
	{name: "read one queue's removals", nodes: both, size: 900, work: readRemovals},
	{name: "list HTTP shovels", nodes: alone, size: 100, work: listShovels},

	// MQTT.
	{name: "MQTT subscribe", nodes: both, size: 200, rabbitMQ: true, work: subscribeMQTT},
	{name: "MQTT resume", nodes: both, size: 200, rabbitMQ: true, work: resumeMQTT},
	{name: "MQTT topic permission", nodes: alone, size: 500, work: devices(true), relative: relative{"no topic permission", devices(false)}},

	// Queues that decide on their deliveries.
	{name: "fair queue", nodes: alone, size: 30_000, work: drain(fair), relative: relative{"a plain queue", drain(nil)}},
	{name: "delivery rate", nodes: alone, size: 30_000, work: drain(paced), relative: relative{"a plain queue", drain(nil)}},
	{name: "HTTP shovel", nodes: alone, size: 10_000, work: postBacklog},

	// Commands.
	{name: "apply", nodes: both, size: 1000, work: apply, relative: relative{"applying the file again", applyAgain}},
	{name: "queue peek", nodes: alone, size: 10_000, work: peekAll, relative: relative{"consume --json", consumeAll}},
	{name: "queue redrive", nodes: alone, size: 20_000, work: redrive, relative: relative{"queue move", moveLetters}},
	{name: "consume --exec", nodes: alone, size: 300, work: consumeWithCommand, relative: relative{"the shell alone", shellAlone}},
	{name: "undo a purge", nodes: both, size: 20_000, work: undoPurge, relative: relative{"queue move", moveBacklog}},
	{name: "undo a virtual host", nodes: both, size: 300, work: undoVhost, relative: relative{"restore", restoreVhost}},
	{name: "standby recover", nodes: alone, size: 20_000, work: recoverBacklog, relative: relative{"standby promote", promoteBacklog}},
}
