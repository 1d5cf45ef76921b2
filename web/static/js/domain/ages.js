/** Shows and sorts by how long messages have waited. */
import { duration } from '../core/format.js';

/** An age from the API. @param {number} seconds */
export const age = (seconds) => (seconds === 0 ? '< 1 s' : duration(seconds * 1000));

/** Sorts consumers or connections: the longest hold first, then the slowest. @param {Record<string, any>[]} rows */
export const slowestFirst = (rows) => [...rows].sort((a, b) => b.oldest_unacked_age_seconds - a.oldest_unacked_age_seconds || a.consume_rate - b.consume_rate);
