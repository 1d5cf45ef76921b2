// Package transferplan holds the result of trying a transfer: how many messages the transfer would take, and which queues would
// get them. The broker fills in a [Plan], and the preview of the management API judges and explains it.
package transferplan
