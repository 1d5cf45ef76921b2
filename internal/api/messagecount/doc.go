// Package messagecount counts the messages of a queue by their cause of death, their routing key or a header, in bounded memory. The
// broker fills in [Counts], the management API sends their [Report], and the commands read that report.
package messagecount
