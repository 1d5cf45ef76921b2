package cli

import (
	"cmp"
	"context"
	"errors"
	"os"

	"github.com/spf13/cobra"

	"amqpd/internal/cli/migrate"
	"amqpd/internal/cli/operation"
)

const migrateHelp = `Copy the definitions and move the messages from RabbitMQ to amqpd, or back. The command moves all
virtual hosts, and resumes after an interruption.

Run it on amqpd's machine. To move in with --from, name a RabbitMQ administrator with configure
and read permission on the virtual hosts:

 1. Start amqpd.
 2. Run the command with --dry-run to see what would be moved.
 3. Stop the publishers and consumers of RabbitMQ.
 4. Run the command. If it is interrupted, run it again.
 5. Point the clients at amqpd.

To keep passwords off the command line, put the URLs into AMQPD_MIGRATE_FROM and
AMQPD_MIGRATE_FROM_HTTP, or AMQPD_MIGRATE_TO and AMQPD_MIGRATE_TO_HTTP. Before it changes anything,
the command verifies that the two URLs lead to one broker.

Streams are copied, and stay on RabbitMQ too. If it has a listener for the stream protocol they are
read there; --from-stream gives another address, or with "none" uses AMQP 0-9-1.

A queue with a delivery limit is skipped if the limit is below 20, or after five failed attempts,
because each attempt counts towards the limit. --ignore-delivery-limit moves it anyway.

Shovels and upstreams that connect to another broker would run on both, so they are copied only
with --links. Use it just before you stop the source.

--to goes back to RabbitMQ in the same steps, and its dry run lists what RabbitMQ cannot take.
Messages arrive at least once, with their routing key but not their exchange.
Streams are copied with new offsets and times; --append allows that behind other messages.
A user whose password was set in amqpd keeps the one that it has on RabbitMQ, or else gets none.

` + importHelp

func migrateCommand() *cobra.Command {
	var o migrate.Options
	cmd := &cobra.Command{
		Use:   "migrate",
		Short: "Copy the definitions and move the messages from RabbitMQ to amqpd, or back",
		Long:  migrateHelp,
		Example: `  amqpd migrate --from amqp://admin:secret@old:5672 --from-http http://admin:secret@old:15672 \
    --dry-run
  amqpd migrate --to amqp://admin:secret@old:5672 --to-http http://admin:secret@old:15672`,
	}
	flags := cmd.Flags()
	flags.StringVar(&o.From, "from", "", "the `URL` of the source's AMQP listener")
	flags.StringVar(&o.FromHTTP, "from-http", "", "the `URL` of the source's management API")
	flags.StringVar(&o.FromStream, "from-stream", "", "the source's `address` for the stream protocol, or none")
	flags.StringVar(&o.To, "to", "", "on the way back, the `URL` of the target's AMQP listener")
	flags.StringVar(&o.ToHTTP, "to-http", "", "on the way back, the `URL` of the target's management API")
	flags.BoolVar(&o.Append, "append", false, "with --to, copy a stream behind the messages that the target has")
	flags.BoolVar(&o.IgnoreDeliveryLimit, "ignore-delivery-limit", false, "move a queue even if that may use up its delivery limit")
	flags.BoolVar(&o.Links, "links", false, "also copy the links to other brokers")
	addImportFlags(flags, &o.Choices)
	return newOperation(cmd, "", func(c *operationCall, _ []string) error {
		if c.vhost != "" {
			return usageError("migrate moves all virtual hosts, so it cannot obey a context with the virtual host %s", c.vhost)
		}
		for _, name := range []string{"from", "from-http", "to", "to-http"} {
			if flags.Changed(name) && flags.Lookup(name).Value.String() == "" { // a variable must not stand in for it
				return usageError("--%s is empty", name)
			}
		}
		readURLVariables(&o)
		if err := c.connect(); err != nil {
			return err
		}
		defer c.startTimeout()()
		c.work.Banner("This node belongs to the cluster %s. All virtual hosts are moved.", c.node.ClusterName(c.work.Ctx))
		c.node.BeginOperation("migrate", "")
		messages, err := migrate.Migrate(&c.work, o)
		result := object{"messages": messages, "dry_run": o.DryRun}
		switch {
		case errors.Is(err, context.DeadlineExceeded):
			return err
		case err != nil: // a refusal may come from the other broker, so it must not be explained as one of this node
			return operation.Fail(operation.CodeOf(err), "%v", err)
		case o.DryRun:
			return c.report(result, "Would move %d messages.", messages)
		}
		return c.report(result, "Moved %d messages.", messages)
	})
}

// readURLVariables takes the URLs that the flags leave out from the environment. If a flag has chosen the direction, the
// variables of the other direction do not count, so that the way back works in the shell that has moved in.
func readURLVariables(o *migrate.Options) {
	movesIn, movesBack := o.From+o.FromHTTP != "", o.To+o.ToHTTP != ""
	if !movesBack {
		o.From = cmp.Or(o.From, os.Getenv("AMQPD_MIGRATE_FROM"))
		o.FromHTTP = cmp.Or(o.FromHTTP, os.Getenv("AMQPD_MIGRATE_FROM_HTTP"))
	}
	if !movesIn {
		o.To = cmp.Or(o.To, os.Getenv("AMQPD_MIGRATE_TO"))
		o.ToHTTP = cmp.Or(o.ToHTTP, os.Getenv("AMQPD_MIGRATE_TO_HTTP"))
	}
}
