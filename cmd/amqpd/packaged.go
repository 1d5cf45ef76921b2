package main

import (
	"fmt"
	"maps"
	"os"

	"github.com/spf13/cobra"

	"amqpd/internal/config"
)

// packagedSettings is the settings file of the systemd unit.
var packagedSettings = "/etc/amqpd/amqpd.yaml"

// ownDataDir is the default data directory outside the image and the Debian package.
const ownDataDir = "amqpd-data"

// inspectedNode returns the settings of the node that a command inspects. That is the container's node or the machine's
// service, unless the user names another node or stands in its directory.
func inspectedNode(cmd *cobra.Command) config.Input {
	if record := runningNode(); record != nil && !cmd.Flags().Changed(config.FileFlag) {
		record.exportVariables()
		in := config.FromFlags(cmd.Flags())
		maps.Copy(record.Flags, in.Flags)
		in.Flags, in.Defaults = record.Flags, record.Defaults
		return in
	}
	in := settingsOf(cmd)
	switch {
	case exists(ownDataDir):
	case exists(imageMarker):
		addRabbitDefaults(in)
	case exists(packagedSettings) && !namesNode(in):
		fmt.Fprintln(cmd.ErrOrStderr(), "amqpd: using the settings in", packagedSettings)
		in.Flags[config.FileFlag] = packagedSettings
	}
	return in
}

// servedNode returns the settings of the node that a command starts. In the image, `serve` starts the same node as
// `rabbitmq-server`. With settings or data of its own, the node keeps amqpd's defaults, and so its name and its logins.
func servedNode(cmd *cobra.Command) config.Input {
	in := settingsOf(cmd)
	directory, _ := os.Getwd()
	switch {
	case !exists(imageMarker), exists(ownDataDir):
	case directory != "/": // the user has chosen the working directory, which may be a volume for the data
	case namesNode(in):
		in.Defaults["data-dir"] = config.RabbitDefaults["data-dir"] // the working directory is not in a volume
	default:
		addRabbitDefaults(in)
	}
	return in
}

// settingsOf returns the settings of a command line. In the image the metrics are open to other hosts, as in RabbitMQ's image,
// because nothing outside a container can reach its loopback address.
func settingsOf(cmd *cobra.Command) config.Input {
	in := config.FromFlags(cmd.Flags())
	if exists(imageMarker) {
		in.Defaults["metrics-listen"] = config.OpenMetrics
	}
	return in
}

// namesNode reports whether a flag, a variable or the command itself says where the node's settings or data are.
func namesNode(in config.Input) bool {
	_, named := in.Env["AMQPD_CONFIG"]
	for _, variable := range []string{"AMQPD_DATA_DIR", "RABBITMQ_CONFIG_FILE", "RABBITMQ_MNESIA_DIR", "RABBITMQ_MNESIA_BASE"} {
		named = named || in.Env[variable] != ""
	}
	_, hasFile := in.Flags[config.FileFlag]
	_, hasDir := in.Flags["data-dir"]
	return named || hasFile || hasDir || in.Defaults[config.FileFlag] != ""
}

// addRabbitDefaults gives the settings the defaults of rabbitmq-server, which the image runs.
func addRabbitDefaults(in config.Input) {
	maps.Copy(in.Defaults, settingsOf(rabbitmqServerCommand()).Defaults)
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}
