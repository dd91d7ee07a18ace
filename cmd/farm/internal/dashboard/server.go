package dashboard

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"net/http"
	"net/netip"
	"net/url"
	"path"
	"strings"

	"farm/tasks"
)

// MaxFormBytes is the greatest size of the body of a request, such as a cell, in bytes.
const MaxFormBytes = 1 << 20

// Setup configures a Server.
type Setup struct {
	// URL is the address at which browsers reach the pages, such as https://example.com/farm/. The
	// server accepts its host name, and requests with or without its path. IP addresses and
	// localhost are always accepted. It can be nil, except for Server.Link.
	URL *url.URL
	// Nodes are addresses of the farm. If there are any, users can sign in with their own tokens.
	// Otherwise they need a Link.
	Nodes []string
}

// Server is the http.Handler of the dashboard.
type Server struct {
	ctx           context.Context
	publicURL     *url.URL // Setup.URL; its path ends with a slash
	nodes         []string
	cookieName    string // name of the cookie; unique, because all ports of a host share cookies
	origins       http.CrossOriginProtection
	logins        *loginTable
	dialSlots     chan struct{} // has one element for each token that is being checked
	downloadSlots chan struct{} // has one element for each download
}

// New returns a server. Its streams, connections and changes of many tasks end with ctx.
func New(ctx context.Context, setup Setup) *Server {
	s := &Server{
		ctx: ctx, publicURL: folderURL(cmp.Or(setup.URL, &url.URL{})), nodes: setup.Nodes, cookieName: "farm-" + rand.Text()[:8],
		logins: newLoginTable(), dialSlots: make(chan struct{}, maxDialing), downloadSlots: make(chan struct{}, MaxDownloads),
	}
	// A proxy can replace the Host header, so trust the public origin by its name. This fails only
	// without Setup.URL, and then there is no such origin.
	_ = s.origins.AddTrustedOrigin(s.publicURL.Scheme + "://" + s.publicURL.Host)
	go s.logins.expireUntil(ctx)
	return s
}

// ParseURL checks the address of a dashboard, and returns it with a slash at its end.
func ParseURL(text string) (*url.URL, error) {
	u, err := url.Parse(text)
	if err != nil || !isBareHTTP(u) {
		return nil, fmt.Errorf("%w: %q must have the form https://HOST/PATH", tasks.ErrInvalid, text)
	}
	return folderURL(u), nil
}

// isBareHTTP reports whether an address has the scheme http or https and a host, but no user, query
// or fragment.
func isBareHTTP(u *url.URL) bool {
	isHTTP := u.Scheme == "http" || u.Scheme == "https"
	return isHTTP && u.Hostname() != "" && u.User == nil && u.RawQuery == "" && u.Fragment == ""
}

// folderURL returns an address with its host in lower case, and a clean path that ends with a
// slash.
func folderURL(u *url.URL) *url.URL {
	return &url.URL{Scheme: u.Scheme, Host: strings.ToLower(u.Host), Path: strings.TrimSuffix(path.Clean("/"+u.Path), "/") + "/"}
}

var securityHeaders = map[string]string{
	"Content-Security-Policy": "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; " +
		"form-action 'self'; base-uri 'none'; frame-ancestors 'none'",
	"Cache-Control":                "no-store",
	"Cross-Origin-Resource-Policy": "same-origin",
	"Referrer-Policy":              "same-origin",
	"X-Content-Type-Options":       "nosniff",
}

// ServeHTTP implements http.Handler.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	for name, value := range securityHeaders {
		w.Header().Set(name, value)
	}
	name, ok := strings.CutPrefix(r.URL.Path, s.publicURL.Path)
	if !ok { // a proxy has removed the prefix
		name = strings.TrimPrefix(r.URL.Path, "/")
	}
	switch {
	case !s.knowsHost(hostOf(r)):
		http.Error(w, `The dashboard does not know this host name. Use the IP address, or set "farm node --dashboard-url".`, http.StatusMisdirectedRequest)
	case s.origins.Check(r) != nil || isCrossSiteRead(r):
		http.Error(w, "The dashboard refuses requests from other sites.", http.StatusForbidden)
	case r.Method == http.MethodGet || r.Method == http.MethodHead:
		s.get(w, r, name)
	case r.Method == http.MethodPost:
		s.post(w, r, name)
	default:
		w.Header().Set("Allow", "GET, HEAD, POST")
		http.Error(w, "The dashboard accepts only GET and POST.", http.StatusMethodNotAllowed)
	}
}

func hostOf(r *http.Request) string { return strings.ToLower((&url.URL{Host: r.Host}).Hostname()) }

// knowsHost reports whether a request may use a host name. This prevents DNS rebinding, in which
// the name of a foreign site leads to this server.
func (s *Server) knowsHost(host string) bool {
	_, err := netip.ParseAddr(host)
	isIP := err == nil
	return isIP || host == "localhost" || (host != "" && host == s.publicURL.Hostname())
}

func isLoopback(host string) bool {
	addr, err := netip.ParseAddr(host)
	return host == "localhost" || (err == nil && addr.IsLoopback())
}

// isCrossSiteRead reports whether another origin requests data or embeds a page. It may link to a
// page.
func isCrossSiteRead(r *http.Request) bool {
	site := r.Header.Get("Sec-Fetch-Site")
	return (site == "cross-site" || site == "same-site") && r.Header.Get("Sec-Fetch-Dest") != "document"
}

// get serves a GET request. name is its path below the folder of the dashboard.
func (s *Server) get(w http.ResponseWriter, r *http.Request, name string) {
	page, isPage := pages[name]
	file, isDownload := downloads[name]
	user := s.loginOf(r)
	switch {
	case strings.HasPrefix(name, "static/"):
		serveStatic(w, r, name)
	case name == "login":
		s.showLogin(w, r, http.StatusOK, "")
	case !isPage && r.URL.Path+"/" == s.publicURL.Path: // the address lacks its final slash
		redirect(w, s.publicURL.EscapedPath())
	case !isPage && !isDownload && name != "picture":
		http.Error(w, "The dashboard has no such page.", http.StatusNotFound)
	case user == nil && isFromOtherProcess(r): // a restart has ended the login of an open page
		serveRestart(w)
	case user == nil:
		s.showLogin(w, r, http.StatusUnauthorized, "")
	case isDownload:
		s.serveDownload(w, r, file, newVisit(user, r))
	case name == "picture":
		servePicture(w, r, newVisit(user, r))
	case r.Header.Get("Accept") == eventStream:
		serveUpdates(w, r, page, newVisit(user, r))
	default:
		servePage(w, r, page, newVisit(user, r))
	}
}

func (s *Server) post(w http.ResponseWriter, r *http.Request, name string) {
	r.Body = http.MaxBytesReader(w, r.Body, MaxFormBytes)
	if err := r.ParseForm(); err != nil {
		http.Error(w, fmt.Sprintf("The form is damaged, or larger than %s.", byteSize(MaxFormBytes)), http.StatusBadRequest)
		return
	}
	user := s.loginOf(r)
	switch {
	case name == "login":
		s.signIn(w, r)
	case name == "link":
		s.issueLink(w, r)
	case actions[name] == nil && name != "logout":
		http.Error(w, "The dashboard has no such action. Check the path of the address.", http.StatusNotFound)
	case user == nil:
		s.showLogin(w, r, http.StatusUnauthorized, "You are signed out, so nothing was changed.")
	case name == "logout":
		s.signOut(w, r, user)
	default:
		serveAction(w, r, actions[name], &visit{login: user, args: r.Form})
	}
}

// redirect keeps the address relative, unlike http.Redirect, because a proxy can change the path.
func redirect(w http.ResponseWriter, to string) {
	w.Header().Set("Location", to)
	w.WriteHeader(http.StatusSeeOther)
}
