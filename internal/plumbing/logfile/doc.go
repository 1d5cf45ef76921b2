// Package logfile writes log lines without ever blocking the code that logs. A full disk or a stalled reader
// costs lines, which are counted, and never delays a client.
package logfile
