// Package tenant enforces the quotas max-publish-rate and max-stored-bytes, by making publishers wait.
//
// A publish never asks another node. Its connection has a [Meter], which draws on this node's accounts: a token
// bucket for each rate, and an allowance of bytes for each size. An account exists from the first publish under a
// limit until that limit is cleared, and a node without accounts does no work.
//
// In each round, a node asks the others what they store and how fast their clients publish, and goes on with the
// answers that it has. A rate is divided by max-min fairness, so one busy node gets all of it. An allowance is a part of
// the room that is left, and using it up brings the next round forward. So measurements become more frequent as a
// virtual host fills, and only a measurement declares it full. Publishers that also consume then have a reserve.
//
// A node that is down counts for nothing. Each side of a partition therefore applies the whole quota.
package tenant
