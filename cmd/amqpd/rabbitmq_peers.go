package main

import (
	"net"
	"os"
	"regexp"
	"strconv"
	"strings"

	"amqpd/rabbitmq"
)

// Nodes of a cluster find each other on the port that RabbitMQ has for it, unless portKey names one.
const clusterPort = "25672"

// namedPeers are keys that lead to other nodes.
const namedPeers = "cluster_formation.classic_config.nodes.$node cluster_formation.dns.hostname"

// peerKeys are how RabbitMQ finds other nodes, and what they know in common. Without
// that its nodes cannot join each other either.
const peerKeys = namedPeers + " cluster_formation.k8s.hostname_suffix cluster_formation.k8s.service_name cluster_formation.k8s.ordinal_start distributed_cookie " +
	portKey + " " + interfaceKeys + " " + backendKey + " cluster_formation.target_cluster_size_hint nodename"

const (
	backendKey = "cluster_formation.peer_discovery_backend"
	// portKey is where a node listens for others, whether it knows of any or not.
	portKey = "distribution.listener.port_range.min"
	// interfaceKeys name the only IP address on which it does.
	interfaceKeys = "distribution.listener.interface erlang.distribution.interface"
)

// Why keys that lead to other nodes have no effect.
const (
	noCookie = "without a cookie this node joins no others and runs alone: give all nodes the same one, in RABBITMQ_ERLANG_COOKIE or ~/.erlang.cookie"
	noSearch = "amqpd does not look for its cluster there, and runs alone unless it is told of others: name them in " +
		"cluster_formation.classic_config.nodes, or in cluster_formation.dns.hostname a DNS name that has the addresses of all"
)

// lacksCookie tells whether an entry leads to other nodes, and nothing proves that this one belongs to them.
func lacksCookie(e rabbitmq.Entry, c rabbitmq.Conf) bool {
	return len(c.Find([]string{"distributed_cookie"})) == 0 && len(rabbitmq.Conf{e}.Find(strings.Fields(namedPeers+" cluster_formation.k8s.$what"))) > 0
}

// peerAddress joins the port of all nodes of a cluster to a host.
func peerAddress(host string, found []rabbitmq.Entry) string {
	return net.JoinHostPort(host, firstOf(valueOf(found, portKey), clusterPort))
}

// sizeHint is how many nodes the cluster is to have, "" where nothing says it.
func sizeHint(found []rabbitmq.Entry) string { return valueOf(found, ".target_cluster_size_hint") }

// peers are the addresses of the nodes, and which of them begins the cluster alone, "" none.
func peers(found []rabbitmq.Entry) (all []string, first string) {
	if valueOf(found, "distributed_cookie") == "" {
		return nil, ""
	}
	for _, e := range found {
		if _, host, named := strings.Cut(e.Value, "@"); named && rabbitmq.Match("cluster_formation.classic_config.nodes.$node", e.Key) {
			all = append(all, peerAddress(host, found))
		}
	}
	if len(all) > 0 {
		first = all[0]
	}
	if name := valueOf(found, ".dns.hostname"); name != "" {
		all = append(all, peerAddress(name, found))
	}
	if inKubernetes(found) {
		pod, service := ownPod(found)
		first = peerAddress(ordinal.ReplaceAllString(pod, "-"+firstOf(valueOf(found, ".ordinal_start"), "0"))+"."+service, found)
		all = append(all, first, peerAddress(service, found))
	}
	return all, first
}

// inKubernetes tells whether the nodes are pods of a StatefulSet.
func inKubernetes(found []rabbitmq.Entry) bool {
	backend := valueOf(found, backendKey)
	return strings.HasSuffix(backend, "k8s") || backend == "kubernetes"
}

// isFirst tells whether this node is the first one.
func isFirst(first string, found []rabbitmq.Entry) bool {
	own := ownHost(found)
	if inKubernetes(found) {
		pod, service := ownPod(found)
		own = pod + "." + service
	}
	return first == peerAddress(own, found)
}

// ordinal is the number at the end of the name of a StatefulSet's pod.
var ordinal = regexp.MustCompile(`-[0-9]+$`)

// ownPod is this pod of a StatefulSet in Kubernetes, and the headless service whose name has the addresses
// of all. A node's name says both, rabbit@POD.SERVICE.NAMESPACE; else keys and variables name the service.
func ownPod(found []rabbitmq.Entry) (pod, service string) {
	host := ownHost(found)
	pod, service, _ = strings.Cut(host, ".")
	if net.ParseIP(host) != nil {
		pod, _ = os.Hostname()
		service = ""
	}
	suffix := firstOf(os.Getenv("K8S_HOSTNAME_SUFFIX"), valueOf(found, ".hostname_suffix"))
	return pod, firstOf(service, strings.TrimPrefix(suffix, "."), os.Getenv("K8S_SERVICE_NAME"), valueOf(found, ".service_name"), "rabbitmq")
}

// ownHost is this machine as the others call it.
func ownHost(found []rabbitmq.Entry) string {
	if _, host, named := strings.Cut(valueOf(found, "nodename"), "@"); named {
		return host
	}
	own, _ := os.Hostname()
	return own
}

// join lists the other nodes.
func join(found []rabbitmq.Entry) (string, bool) {
	all, _ := peers(found)
	return strings.Join(all, ","), len(all) > 0
}

// listenForPeers is on where there are others, or may be: a port and a cookie are given.
func listenForPeers(found []rabbitmq.Entry) (string, bool) {
	all, _ := peers(found)
	may := valueOf(found, portKey) != "" && valueOf(found, "distributed_cookie") != ""
	return peerAddress(ipOf(valueOf(found, ".interface")), found), may || len(all) > 0
}

// ipOf writes an IPv6 address that was an Erlang tuple, 0.0.0.0.0.0.0.1, in its usual form. Others stay as they are.
func ipOf(text string) string {
	groups := strings.Split(text, ".")
	if len(groups) != 8 {
		return text
	}
	for i, group := range groups {
		if n, err := strconv.ParseUint(group, 10, 16); err == nil {
			groups[i] = strconv.FormatUint(n, 16)
		}
	}
	return strings.Join(groups, ":")
}

// expected is how many nodes begin a cluster. The first begins it alone, because the others are often
// started when that one is healthy; they do not begin one without it.
func expected(found []rabbitmq.Entry) (string, bool) {
	all, first := peers(found)
	switch {
	case len(all) == 0:
		return "", false
	case isFirst(first, found):
		return "1", true
	case inKubernetes(found): // the name may have only some of the pods at first, and not the first one
		return neverForms, true
	case sizeHint(found) != "":
		return sizeHint(found), true
	case len(all) == 1: // itself, another one, or many behind one name
		return "", false
	}
	return strconv.Itoa(len(all)), true
}
