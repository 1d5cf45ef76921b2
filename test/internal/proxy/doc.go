// Package proxy has a TCP proxy whose connections a test can cut, slow down, or make lose what they carry.
package proxy
