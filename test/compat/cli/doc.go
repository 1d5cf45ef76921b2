// Package cli compares the output and exit codes of amqpd's rabbitmqctl and related commands with
// those of RabbitMQ 3.10.8, and in testdata/rabbitmq-4.txt with those of 4.2.5.
//
// testdata holds recordings from RabbitMQ, one file for each session on a fresh node. A block is a
// command line for sh, followed by its result:
//
//	$ rabbitmqctl delete_user nobody
//	  a line on standard output
//	! a line on standard error
//	= 70                              the exit code, if it is not 0
//	~ why amqpd differs               followed by amqpd's result, in the same form
//	@ publish orders 3                a client action
//
// Values that differ between runs, such as ports and PIDs, are normalized before the comparison (see
// variableParts).
//
// To record again, set RABBITMQ_COMMANDS to the directory of RabbitMQ's commands, which must find a
// fresh node in their environment, and AMQP_ADDR to that node's address:
//
//	go test ./test/compat/cli -record -run 'Commands/users'
package cli
