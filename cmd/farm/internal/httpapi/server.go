// Package httpapi serves the routes below /v1, for programs in other languages. It is a client of
// the farm: it carries out each request through package tasks, with the token of that request. It
// never grants a right, and never uses a token of the user who runs it.
//
// Server.serve takes each request through the same stages. It finds the client for the token
// (clients.go), receives the body (body.go) within the node's budgets (budget.go), and then calls
// the function that the table routes names. docs/reference/openapi.yaml describes the routes.
package httpapi

//go:generate go test -count=1 -vet=off -run TestSchemas -update

import (
	"context"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"time"

	"farm/internal/work/names"
	"farm/internal/work/taskopts"
)

// Prefix begins the path of each route.
const Prefix = "/v1/"

// Limits of requests.
const (
	MaxWait = 10 * time.Minute // greatest value of the parameter wait

	farmTimeout     = 30 * time.Second // for the answer of the farm, in addition to the wait
	transferTimeout = time.Minute      // for sending an answer
)

// Setup configures a Server.
type Setup struct {
	Nodes []string // addresses of the farm
	// Host is the name under which requests without a token can arrive, besides IP addresses and
	// localhost.
	Host string
}

// Server is the http.Handler of the routes.
type Server struct {
	host    string
	mux     *http.ServeMux
	clients *clientPool
	budgets *budgets
}

// route is one operation. If serve returns an error, it has written nothing.
type route struct {
	method, path string
	parameters   []string // valid names in the query
	serve        func(*call) error
	wait         time.Duration // default of the parameter "wait"
	body         bodyUse
}

const callPath = "namespaces/{namespace}/call/{method}"

// canCall reports whether a request to the route can call a deployed method.
func (rt route) canCall() bool { return rt.path == callPath || rt.path == "tasks" }

// bodyUse is what a route does with the body of a request.
type bodyUse int

const (
	noBody        bodyUse = iota // a small body is ignored, unless it has a parameter of the query
	wholeBody                    // the route finds the body in call.body
	bodyOrArchive                // like wholeBody, but the route reads a tar archive itself
	bodyOrArray                  // like wholeBody, but the body can also be a .npy file
)

var routes = []route{
	{http.MethodPost, "tasks", []string{"wait"}, submitTask, 0, wholeBody},
	{method: http.MethodGet, path: "tasks", parameters: []string{"state", "queue", "key", "namespace", "job", "handler", "method", "source", "limit", "cursor"}, serve: listTasks, body: noBody},
	{http.MethodGet, "tasks/{id}", []string{"wait"}, showTask, 0, noBody},
	{http.MethodPost, "tasks/{id}/cancel", []string{"wait"}, cancelTask, 0, noBody},
	{http.MethodGet, "tasks/{id}/log", nil, followLog, 0, noBody},
	{http.MethodPost, "jobs", []string{"wait"}, startJob, 0, bodyOrArchive},
	{http.MethodGet, "jobs", []string{"state", "limit", "cursor"}, listJobs, 0, noBody},
	{http.MethodDelete, "jobs/{id}", nil, removeJob, 0, noBody},
	{http.MethodPost, "jobs/{id}/cancel", []string{"wait"}, cancelJob, 0, noBody},
	{http.MethodPost, "jobs/{id}/retry", []string{"wait"}, retryJob, 0, wholeBody},
	{http.MethodGet, "jobs/{id}/files", []string{"wait"}, sendFiles, 0, noBody},
	{http.MethodGet, "jobs/{id}", []string{"wait"}, showJob, 0, noBody},
	{http.MethodGet, "jobs/{id}/results", []string{"limit", "cursor"}, listResults, 0, noBody},
	{method: http.MethodGet, path: "loops", serve: listLoops, body: noBody},
	{method: http.MethodGet, path: "loops/{id}", parameters: []string{"wait"}, serve: showLoop, body: noBody},
	{http.MethodPost, "namespaces/{namespace}/exec", []string{"wait"}, execute, time.Minute, wholeBody},
	{method: http.MethodPost, path: callPath, parameters: []string{"wait"}, serve: callMethod, wait: time.Minute, body: wholeBody},
	{method: http.MethodGet, path: callPath, parameters: []string{"input", "wait"}, serve: readObject, wait: taskopts.ReadTimeout, body: noBody},
	{method: http.MethodPut, path: "namespaces/{namespace}/variables/{key}", serve: setVariable, body: bodyOrArray},
	{http.MethodGet, "namespaces/{namespace}/variables/{key}", nil, getVariable, 0, noBody},
	{method: http.MethodGet, path: "export/{command}/{selection}/{file}", parameters: []string{"pages"}, serve: sendExport, body: noBody},
}

// New returns a server. Its connections to the farm end with ctx.
func New(ctx context.Context, setup Setup) *Server {
	s := &Server{host: setup.Host, mux: http.NewServeMux(), clients: newClientPool(ctx, setup.Nodes), budgets: newBudgets()}
	methods := map[string][]string{}
	for _, rt := range routes {
		s.mux.HandleFunc(rt.method+" "+Prefix+rt.path, func(w http.ResponseWriter, r *http.Request) {
			body := &requestBody{from: r.Body}
			if err := s.serve(rt, w, r, body); err != nil {
				refuseRequest(w, r, body, err)
			}
		})
		methods[rt.path] = append(methods[rt.path], rt.method)
	}
	// These less specific patterns answer a wrong method or path with JSON.
	for path, allowed := range methods {
		s.mux.HandleFunc(Prefix+path, func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Allow", strings.Join(withHead(allowed), ", "))
			writeError(w, refuse(http.StatusMethodNotAllowed, "this path needs the method %s, not %s", strings.Join(allowed, " or "), names.Quote(r.Method)))
		})
	}
	s.mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		writeError(w, refuse(http.StatusNotFound, "farm has no route %s; write a slash in an ID as %%2F", names.Quote(r.URL.Path)))
	})
	return s
}

// withHead adds HEAD to the methods of a path if they include GET, because each such route serves
// both.
func withHead(methods []string) []string {
	i := slices.Index(methods, http.MethodGet)
	if i < 0 {
		return methods
	}
	return slices.Insert(slices.Clone(methods), i+1, http.MethodHead)
}

// ServeHTTP implements http.Handler.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("Cross-Origin-Resource-Policy", "same-origin")
	w.Header().Set("X-Content-Type-Options", "nosniff")
	if fromWebPage(r) {
		writeError(w, refuse(http.StatusForbidden, "web pages cannot call farm; send the request from a server"))
		return
	}
	s.mux.ServeHTTP(w, r)
}

// fromWebPage reports whether a browser sends a request on behalf of a page. A browser names the
// origin of each request that can change something, or whose answer a page of another origin could
// read.
func fromWebPage(r *http.Request) bool {
	site := r.Header.Get("Sec-Fetch-Site")
	hasSite := site != "" && site != "none" // "none" means that the user has entered the URL
	return r.Header["Origin"] != nil || r.Header["Referer"] != nil || hasSite
}

// serve checks the token and its role before it reads the body.
func (s *Server) serve(rt route, w http.ResponseWriter, r *http.Request, body *requestBody) error {
	token, err := s.tokenOf(r)
	if err != nil {
		return err
	}
	c := &call{budgets: s.budgets, w: w, r: r, wait: rt.wait, source: body, takesArray: rt.body == bodyOrArray}
	if err := c.readQuery(rt.parameters); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(r.Context(), c.wait+farmTimeout)
	defer cancel()
	client, err := s.clients.acquire(ctx, token)
	if err != nil {
		return err
	}
	defer s.clients.release(client)
	return s.clients.checkRevoked(r.Context(), client, c.serveRoute(rt, client))
}

// serveRoute serves the request of a token that the farm has accepted.
func (c *call) serveRoute(rt route, client *client) error {
	if rt.method != http.MethodGet {
		if err := client.checkRole(rt); err != nil {
			return err
		}
	}
	c.farm, c.token = client.farm, client.key
	defer c.dropBody()
	defer c.dropResult()
	if err := c.receiveBody(rt); err != nil {
		return err
	}
	// The time for the farm begins only now, because the body can have taken long.
	var cancel context.CancelFunc
	c.ctx, cancel = context.WithTimeout(c.r.Context(), c.wait+farmTimeout)
	defer cancel()
	return rt.serve(c)
}

// tokenOf returns the token of a request, or "" if it has none.
func (s *Server) tokenOf(r *http.Request) (string, error) {
	header := r.Header.Get("Authorization")
	scheme, token, _ := strings.Cut(header, " ")
	token = strings.TrimSpace(token)
	host := strings.ToLower((&url.URL{Host: r.Host}).Hostname())
	switch {
	case header == "" && !s.knowsHost(host):
		return "", refuse(http.StatusForbidden, `a request without a token cannot use the host name %s: send a token, use the IP address, or set "farm node --dashboard-url"`, names.Quote(host))
	case header == "":
		return "", nil
	case !strings.EqualFold(scheme, "Bearer") || token == "":
		return "", errUnauthenticated
	case !hasSecureTransport(r):
		return "", refuse(http.StatusForbidden, "a token must not travel in plain text: use https, and replace this token")
	}
	return token, nil
}

// knowsHost reports whether a request without a token may use a host name. This prevents DNS
// rebinding, in which the name of a foreign site leads to this server.
func (s *Server) knowsHost(host string) bool {
	_, err := netip.ParseAddr(host)
	isIP := err == nil
	return isIP || host == "localhost" || (host != "" && host == s.host)
}

// hasSecureTransport reports whether a request has crossed no network in plain text, as far as a
// proxy tells.
func hasSecureTransport(r *http.Request) bool {
	from, err := netip.ParseAddrPort(r.RemoteAddr)
	isLoopback := err == nil && from.Addr().IsLoopback()
	proxyGotPlainText := strings.EqualFold(r.Header.Get("X-Forwarded-Proto"), "http")
	return (r.TLS != nil || isLoopback) && !proxyGotPlainText
}

// errUnauthenticated is the answer to a request whose token is missing, wrong, expired or revoked.
var errUnauthenticated = &statusError{http.StatusUnauthorized, `send the header "Authorization: Bearer TOKEN" with a valid token from "farm token create"; one that has expired or was revoked is not valid`}
