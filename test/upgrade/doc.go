// Package upgrade opens data directories that released versions made, and looks whether everything
// is there: definitions of each kind, messages in their order and with their marks, delayed ones,
// dead letters.
//
// One directory was left by a process that was killed, with messages on their way to a consumer; the
// same one was then opened by the same version and stopped. Those of a cluster of three were left by
// killing all nodes. Beside them are the definitions as that version exports them.
//
// With UPGRADE_FROM=path/to/amqpd, TestMakeNode and TestMakeCluster make testdata/format-N* anew with
// that binary, and TestReleaseOpensOurDirectory has it open a directory of the current version.
package upgrade
