package dashboard

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"regexp"
	"strings"

	"farm/tasks"
)

// Every sign-in redeems the code of a link (see logins.go). The program that runs the server gets a
// link from Server.Link, and another program gets one for its token from RequestLink. For a token
// that a user types into the login form, signIn creates the code and redeems it at once.

const (
	maxDialing     = 8       // tokens that a server checks at the same time
	maxAnswerBytes = 4 << 10 // part of an answer that RequestLink reads
)

// Link returns an address that signs one browser in, with the rights of c. It works once, within
// LinkLifetime. The server does not close c.
func (s *Server) Link(ctx context.Context, c *tasks.Client) (string, error) {
	a, err := newAccount(ctx, s.ctx, c)
	if err != nil {
		return "", err
	}
	code, err := s.logins.addLink(rand.Text(), a) // a random key, so that the account is not shared
	if err != nil {
		return "", err
	}
	return linkTo(s.publicURL, code), nil
}

// linkTo puts the code into the fragment, which browsers do not send. So it appears in no log, and
// a program that fetches a preview of the link does not use it up.
func linkTo(dashboard *url.URL, code string) string { return dashboard.String() + "login#" + code }

var errPlainText = fmt.Errorf("%w: a token must not travel in plain text; use https, or a loopback address", tasks.ErrInvalid)

// RequestLink sends a token to the dashboard at an address, and returns a link like Server.Link.
func RequestLink(ctx context.Context, address, token string) (string, error) {
	dashboardURL, err := ParseURL(address)
	if err != nil {
		return "", err
	}
	if isPlaintext(dashboardURL) {
		return "", errPlainText
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, dashboardURL.String()+"link", strings.NewReader(url.Values{"token": {token}}.Encode()))
	if err != nil {
		return "", err
	}
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	// The server takes this header as the sign of an address with https or on loopback.
	req.Header.Set(siteHeader, "none")
	req.Close = true
	// Follow no redirect, which could lead the token to another server.
	client := http.Client{Timeout: actionTimeout, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	resp, err := client.Do(req)
	if err != nil {
		return "", fmt.Errorf("%w: %w", tasks.ErrUnavailable, err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxAnswerBytes))
	text := strings.TrimSpace(string(body))
	isCode := regexp.MustCompile(`^[A-Z2-7]+$`).MatchString // the alphabet of rand.Text
	switch {
	case err != nil:
		return "", fmt.Errorf("%w: %w", tasks.ErrUnavailable, err)
	case resp.StatusCode == http.StatusForbidden:
		return "", fmt.Errorf("%w: %s answered %.300q", tasks.ErrDenied, dashboardURL, text)
	case resp.StatusCode != http.StatusCreated || !isCode(text):
		return "", fmt.Errorf("%s sent no link, but %d %.300q", dashboardURL, resp.StatusCode, text)
	}
	return linkTo(dashboardURL, text), nil
}

// isEncrypted reports whether the browser uses TLS, to this server or to a proxy.
func (s *Server) isEncrypted(r *http.Request) bool {
	return r.TLS != nil || s.publicURL.Scheme == "https"
}

// acceptsTokens reports whether a user can safely send a token in the same way as r.
func (s *Server) acceptsTokens(r *http.Request) bool {
	isPrivate := s.isEncrypted(r) || isLoopback(hostOf(r))
	if len(s.nodes) == 0 || !isPrivate {
		return false
	}
	// The host and the connection can belong to a proxy, so the address in the browser decides.
	if page, err := url.Parse(r.Header.Get("Origin")); err == nil && page.Host != "" {
		return !isPlaintext(page)
	}
	return !isPlaintext(s.publicURL) || r.Header.Get(siteHeader) != ""
}

// siteHeader is a header that browsers send only to addresses with https or on loopback.
const siteHeader = "Sec-Fetch-Site"

// isPlaintext reports whether requests to an address cross a network in plain text.
func isPlaintext(u *url.URL) bool { return u.Scheme == "http" && !isLoopback(u.Hostname()) }

// linkCodeForToken connects to the farm with the token of a form, and returns the code of a link.
func (s *Server) linkCodeForToken(r *http.Request) (string, error) {
	token := strings.TrimSpace(r.PostForm.Get("token"))
	switch {
	case len(s.nodes) == 0:
		return "", fmt.Errorf("%w: this dashboard accepts only the link that it has printed", tasks.ErrDenied)
	case !s.acceptsTokens(r):
		return "", errPlainText
	case token == "": // Dial would look for the token of the user who runs this server
		return "", fmt.Errorf("%w: the token is missing", tasks.ErrDenied)
	}
	select {
	case s.dialSlots <- struct{}{}:
		defer func() { <-s.dialSlots }()
	default:
		return "", fmt.Errorf("%w: %d users are signing in; try again", tasks.ErrLimit, maxDialing)
	}
	ctx, cancel := context.WithTimeout(r.Context(), loadTimeout)
	defer cancel()
	c, err := tasks.Options{Token: token}.Dial(ctx, s.nodes...)
	if err != nil {
		return "", err
	}
	a, err := newAccount(ctx, s.ctx, c)
	if err != nil {
		return "", errors.Join(err, c.Close())
	}
	context.AfterFunc(a.ctx, func() { _ = c.Close() }) // nobody waits for an answer
	return s.logins.addLink(a.rights.Name, a)
}

// issueLink answers RequestLink with the code of a link.
func (s *Server) issueLink(w http.ResponseWriter, r *http.Request) {
	code, err := s.linkCodeForToken(r)
	if err != nil {
		http.Error(w, err.Error(), statusOf(err))
		return
	}
	w.WriteHeader(http.StatusCreated)
	fmt.Fprintln(w, code)
}

// signIn handles the login form, which has the code of a link or a token. A browser that is already
// signed in may open a used link again.
func (s *Server) signIn(w http.ResponseWriter, r *http.Request) {
	code := r.PostForm.Get("code")
	if code == "" {
		var err error
		if code, err = s.linkCodeForToken(r); err != nil {
			s.showLogin(w, r, statusOf(err), err.Error())
			return
		}
	}
	if secret, ok := s.logins.redeem(code); ok {
		s.setCookie(w, r, secret, int(LoginLifetime.Seconds()))
	} else if s.loginOf(r) == nil {
		s.showLogin(w, r, http.StatusForbidden, "This link was already used, or has expired.")
		return
	}
	redirect(w, "./")
}

func (s *Server) signOut(w http.ResponseWriter, r *http.Request, user *login) {
	s.logins.remove(user)
	s.setCookie(w, r, "", -1) // a negative age deletes the cookie
	redirect(w, "login")
}

// setCookie sets the cookie of a login for some seconds. The cookie has no path, so the browser
// uses the folder in which it sees the pages.
func (s *Server) setCookie(w http.ResponseWriter, r *http.Request, secret string, seconds int) {
	http.SetCookie(w, &http.Cookie{Name: s.cookieName, Value: secret, MaxAge: seconds, HttpOnly: true, Secure: s.isEncrypted(r), SameSite: http.SameSiteLaxMode})
}

// loginOf returns the login of a request, or nil.
func (s *Server) loginOf(r *http.Request) *login {
	c, err := r.Cookie(s.cookieName)
	if err != nil {
		return nil
	}
	return s.logins.find(c.Value)
}

func (s *Server) showLogin(w http.ResponseWriter, r *http.Request, status int, problem string) {
	writeScreen(w, status, &screen{template: "login", Title: "Sign in", Notice: notice{Text: problem, Bad: true}, Data: s.acceptsTokens(r)})
}
