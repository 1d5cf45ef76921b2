// Package pressure runs seeded, mixed traffic through nodes with a small disk and the memory limit of a 256 MiB
// container. It checks that disk and memory follow what is queued, that each alarm ends without a restart once its
// cause is gone, and that no confirmed message is lost. Every third seed uses a cluster.
//
//	PRESSURE_SEEDS   number of seeds, default 2
//	PRESSURE_FIRST   the first seed, default 2
//	PRESSURE_MB      size of the volume, default 200
//	PRESSURE_VOLUME  an empty file system of that size; by default the test mounts a tmpfs, and without the right
//	                 to do so leaves out the disk alarm
//	PRESSURE_ALARM   seconds within which an alarm must end
package pressure
