// Package clientrate measures how fast single clients publish and consume, and how well consumers keep up with a queue.
// Rates are computed where messages are counted,
// so the first request on any node gets them, and idle clients cost nothing. Times are Unix milliseconds.
package clientrate
