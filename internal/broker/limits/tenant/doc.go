// Package tenant enforces the quotas max-publish-rate and max-stored-bytes, by making publishers wait.
//
// A publish never asks another node. Its connection has a [Meter], which draws on this node's accounts: a token
// bucket for each rate, and an allowance of bytes for each size. An account exists from the first publish under a
// limit until that limit is cleared, and a node without accounts asks no other.
//
// In each round, a node asks the others what they store and how fast their clients publish, and goes on with the
// answers that it has. A rate is divided by max-min fairness, so one busy node gets all of it. An allowance is a part of
// the room that is left, and using it up brings the next round forward. So measurements become more frequent as a
// virtual host fills, and only a measurement declares it full. What a node has admitted since its oldest figure was
// taken counts against the new allowance, so a slow answer does not let the same room be used twice.
//
// The broker's own copies of messages draw on the same [Space]. Above a full one is a reserve for what has to be stored
// before room can be made: the results of workers, and dead letters for several queues.
//
// A node that is down counts for nothing. Each side of a partition therefore applies the whole quota.
package tenant
