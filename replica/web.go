package replica

import (
	"errors"
	"fmt"
	"net"
	"net/http"

	"farm/internal/credential"
	"farm/replica/internal/web"
)

// MaxReadyLag is the number of committed entries that a ready node may still have to apply.
const MaxReadyLag = 1024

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

// ready reports whether the node can answer calls without delay.
func (n *Node) ready() bool {
	if !n.serving.Load() || n.store.LeaderAPI() == "" {
		return false
	}
	return n.store.Raft.Stats().CommitIndex <= n.store.FSM.Applied()+MaxReadyLag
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
