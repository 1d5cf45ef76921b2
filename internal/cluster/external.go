package cluster

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
)

// This file handles connections where one end is not a running node: commands from other machines, and
// the check made by join_cluster.

// serviceCommands carries commands from an operator who has the cluster's credentials.
const serviceCommands = "commands"

// Greet returns the cluster ID of the node at address, or "" if it has no cluster yet. It fails if
// that node accepts none of the keyring's credentials.
func (r *Keyring) Greet(ctx context.Context, address string) (cluster string, err error) {
	peer, conn, err := r.dial(ctx, address, serviceMeet)
	if err != nil {
		return "", err
	}
	_ = conn.Close()
	return peer.Cluster, nil
}

// DialCommands connects to Config.Commands on the node at address. The connection is encrypted, and
// both ends have proved that they know a secret.
func (r *Keyring) DialCommands(ctx context.Context, address string) (net.Conn, error) {
	_, conn, err := r.dial(ctx, address, serviceCommands)
	return conn, err
}

func (r *Keyring) dial(ctx context.Context, address, service string) (introduction, net.Conn, error) {
	peer, conn, err := newStreams(SystemNetwork{}, r, slog.New(slog.DiscardHandler)).dial(ctx, address, request{service: service})
	if hungUp(err) {
		return peer, nil, errors.New("it hangs up: its cookie or cluster-secret differs, or it is not amqpd")
	} else if err != nil {
		return peer, nil, err
	}
	return peer, conn.release(), nil
}

// Standby serves only Config.Commands on the port of a closed node. It also uses Listen, the
// credentials, Network and Log. Close it before starting the node again.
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

// Close implements io.Closer.
func (s standby) Close() error {
	defer s.streams.close()
	return s.listener.Close()
}
