// Package manual runs the commands in the docs exactly as they are written: for each page, all
// code blocks marked sh, in order, in one shell.
//
// Each page runs in its own Linux namespaces, with a loopback-only network and temporary
// directories in place of /etc, /var and /usr/local/bin.
package manual
