// Package connlimit counts logins, connections and channels, and has their limits.
//
// Limits on connections and channels apply to the whole cluster. If one is set, the client's node asks the other nodes for
// their counts. Channels says how most channels do without that.
package connlimit
