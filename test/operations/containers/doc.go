// Package containers runs typical RabbitMQ deployments against amqpd: compose files with their
// variables, files, volumes and health checks, and the scripts that provision a broker or wait for it.
// Each directory in testdata that has a compose file is one setup:
//
//	compose.yaml   as for Docker; the first service with a rabbitmq image is the broker
//	test.sh        runs once the health check has passed
//	outcome.txt    the output of test.sh with RabbitMQ 3.10.8 as the broker
//
// Docker is not used. A container is a process with its own network, host name and directories
// (container.sh). It sees the compose file's mounts, and has amqpd under the names of RabbitMQ's
// programs. With CONTAINERS_RABBITMQ=1, each setup also runs against RabbitMQ and must print the same; -update
// records that output.
//
// The scenarios in testdata/image and testdata/debian need the image or the package, not just the
// binary. machine.sh runs them as root, on overlays of this machine's root file system. It builds the
// image there from the Dockerfile's instructions, with this machine's packages in place of those that
// the Dockerfile installs. The pods of Bitnami's chart and of the cluster operator are written by hand.
// The Debian package meets a stub for systemctl, in the states that a fresh machine does not have.
//
// `make helm` renders the chart with many values, and installs it against kube-apiserver and kube-scheduler.
// test/operations/engines runs the image, the manifests, the chart and the package on the real programs.
package containers
