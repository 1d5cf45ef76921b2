// Package pace measures how fast single clients publish and consume. Rates are computed where messages are counted,
// so the first request on any node gets them, and idle clients cost nothing. Times are Unix milliseconds.
package pace
