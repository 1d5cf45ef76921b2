// Package seed provides the definitions that come from a node's configuration: the files to import at a start, and
// the defaults of new virtual hosts. It also recognises a node that has only those of its first start.
package seed
