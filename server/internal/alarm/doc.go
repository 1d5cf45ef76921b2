// Package alarm watches memory and disk space. An alarm is on while one of them is low, and the broker then
// stops reading from publishers.
package alarm
