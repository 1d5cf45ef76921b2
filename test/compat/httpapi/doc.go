// Command httpapi replays a recorded session with RabbitMQ 3.10.8's management API against a node, and
// compares the responses: status, fields and their types, headers, and error texts.
// test/compat/clients/shapes.sh runs it.
//
//	go run ./test/compat/httpapi --http 127.0.0.1:15672 --amqp 127.0.0.1:5672
//
// It creates two virtual hosts and some users, generates AMQP traffic during the session, and cleans
// up afterwards.
//
// Terms:
//
//	shape       the structure of a value: its types, its fields and their shapes
//	request     one entry of the session: a request and the expected response
//	section     setup, look, refuse, probe and teardown, in this order
//	name        a placeholder such as {v}, {u_amqp} or {conn}; see names.go
//	difference  a field or request that differs on purpose, with the reason
//
// The recording is in three text files in testdata:
//
//	shapes.txt   shape NAME TYPES, followed by one tab-indented line per field:
//	             NAME TYPES [sometimes|may] [in A|B]. TYPES is @SHAPE, or JSON types
//	             separated by |; an array type is followed by "of TYPES".
//	             By default a field must be in every object of a response. With
//	             "sometimes" it must be in at least one; with "may" it is optional.
//	             "*" stands for all other fields. "when KEY=VALUE" lists the extra
//	             fields of objects that have that value.
//	session.txt  ID METHOD PATH STATUS, followed by attribute lines; see the
//	             variable attributes in session.go.
//	differs.txt  "field NAME: reason" or "request ID: reason". An entry that does
//	             not differ fails the run, which keeps the list accurate.
//
// The command does not compare numeric values. Like real clients, it tolerates fields that were not
// recorded.
package main
