// Package links tests shovels on real nodes: what they do to messages, who may set them, and ledgers through faults.
//
// LINK_FAULTS sets the number of faults in each ledger; `make link-faults` runs many. `make link-rates` measures CPU time.
package links
