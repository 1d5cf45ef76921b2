// Package footprint estimates how many bytes of memory the objects take that clients create, for quotas.
package footprint
