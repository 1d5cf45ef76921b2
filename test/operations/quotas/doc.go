// Package quotas tests max-stored-bytes, max-publish-rate and the report of disk use on real nodes. The suites of the
// other protocols have a test each.
package quotas
