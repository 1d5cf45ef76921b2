package main

import (
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"amqpd/internal/config"
)

// packagedSettings is the settings file of the systemd unit.
var packagedSettings = "/etc/amqpd/amqpd.yaml"

// inspectedNode returns the settings of the node that a command inspects. That is the machine's service, unless the
// user names another node or stands in its directory.
func inspectedNode(cmd *cobra.Command) config.Input {
	in := config.FromFlags(cmd.Flags())
	_, named := in.Env["AMQPD_CONFIG"]
	for _, variable := range []string{"AMQPD_DATA_DIR", "RABBITMQ_CONFIG_FILE", "RABBITMQ_MNESIA_DIR", "RABBITMQ_MNESIA_BASE"} {
		named = named || in.Env[variable] != ""
	}
	if named || cmd.Flags().Changed(config.FileFlag) || cmd.Flags().Changed("data-dir") || in.Defaults[config.FileFlag] != "" {
		return in
	}
	if exists(packagedSettings) && !exists(in.Defaults["data-dir"]) {
		fmt.Fprintln(cmd.ErrOrStderr(), "amqpd: using the settings in", packagedSettings)
		in.Flags[config.FileFlag] = packagedSettings
	}
	return in
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}
