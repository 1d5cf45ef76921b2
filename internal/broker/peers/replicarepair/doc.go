// Package replicarepair repairs the placements of queues whose nodes stay down. It replaces their replicas, and promotes
// the most complete unsynced replica of a queue without a leader if its policy allows that. It also compares
// the replicas for an operator who promotes one by force (promotion.go).
package replicarepair
