// Package importer loads definitions and archived messages into a broker through its HTTP API. A restore and a migration
// share it. The broker may be a RabbitMQ, which takes only definitions.
//
//	plan.go         reads the broker for package importplan, and prints the plan
//	definitions.go  reads the sections and fields of decoded definitions
//	census.go       counts what the broker holds
//	blocks.go       sends the blocks of an archive
package importer
