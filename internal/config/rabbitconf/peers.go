package rabbitconf

import (
	"cmp"
	"net"
	"os"
	"regexp"
	"strconv"
	"strings"

	"amqpd/internal/rabbitmq"
)

// ClusterPort is RabbitMQ's inter-node port, which is used unless PortKey sets another.
const ClusterPort = "25672"

// namedPeers are the keys that name other nodes.
const namedPeers = "cluster_formation.classic_config.nodes.$node cluster_formation.dns.hostname " + seedKey

// seedKey is the variable by which a node of Bitnami's image names the node to join.
const seedKey = "RABBITMQ_CLUSTER_NODE_NAME"

// PeerKeys are RabbitMQ's peer discovery keys and its cookie, without which its nodes cannot join
// either.
const PeerKeys = namedPeers + " cluster_formation.k8s.hostname_suffix cluster_formation.k8s.service_name cluster_formation.k8s.ordinal_start distributed_cookie " +
	PortKey + " " + interfaceKeys + " " + BackendKey + " cluster_formation.target_cluster_size_hint nodename " + suffixVariable + " " + serviceVariable

// The variables that name the headless service in Kubernetes.
const (
	suffixVariable  = "K8S_HOSTNAME_SUFFIX"
	serviceVariable = "K8S_SERVICE_NAME"
)

const (
	// BackendKey selects how nodes find each other.
	BackendKey = "cluster_formation.peer_discovery_backend"
	// PortKey sets the port on which a node listens for peers, whether or not it knows any.
	PortKey = "distribution.listener.port_range.min"
	// interfaceKeys restrict that listener to one IP address.
	interfaceKeys = "distribution.listener.interface erlang.distribution.interface"
)

// Reasons why peer discovery keys have no effect.
const (
	NoCookie = "without a cookie this node joins no others and runs alone: give all nodes the same one, in RABBITMQ_ERLANG_COOKIE or ~/.erlang.cookie"
	NoSearch = "this peer discovery backend is not supported, so the node runs alone unless " +
		"its peers are named: list them in cluster_formation.classic_config.nodes, or set cluster_formation.dns.hostname " +
		"to a DNS name that resolves to all of them"
)

// LacksCookie reports whether an entry names other nodes while no cookie is configured.
func LacksCookie(e rabbitmq.Entry, c rabbitmq.Conf) bool {
	return len(c.Find([]string{"distributed_cookie"})) == 0 && len(rabbitmq.Conf{e}.Find(strings.Fields(namedPeers+" cluster_formation.k8s.$what"))) > 0
}

// peerAddress appends the cluster port, which is the same on all nodes, to a host.
func peerAddress(host string, found []rabbitmq.Entry) string {
	return net.JoinHostPort(host, cmp.Or(ValueOf(found, PortKey), ClusterPort))
}

// sizeHint returns the intended cluster size, or "" if it is not configured.
func sizeHint(found []rabbitmq.Entry) string { return ValueOf(found, ".target_cluster_size_hint") }

// peers returns the addresses of all nodes, and that of the node that bootstraps the cluster alone, or
// "".
func peers(found []rabbitmq.Entry) (all []string, first string) {
	if ValueOf(found, "distributed_cookie") == "" {
		return nil, ""
	}
	for _, e := range found {
		if _, host, named := strings.Cut(e.Value, "@"); named && rabbitmq.Match("cluster_formation.classic_config.nodes.$node", e.Key) {
			all = append(all, peerAddress(host, found))
		}
	}
	if seed := ValueOf(found, seedKey); seed != "" {
		all = append(all, peerAddress(seed[strings.Index(seed, "@")+1:], found))
	}
	if len(all) > 0 {
		first = all[0]
	}
	if name := ValueOf(found, ".dns.hostname"); name != "" {
		all = append(all, peerAddress(name, found))
	}
	if inKubernetes(found) {
		pod, service := ownPod(found)
		first = peerAddress(ordinal.ReplaceAllString(pod, "-"+cmp.Or(ValueOf(found, ".ordinal_start"), "0"))+"."+service, found)
		all = append(all, first, peerAddress(service, found))
	}
	return all, first
}

// inKubernetes reports whether the nodes are pods of a StatefulSet.
func inKubernetes(found []rabbitmq.Entry) bool {
	backend := ValueOf(found, BackendKey)
	return strings.HasSuffix(backend, "k8s") || backend == "kubernetes"
}

// isFirst reports whether this node is the one that bootstraps the cluster.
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

// ownPod returns this pod's name in its StatefulSet, and the headless service that resolves to all
// pods. Both come from a node name of the form rabbit@POD.SERVICE.NAMESPACE. Otherwise keys and
// variables name the service.
func ownPod(found []rabbitmq.Entry) (pod, service string) {
	host := ownHost(found)
	pod, service, _ = strings.Cut(host, ".")
	if net.ParseIP(host) != nil {
		pod, _ = os.Hostname()
		service = ""
	}
	suffix := cmp.Or(ValueOf(found, suffixVariable), ValueOf(found, ".hostname_suffix"))
	return pod, cmp.Or(service, strings.TrimPrefix(suffix, "."), ValueOf(found, serviceVariable), ValueOf(found, ".service_name"), "rabbitmq")
}

// ownHost returns the host name by which peers know this machine.
func ownHost(found []rabbitmq.Entry) string {
	if _, host, named := strings.Cut(ValueOf(found, "nodename"), "@"); named {
		return host
	}
	own, _ := os.Hostname()
	return own
}

// Join lists the other nodes.
func Join(found []rabbitmq.Entry) (string, bool) {
	all, _ := peers(found)
	return strings.Join(all, ","), len(all) > 0
}

// ListenForPeers enables the cluster listener if peers are configured, or if a port and a cookie are.
func ListenForPeers(found []rabbitmq.Entry) (string, bool) {
	all, _ := peers(found)
	may := ValueOf(found, PortKey) != "" && ValueOf(found, "distributed_cookie") != ""
	return peerAddress(ipOf(ValueOf(found, ".interface")), found), may || len(all) > 0
}

// ipOf converts an IPv6 address that was an Erlang tuple, such as 0.0.0.0.0.0.0.1, to the usual form.
// Other values are unchanged.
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

// Expected returns the value of cluster-expect. The first node forms the cluster alone, because the
// others are often started only once it is healthy. The others do not form a cluster without it.
func Expected(found []rabbitmq.Entry) (string, bool) {
	all, first := peers(found)
	switch {
	case len(all) == 0:
		return "", false
	case isFirst(first, found):
		return "1", true
	case inKubernetes(found): // DNS may at first list only some pods, without the first
		return NeverForms, true
	case ValueOf(found, seedKey) != "":
		return NeverForms, true
	case sizeHint(found) != "":
		return sizeHint(found), true
	case len(all) == 1: // this node, another node, or a name for many
		return "", false
	}
	return strconv.Itoa(len(all)), true
}

// NeverForms is the cluster-expect value for a node that only joins existing clusters.
const NeverForms = "never"
