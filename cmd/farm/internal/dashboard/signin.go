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
	code, err := s.logins.invite(rand.Text(), a)
	if err != nil {
		return "", err
	}
	return linkTo(s.public, code), nil
}

// linkTo puts the code into the fragment, which browsers do not send. So it appears in no log, and
// a program that fetches a preview of the link does not use it up.
func linkTo(dashboard *url.URL, code string) string { return dashboard.String() + "login#" + code }

var errPlainText = fmt.Errorf("%w: a token must not travel in plain text; use https, or a loopback address", tasks.ErrInvalid)

// RequestLink sends a token to the dashboard at an address, and returns a link like Server.Link.
func RequestLink(ctx context.Context, address, token string) (string, error) {
	u, err := ParseURL(address)
	if err != nil {
		return "", err
	}
	if isPlain(u) {
		return "", errPlainText
	}
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, u.String()+"link", strings.NewReader(url.Values{"token": {token}}.Encode()))
	if err != nil {
		return "", err
	}
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	// The server takes this header as the sign of an address with https or on loopback.
	r.Header.Set(siteHeader, "none")
	r.Close = true
	direct := http.Client{Timeout: actionTimeout, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	answer, err := direct.Do(r)
	if err != nil {
		return "", fmt.Errorf("%w: %w", tasks.ErrUnavailable, err)
	}
	defer answer.Body.Close()
	body, err := io.ReadAll(io.LimitReader(answer.Body, maxAnswerBytes))
	text := strings.TrimSpace(string(body))
	switch {
	case err != nil:
		return "", fmt.Errorf("%w: %w", tasks.ErrUnavailable, err)
	case answer.StatusCode == http.StatusForbidden:
		return "", fmt.Errorf("%w: %s answered %.300q", tasks.ErrDenied, u, text)
	case answer.StatusCode != http.StatusCreated || !regexp.MustCompile(`^[A-Z2-7]+$`).MatchString(text):
		return "", fmt.Errorf("%s sent no link, but %d %.300q", u, answer.StatusCode, text)
	}
	return linkTo(u, text), nil
}

// encrypted reports whether the browser uses TLS, to this server or to a proxy.
func (s *Server) encrypted(r *http.Request) bool { return r.TLS != nil || s.public.Scheme == "https" }

// takesTokens reports whether a user can safely send a token in the same way as r.
func (s *Server) takesTokens(r *http.Request) bool {
	if len(s.nodes) == 0 || !s.encrypted(r) && !isLoopback(hostOf(r)) {
		return false
	}
	// The host and the connection can belong to a proxy, so the address in the browser decides.
	if page, err := url.Parse(r.Header.Get("Origin")); err == nil && page.Host != "" {
		return !isPlain(page)
	}
	return !isPlain(s.public) || r.Header.Get(siteHeader) != ""
}

// siteHeader is a header that browsers send only to addresses with https or on loopback.
const siteHeader = "Sec-Fetch-Site"

// isPlain reports whether requests to an address cross a network in plain text.
func isPlain(u *url.URL) bool { return u.Scheme == "http" && !isLoopback(u.Hostname()) }

// inviteToken connects to the farm with the token of a form, and returns the code of a link.
func (s *Server) inviteToken(r *http.Request) (string, error) {
	token := strings.TrimSpace(r.PostForm.Get("token"))
	switch {
	case len(s.nodes) == 0:
		return "", fmt.Errorf("%w: this dashboard accepts only the link that it has printed", tasks.ErrDenied)
	case !s.takesTokens(r):
		return "", errPlainText
	case token == "": // Dial would look for the token of the user who runs this server
		return "", fmt.Errorf("%w: the token is missing", tasks.ErrDenied)
	}
	select {
	case s.dialing <- struct{}{}:
		defer func() { <-s.dialing }()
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
	return s.logins.invite(a.rights.Name, a)
}

func (s *Server) issueLink(w http.ResponseWriter, r *http.Request) {
	code, err := s.inviteToken(r)
	if err != nil {
		http.Error(w, err.Error(), statusOf(err))
		return
	}
	w.WriteHeader(http.StatusCreated)
	fmt.Fprintln(w, code)
}

func (s *Server) signIn(w http.ResponseWriter, r *http.Request) {
	code := r.PostForm.Get("code")
	if code == "" {
		var err error
		if code, err = s.inviteToken(r); err != nil {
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

// setCookie sets no path, so the browser uses the folder in which it sees the pages.
func (s *Server) setCookie(w http.ResponseWriter, r *http.Request, secret string, seconds int) {
	http.SetCookie(w, &http.Cookie{Name: s.cookie, Value: secret, MaxAge: seconds, HttpOnly: true, Secure: s.encrypted(r), SameSite: http.SameSiteLaxMode})
}

// loginOf returns the login of a request, or nil.
func (s *Server) loginOf(r *http.Request) *login {
	c, err := r.Cookie(s.cookie)
	if err != nil {
		return nil
	}
	return s.logins.find(c.Value)
}

func (s *Server) showLogin(w http.ResponseWriter, r *http.Request, status int, problem string) {
	writeScreen(w, status, &screen{template: "login", Title: "Sign in", Notice: notice{Text: problem, Bad: true}, Data: s.takesTokens(r)})
}
