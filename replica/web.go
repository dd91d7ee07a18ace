package replica

import (
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"farm/internal/credential"
	"farm/internal/gate"
	"farm/scheduler"
)

// Limits of the HTTP listener. gate.MaxWebConnections limits its connections.
const (
	MaxHTTPHeader  = 32 << 10         // bytes
	MaxHTTPBody    = 4 << 20          // bytes of a request
	HTTPHeaderTime = 10 * time.Second // for the TLS handshake, and for the header of a request
	// HTTPRequestTime limits the time to read a request, and to answer it. Pages that stream extend
	// it with http.ResponseController.
	HTTPRequestTime = time.Minute
	HTTPIdleTime    = 2 * time.Minute
	// MaxReadyLag is the number of committed entries that a ready node may still have to apply.
	MaxReadyLag = 1024
)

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

// webServer is the HTTP listener of a node. It starts before the node loads its state.
type webServer struct {
	*replica
	addr    string
	server  *http.Server
	routes  atomic.Pointer[webRoutes] // nil until the state and the log are open
	serving atomic.Bool               // the node has started, and is not stopping
}

type webRoutes struct{ metrics, pages http.Handler }

// HTTP returns the address of the HTTP listener, or "" if the node has none.
func (n *Node) HTTP() string { return n.web.addr }

func (n *webServer) listen() error {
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
	n.addr = l.Addr().String()
	n.server = &http.Server{
		Handler:        http.MaxBytesHandler(n, MaxHTTPBody),
		MaxHeaderBytes: MaxHTTPHeader, ReadHeaderTimeout: HTTPHeaderTime,
		ReadTimeout: HTTPRequestTime, WriteTimeout: HTTPRequestTime, IdleTimeout: HTTPIdleTime,
		ErrorLog: slog.NewLogLogger(n.log.Handler(), slog.LevelDebug), // strangers must not fill the log
	}
	certificate := &webCertificate{replica: n.replica}
	port := gate.NewWeb(l, &tls.Config{MinVersion: tls.VersionTLS13, GetCertificate: certificate.get})
	n.goroutines.Go(func() { _ = n.server.Serve(port) }) // the gate fails only when it is closed
	n.log.Info("this node serves probes, metrics and the dashboard", "http", n.addr)
	return nil
}

// open begins to serve metrics and pages.
func (n *webServer) open() {
	if n.server == nil {
		return
	}
	r := &webRoutes{n.observer.Metrics.Handler(), http.NotFoundHandler()}
	if n.cfg.Pages != nil {
		r.pages = n.cfg.Pages(n.ctx, n.apiAddr)
	}
	n.routes.Store(r)
}

func (n *webServer) stop() {
	if n.server != nil {
		_ = n.server.Close()
	}
}

func (n *webServer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	routes := n.routes.Load()
	switch path := r.URL.Path; {
	case path == "/livez", path == "/readyz" && n.ready():
		fmt.Fprintln(w, "ok")
	case path == "/readyz", routes == nil:
		http.Error(w, "not ready", http.StatusServiceUnavailable)
	case path == "/metrics":
		if n.permitMetrics(w, r) {
			routes.metrics.ServeHTTP(w, r)
		}
	case !n.keys.open() && !isPrivate(r): // pages get tokens in forms and cookies
		http.Error(w, needsTLS, http.StatusForbidden)
	default:
		routes.pages.ServeHTTP(w, r)
	}
}

// ready reports whether the node can answer calls without delay.
func (n *webServer) ready() bool {
	if !n.serving.Load() || n.leaderAPI() == "" {
		return false
	}
	return n.raft.Stats().CommitIndex <= n.fsm.Applied()+MaxReadyLag
}

const needsTLS = "this farm is secured, and accepts tokens from other machines only with TLS: use https:// with the same port"

// isPrivate reports whether the network cannot have seen the content of a request.
func isPrivate(r *http.Request) bool {
	from, err := netip.ParseAddrPort(r.RemoteAddr)
	return r.TLS != nil || err == nil && from.Addr().IsLoopback()
}

// permitMetrics reports whether a request may read the metrics. Otherwise it answers the request.
func (n *webServer) permitMetrics(w http.ResponseWriter, r *http.Request) bool {
	err := n.checkBearer(r)
	switch status.Code(err) {
	case codes.OK:
	case codes.Unauthenticated:
		w.Header().Set("WWW-Authenticate", `Bearer realm="farm"`)
		http.Error(w, reason(err), http.StatusUnauthorized)
	case codes.PermissionDenied:
		http.Error(w, reason(err), http.StatusForbidden)
	default:
		http.Error(w, reason(err), http.StatusServiceUnavailable)
	}
	return err == nil
}

// checkBearer returns an error unless the sender of a request may read the whole farm.
func (n *webServer) checkBearer(r *http.Request) error {
	scheme, text, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	_, anonymous := n.identify(&gate.Peer{})
	switch {
	case n.keys.open(), scheme == "" && anonymous == nil:
		return nil
	case !isPrivate(r):
		return status.Error(codes.PermissionDenied, needsTLS)
	case !strings.EqualFold(scheme, "Bearer"):
		return status.Error(codes.Unauthenticated, `this farm is secured: send a token from "farm token create" in the header "Authorization: Bearer TOKEN"`)
	}
	token, err := credential.Parse(text)
	if err != nil {
		return status.Error(codes.Unauthenticated, err.Error())
	}
	key := token.Secret.Fingerprint()
	who, err := n.admit(r.Context(), func() (caller, error) { return n.identifyKey(key) })
	if err != nil || who.node {
		return err
	}
	err = errUndecided // stays if the node is stopping
	n.fsm.View(func(s *scheduler.State) {
		limited, result := rule{right: scheduler.MayRead}.check(s, who.by)
		if err = deniedError(result); limited != nil {
			err = status.Error(codes.PermissionDenied, "metrics describe the whole farm, so they need a token without patterns")
		}
	})
	return err
}
