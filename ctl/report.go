package ctl

import (
	"fmt"
	"maps"
	"slices"
)

// report implements rabbitmqctl report, which collects a node's state for troubleshooting. A section
// that fails prints its error, and the others still follow.
func report(c *call) error {
	c.banner("Reporting server status of node %s ...\n", c.node.Node)
	for _, part := range []func(*call) error{status, clusterStatus, environment, connectionList.printAll, channelList.printAll, listGlobalParameters} {
		c.include(part)
	}
	var vhosts []struct{ Name string }
	if err := c.get("/api/vhosts?columns=name", &vhosts); err != nil {
		return err
	}
	for _, v := range vhosts {
		c.vhost = v.Name
		for _, part := range []func(*call) error{
			queueList.printAll, exchangeList.printAll, bindingList.printAll, listPermissions, listPolicies, listOperatorPolicies, listParameters,
		} {
			c.include(part)
		}
	}
	return nil
}

// include runs another command as a section of this one, without arguments.
func (c *call) include(part func(*call) error) {
	one := *c
	one.args = nil
	if err := part(&one); err != nil {
		fmt.Fprintln(c.Out, err)
	}
	fmt.Fprintln(c.Out)
}

// printAll prints every column.
func (l *listing) printAll(c *call) error {
	c.args = slices.Sorted(maps.Keys(l.columns))
	return l.print(c)
}
