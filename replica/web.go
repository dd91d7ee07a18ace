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

// readyTimeout is the time in which a ready node applies all that the leader had applied at the
// probe.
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
		if _, badPort := net.LookupPort("tcp", port); err != nil || badPort != nil {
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

// ready reports whether the node votes, and has caught up with the leader. It asks the leader,
// because heartbeats do not tell a follower how far it is behind. Probes need no token, so
// simultaneous ones share a question.
//
// A disruption budget of Kubernetes lets another pod go as soon as this one is ready, so a node
// must first count for the majority. The leader makes it a voter whether or not it is ready. That
// usually takes less than a second, for which a probe waits, because scripts ask right after the
// start.
func (n *Node) ready() bool {
	if !n.serving.Load() {
		return false
	}
	ready, _, _ := n.probes.Do("", func() (any, error) {
		ctx, cancel := context.WithTimeout(n.life.Ctx, readyTimeout)
		defer cancel()
		goal := n.peers.LeaderApplied(ctx, &n.store.Store)
		// The goal is 0 without a leader.
		return goal > 0 && n.store.FSM.WaitApplied(ctx, goal) == nil && n.awaitVote(ctx), nil
	})
	return ready.(bool)
}

// awaitVote reports whether this node becomes a voter before ctx ends.
func (n *Node) awaitVote(ctx context.Context) bool {
	const lookEvery = 20 * time.Millisecond
	for !n.votes() {
		if !background.Sleep(ctx, lookEvery) {
			return false
		}
	}
	return true
}

// votes reports whether the newest configuration of this node names it as a voter.
func (n *Node) votes() bool {
	return slices.ContainsFunc(n.store.Raft.Servers(), func(s logtypes.Server) bool { return s.ID == n.store.ID && s.Voter })
}

// listenWeb starts the HTTP listener, if the node has one.
func (n *Node) listenWeb() error {
	c := n.cfg.HTTP
	if c.Address == "" {
		return nil
	}
	l, err := net.Listen("tcp", c.Address)
	if err != nil && c.Optional {
		n.log.Warn("this node serves no metrics and no dashboard: choose another address with --http", "because", err)
		return nil
	}
	if err != nil {
		return fmt.Errorf(`%w: choose another address with --http, or "off"`, err)
	}
	n.webAddr = l.Addr().String()
	n.web = web.Serve(l, n.keys.WebCertificate(c.CertFile, c.KeyFile, n.cfg.webHosts(), n.log), n.guard, n.ready, n.life, n.log)
	n.log.Info("this node serves probes, metrics and the dashboard", "http", n.webAddr)
	return nil
}

// openWeb begins to serve metrics and pages.
func (n *Node) openWeb() {
	if n.web == nil {
		return
	}
	metrics, pages := n.observer.Metrics.Handler(), http.NotFoundHandler()
	if n.cfg.Pages != nil {
		pages = n.cfg.Pages(n.life.Ctx, n.store.APIAddr)
	}
	n.web.Open(metrics, pages)
}
