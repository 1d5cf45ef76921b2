// Package historyfile opens and checks the databases of rates and audit entries in a data directory. A node
// works without them.
package historyfile
