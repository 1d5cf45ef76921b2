// Command amqpd is the broker and its tools. The package holds only the command line: the commands, their help,
// and what belongs to the process, such as signals and standard error. Package server runs the node.
//
// An error that aborts the start is one sentence that says what to change. Its exit code tells a
// supervisor whether a retry may help.
//
// SIGTERM and SIGINT stop the node cleanly, and a second signal stops it immediately. SIGHUP reopens
// the log files and reloads certificates and settings.
package main
