package dashboard

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"farm/tasks"
)

// A browser signs in with a link, whose code works once. addLink creates that code, redeem
// exchanges it for the secret of a cookie, and find looks that secret up for each request. The
// logins of one token share an account, which closes with the last of them.

// Limits of signing in.
const (
	LinkLifetime  = time.Hour          // time in which a link can be used
	LoginLifetime = 7 * 24 * time.Hour // time for which a browser stays signed in
	MaxTokens     = 256                // tokens that are signed in at one server
	MaxLogins     = 32                 // browsers and unused links of a token; a further one replaces the oldest
)

// login is a signed-in browser, or a link that waits for its browser.
type login struct {
	*account
	created    time.Time
	redeemed   bool          // the secret is a cookie, and no longer the code of a link
	ended      chan struct{} // closed when the login is removed
	streams    atomic.Int32  // number of open event streams
	rateMeters rateMeters
}

func (l *login) expired() bool {
	age := time.Since(l.created)
	return age > LoginLifetime || (!l.redeemed && age > LinkLifetime)
}

// loginTable holds the logins of a server.
type loginTable struct {
	mu       sync.Mutex
	bySecret map[[sha256.Size]byte]*login // by hash, so that the time of a lookup reveals no secret
	accounts map[string]*account          // by ID of the token (random for Server.Link); each has a login
}

func newLoginTable() *loginTable {
	return &loginTable{bySecret: map[[sha256.Size]byte]*login{}, accounts: map[string]*account{}}
}

// addLink returns the code of a new sign-in link for a token. The table takes ownership of the
// given account. If the token already has an account, the link uses that one, and the given one is
// closed.
func (t *loginTable) addLink(tokenID string, a *account) (code string, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if known := t.accounts[tokenID]; known != nil {
		a.close()
		a = known
	} else if len(t.accounts) >= MaxTokens {
		a.close()
		return "", fmt.Errorf(`%w: %d tokens are signed in here; use another node, or "farm dashboard"`, tasks.ErrLimit, MaxTokens)
	}
	t.accounts[tokenID] = a
	// At the limit, the new link replaces the oldest login of the account.
	var oldest *login
	count := 0
	for _, l := range t.bySecret {
		if l.account == a {
			count++
			if oldest == nil || l.created.Before(oldest.created) {
				oldest = l
			}
		}
	}
	if count >= MaxLogins {
		t.removeLocked(func(l *login) bool { return l == oldest })
	}
	const redeemed = false
	return t.addLocked(a, redeemed), nil
}

func (t *loginTable) addLocked(a *account, redeemed bool) (secret string) {
	secret = rand.Text()
	t.bySecret[sha256.Sum256([]byte(secret))] = &login{account: a, created: time.Now(), redeemed: redeemed, ended: make(chan struct{})}
	return secret
}

// redeem exchanges the code of a link for the secret of a cookie.
func (t *loginTable) redeem(code string) (secret string, ok bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	key := sha256.Sum256([]byte(code))
	l := t.bySecret[key]
	if l == nil || l.redeemed || l.expired() {
		return "", false
	}
	delete(t.bySecret, key)
	const redeemed = true
	return t.addLocked(l.account, redeemed), true
}

// find returns the login for the secret of a cookie, or nil.
func (t *loginTable) find(secret string) *login {
	t.mu.Lock()
	defer t.mu.Unlock()
	if l := t.bySecret[sha256.Sum256([]byte(secret))]; l != nil && l.redeemed && !l.expired() {
		return l
	}
	return nil
}

func (t *loginTable) remove(user *login) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.removeLocked(func(l *login) bool { return l == user })
}

// removeLocked removes the matching logins, and closes the accounts that have none left.
func (t *loginTable) removeLocked(matches func(*login) bool) {
	used := map[*account]bool{}
	for key, l := range t.bySecret {
		if matches(l) {
			delete(t.bySecret, key)
			close(l.ended)
		} else {
			used[l.account] = true
		}
	}
	for id, a := range t.accounts {
		if !used[a] {
			delete(t.accounts, id)
			a.close()
		}
	}
}

// expireUntil removes expired logins until ctx ends.
func (t *loginTable) expireUntil(ctx context.Context) {
	for tick := time.Tick(time.Minute); ; {
		select {
		case <-ctx.Done():
			return
		case <-tick:
			t.expire()
		}
	}
}

// expire removes old logins, and those whose token the farm refuses. Their clients would otherwise
// keep trying to connect.
func (t *loginTable) expire() {
	t.mu.Lock()
	accounts := maps.Clone(t.accounts)
	t.mu.Unlock()
	refused := map[*account]bool{} // filled without the lock, because each check asks the farm
	for _, a := range accounts {
		refused[a] = a.isTokenRefused()
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.removeLocked(func(l *login) bool { return l.expired() || refused[l.account] })
}
