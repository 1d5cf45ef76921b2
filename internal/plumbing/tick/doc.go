// Package tick aligns periodic work, so that an idle process wakes once for all of it. Each timer that fires by itself
// wakes several of the runtime's threads.
package tick
