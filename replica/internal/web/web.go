package web

import (
	"crypto/tls"
	"fmt"
	"log/slog"
	"mime"
	"net"
	"net/http"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"farm/replica/internal/background"
	"farm/replica/internal/errs"
	"farm/replica/internal/gate"
	"farm/replica/internal/security"
)

// Limits of the HTTP listener. gate.MaxWebConnections limits its connections.
const (
	MaxHTTPHeader  = 32 << 10         // bytes
	MaxHTTPBody    = 4 << 20          // bytes of a request
	MaxHTTPArchive = 1 << 30          // bytes of a request that starts a job with files
	HTTPHeaderTime = 10 * time.Second // for the TLS handshake, and for the header of a request
	// HTTPRequestTime limits the time to read a request, and to answer it. Pages that stream extend
	// it with http.ResponseController.
	HTTPRequestTime = time.Minute
	HTTPIdleTime    = 2 * time.Minute
)

// Server is the HTTP listener of a node. It starts before the node loads its state.
type Server struct {
	guard  *security.Guard
	ready  func() bool
	server *http.Server
	routes atomic.Pointer[webRoutes] // nil until the state and the log are open
}

type webRoutes struct{ metrics, pages http.Handler }

// Serve serves probes on a listener. ready reports whether the node can answer calls without delay.
func Serve(l net.Listener, certificate func(*tls.ClientHelloInfo) (*tls.Certificate, error), guard *security.Guard, ready func() bool, life *background.Group, log *slog.Logger) *Server {
	s := &Server{guard: guard, ready: ready}
	s.server = &http.Server{
		Handler:        http.HandlerFunc(s.serveLimited),
		MaxHeaderBytes: MaxHTTPHeader, ReadHeaderTimeout: HTTPHeaderTime,
		ReadTimeout: HTTPRequestTime, WriteTimeout: HTTPRequestTime, IdleTimeout: HTTPIdleTime,
		ErrorLog: slog.NewLogLogger(log.Handler(), slog.LevelDebug), // strangers must not fill the log
	}
	port := gate.NewWeb(l, &tls.Config{MinVersion: tls.VersionTLS13, GetCertificate: certificate})
	life.Go(func() { _ = s.server.Serve(port) }) // the gate fails only when it is closed
	return s
}

// Open begins to serve metrics and pages.
func (s *Server) Open(metrics, pages http.Handler) { s.routes.Store(&webRoutes{metrics, pages}) }

// Stop closes the listener and its connections.
func (s *Server) Stop() { _ = s.server.Close() }

// serveLimited limits the body of a request. Only the archive that starts a job can be large.
func (s *Server) serveLimited(w http.ResponseWriter, r *http.Request) {
	limit := int64(MaxHTTPBody)
	media, _, _ := mime.ParseMediaType(r.Header.Get("Content-Type"))
	if media == "application/x-tar" && r.URL.Path == "/v1/jobs" {
		limit = MaxHTTPArchive
	}
	http.MaxBytesHandler(s, limit).ServeHTTP(w, r)
}

// ServeHTTP implements http.Handler.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	routes := s.routes.Load()
	switch path := r.URL.Path; {
	case path == "/livez", path == "/readyz" && s.ready():
		fmt.Fprintln(w, "ok")
	case path == "/readyz", routes == nil: // the node is not ready, or Open has not been called
		http.Error(w, "not ready", http.StatusServiceUnavailable)
	case path == "/metrics":
		if s.permitMetrics(w, r) {
			routes.metrics.ServeHTTP(w, r)
		}
	default:
		if err := s.guard.CheckPages(r); err != nil {
			http.Error(w, err.Error(), http.StatusForbidden)
			return
		}
		routes.pages.ServeHTTP(w, r)
	}
}

// permitMetrics reports whether a request may read the metrics. Otherwise it answers the request.
func (s *Server) permitMetrics(w http.ResponseWriter, r *http.Request) bool {
	err := s.guard.CheckBearer(r)
	switch status.Code(err) {
	case codes.OK:
		return true
	case codes.Unauthenticated:
		w.Header().Set("WWW-Authenticate", `Bearer realm="farm"`)
		http.Error(w, errs.Reason(err), http.StatusUnauthorized)
	case codes.PermissionDenied:
		http.Error(w, errs.Reason(err), http.StatusForbidden)
	default:
		http.Error(w, errs.Reason(err), http.StatusServiceUnavailable)
	}
	return false
}
