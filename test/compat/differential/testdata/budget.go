// The tests add this file to cmd/amqpd, so that another budget costs a link and no second compilation.
package main

import (
	"os"
	"strconv"
	_ "unsafe" // for go:linkname
)

//go:linkname stepEntries amqpd/queue.stepEntries
var stepEntries int

//go:linkname stepBytes amqpd/queue.stepBytes
var stepBytes int

func init() {
	if stepEntries == 0 || stepBytes == 0 {
		panic("package queue has renamed the variables of its budget")
	}
	entries, err := strconv.Atoi(os.Getenv("DIFFER_BUDGET"))
	if err != nil {
		panic(err)
	}
	stepBytes = stepBytes / stepEntries * entries
	stepEntries = entries
}
