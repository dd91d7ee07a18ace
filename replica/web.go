package replica

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"time"

	"farm/internal/credential"
	"farm/replica/internal/background"
	"farm/replica/internal/logtypes"
	"farm/replica/internal/web"
)

// readyTimeout limits the time for which a readiness probe waits for the node to catch up and to
// become a voter.
const readyTimeout = 2 * time.Second

// WebConfig configures the HTTP listener, which serves probes, metrics and Config.Pages.
type WebConfig struct {
	Address string // host:port; port 0 selects a free port; empty: no listener
	// Optional lets the node start without the listener if it cannot use the address.
	Optional bool
	// CertFile and KeyFile name PEM files that replace the certificate from the farm's authority.
	// The node notices when they change.
	CertFile, KeyFile string
}

func (c WebConfig) validate() error {
	if c.Address != "" {
		_, port, err := net.SplitHostPort(c.Address)
		if _, portErr := net.LookupPort("tcp", port); err != nil || portErr != nil {
			return fmt.Errorf(`the HTTP address %q must have the form HOST:PORT, or be "off"`, c.Address)
		}
	}
	if (c.CertFile == "") != (c.KeyFile == "") {
		return errors.New("--http-cert and --http-key need each other")
	}
	if c.CertFile != "" {
		if _, err := credential.ReadKeyPair(c.CertFile, c.KeyFile); err != nil {
			return fmt.Errorf("the certificate for HTTP: %w", err)
		}
	}
	return nil
}

// HTTP returns the address of the HTTP listener, or "" if the node has none.
func (n *Node) HTTP() string { return n.webAddr }

// ready answers the readiness probe. It reports whether the node has caught up with the leader, and
// is a voter. It asks the leader, because heartbeats do not tell a follower how far it is behind.
// Probes need no token, so simultaneous probes share one question, and cannot flood the leader.
//
// The node must be a voter, because a disruption budget of Kubernetes lets another pod go as soon
// as this one is ready. The leader promotes a new node whether or not it is ready, usually within a
// second. A probe waits for that, because scripts ask right after the start.
func (n *Node) ready() bool {
	if !n.serving.Load() {
		return false
	}
	ready, _, _ := n.probes.Do("", func() (any, error) {
		ctx, cancel := context.WithTimeout(n.group.Ctx, readyTimeout)
		defer cancel()
		leaderApplied := n.peers.LeaderApplied(ctx, &n.store.Store) // 0 without a leader
		hasCaughtUp := leaderApplied > 0 && n.store.FSM.WaitApplied(ctx, leaderApplied) == nil
		return hasCaughtUp && n.awaitVote(ctx), nil
	})
	return ready.(bool)
}

// awaitVote reports whether this node becomes a voter before ctx ends.
func (n *Node) awaitVote(ctx context.Context) bool {
	const pollInterval = 20 * time.Millisecond
	for !n.isVoter() {
		if !background.Sleep(ctx, pollInterval) {
			return false
		}
	}
	return true
}

// isVoter reports whether the newest Raft configuration of this node names it as a voter.
func (n *Node) isVoter() bool {
	return slices.ContainsFunc(n.store.Raft.Servers(), func(s logtypes.Server) bool { return s.ID == n.store.ID && s.Voter })
}

// listenWeb starts the HTTP listener, if the node has one. Until serveWebPages, it answers only
// probes.
func (n *Node) listenWeb() error {
	cfg := n.cfg.HTTP
	if cfg.Address == "" {
		return nil
	}
	listener, err := net.Listen("tcp", cfg.Address)
	if err != nil && cfg.Optional {
		n.log.Warn("this node serves no metrics and no dashboard: choose another address with --http", "because", err)
		return nil
	}
	if err != nil {
		return fmt.Errorf(`%w: choose another address with --http, or "off"`, err)
	}
	n.webAddr = listener.Addr().String()
	certificate := n.keys.WebCertificate(cfg.CertFile, cfg.KeyFile, n.cfg.webHosts(), n.log)
	n.web = web.Serve(listener, certificate, n.guard, n.ready, n.group, n.log)
	n.log.Info("this node serves probes, metrics and the dashboard", "http", n.webAddr)
	return nil
}

// serveWebPages begins to serve metrics and pages.
func (n *Node) serveWebPages() {
	if n.web == nil {
		return
	}
	metrics := n.observer.Metrics.Handler()
	pages := http.NotFoundHandler()
	if n.cfg.Pages != nil {
		pages = n.cfg.Pages(n.group.Ctx, n.store.APIAddr)
	}
	n.web.Open(metrics, pages)
}
