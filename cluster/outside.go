package cluster

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
)

// Connections of which one end is not a running node: commands from other machines, and join_cluster's question.

// serviceCommands carries the commands of an operator who has the cluster's credentials.
const serviceCommands = "commands"

// Greet asks the node that listens at an address which cluster it is in, "" if none yet. It fails where that
// node does not know the secret.
func Greet(ctx context.Context, address, secret string) (cluster string, err error) {
	r, err := NewKeyring(Credentials{Secrets: []string{secret}})
	if err != nil {
		return "", err
	}
	return r.Greet(ctx, address)
}

// Greet is the function of that name with all of the keyring's credentials.
func (r *Keyring) Greet(ctx context.Context, address string) (cluster string, err error) {
	peer, conn, err := r.dial(ctx, address, serviceMeet)
	if err != nil {
		return "", err
	}
	_ = conn.Close()
	return peer.Cluster, nil
}

// DialCommands connects to Config.Commands of the node that listens at an address. The connection is encrypted,
// and both ends have proved that they know a secret.
func (r *Keyring) DialCommands(ctx context.Context, address string) (net.Conn, error) {
	_, conn, err := r.dial(ctx, address, serviceCommands)
	return conn, err
}

func (r *Keyring) dial(ctx context.Context, address, service string) (introduction, net.Conn, error) {
	peer, conn, err := newStreams(SystemNetwork{}, r, slog.New(slog.DiscardHandler)).dial(ctx, address, request{service: service})
	if hungUp(err) {
		return peer, nil, errors.New("it hangs up: its cookie or cluster-secret is another one, or it is no amqpd")
	} else if err != nil {
		return peer, nil, err
	}
	return peer, conn.release(), nil
}

// Standby serves Config.Commands, and nothing else, on the port of a node that is closed. It uses Listen, the
// credentials, Network and Log. Close it before the node is started again.
func Standby(config Config) (io.Closer, error) {
	if err := config.completeNetwork(); err != nil {
		return nil, err
	}
	listener, err := config.Network.Listen(config.Listen)
	if err != nil {
		return nil, err
	}
	s := newStreams(config.Network, config.Keyring, config.Log)
	s.allow = func(peer introduction) string {
		if peer.Service != serviceCommands {
			return "its broker is stopped"
		}
		return ""
	}
	s.handleCommands(config.Commands)
	s.listen(listener)
	return standby{listener, s}, nil
}

type standby struct {
	listener net.Listener
	streams  *streams
}

// Close is io.Closer.Close.
func (s standby) Close() error {
	defer s.streams.close()
	return s.listener.Close()
}
