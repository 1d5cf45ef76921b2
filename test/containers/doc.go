// Package containers runs what people have around RabbitMQ: compose files with their
// variables, files, volumes and health checks, and the scripts that provision a broker or
// wait for it. Each folder of testdata with a compose file is one:
//
//	compose.yaml   as for Docker; the first service with an image of rabbitmq is the broker
//	test.sh        what is done when the health check has passed
//	outcome.txt    what test.sh prints where the broker is RabbitMQ 3.10.8
//
// There is no Docker in it. A container is a process with a network, a host name and folders
// of its own (container.sh), in which the files of the compose file lie where they are
// mounted, and which has amqpd under the names of RabbitMQ's programs, or RabbitMQ. Where that
// is installed each setup runs against it, too, and has to come to the same; with
// -update its outcome is written down.
//
// The scenarios in testdata/image and testdata/debian need the image or the package and not only the binary.
// machine.sh runs them as root, on overlays of this machine's root file system. It builds the image there from
// the instructions of the Dockerfile, with this machine's packages in place of those that the Dockerfile installs.
// The pods of Bitnami's chart and of the cluster operator are written out by hand: neither Helm nor Kubernetes runs.
package containers
