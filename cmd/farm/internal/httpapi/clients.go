package httpapi

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"time"

	"farm/tasks"
)

// MaxTokens is the number of different tokens whose requests a node serves at the same time.
const MaxTokens = 256

const (
	maxDialing  = 8           // tokens that a node checks at the same time
	idleTimeout = time.Minute // after which the client of an unused token is closed
)

// clientPool keeps a client of the farm for each token in use. Tokens share nothing.
type clientPool struct {
	ctx     context.Context
	limit   int // MaxTokens
	nodes   []string
	dialing chan struct{} // has one element for each token that is being checked

	mu      sync.Mutex
	clients map[tokenKey]*client
}

// tokenKey is the hash of a token, so that the time of a lookup reveals no token.
type tokenKey [sha256.Size]byte

// client is the connection of one token.
type client struct {
	key   tokenKey
	ready chan struct{} // closed when farm or err is set
	farm  *tasks.Client
	token *tasks.TokenInfo // nil for a caller without a token
	err   error
	close context.CancelFunc

	users    int // the pool's lock guards this field and the next
	lastUsed time.Time
}

func newClientPool(ctx context.Context, nodes []string) *clientPool {
	p := &clientPool{ctx: ctx, limit: MaxTokens, nodes: nodes, dialing: make(chan struct{}, maxDialing), clients: map[tokenKey]*client{}}
	go p.closeIdle()
	return p
}

// acquire returns the client of a token that the farm has accepted. The caller must release it.
func (p *clientPool) acquire(ctx context.Context, token string) (*client, error) {
	c, err := p.join(token)
	if err != nil {
		return nil, err
	}
	select {
	case <-c.ready:
		err = c.err
	case <-ctx.Done():
		err = tasks.ErrUnavailable
	}
	if err != nil {
		p.release(c)
		return nil, err
	}
	return c, nil
}

// join counts another user of a token's client, which may still be connecting. For an unknown
// token, it adds a client to the pool, and dials in the background.
func (p *clientPool) join(token string) (*client, error) {
	key := tokenKey(sha256.Sum256([]byte(token)))
	p.mu.Lock()
	defer p.mu.Unlock()
	c := p.clients[key]
	if c == nil {
		if len(p.clients) >= p.limit && !p.closeOldest() {
			return nil, refuse(http.StatusTooManyRequests, "this node serves requests of %d tokens, which is the limit; try again, or use another node", p.limit)
		}
		ctx, cancel := context.WithCancel(p.ctx)
		c = &client{key: key, ready: make(chan struct{}), close: cancel}
		p.clients[key] = c
		go func() {
			c.farm, c.token, c.err = p.dial(ctx, token)
			if c.err != nil {
				p.forget(c)
			}
			close(c.ready)
		}()
	}
	c.users++
	return c, nil
}

// dial connects with a token, and lets the farm check it. The client is closed when lifetime ends.
func (p *clientPool) dial(lifetime context.Context, token string) (*tasks.Client, *tasks.TokenInfo, error) {
	ctx, cancel := context.WithTimeout(lifetime, farmTimeout)
	defer cancel()
	select {
	case p.dialing <- struct{}{}:
		defer func() { <-p.dialing }()
	case <-ctx.Done():
		return nil, nil, tasks.ErrUnavailable
	}
	var status *tasks.Status
	farm, err := tasks.Options{Token: token, NoToken: token == ""}.Dial(ctx, p.nodes...)
	if err == nil {
		context.AfterFunc(lifetime, func() { _ = farm.Close() }) // nobody waits for an answer
		status, err = farm.PeekStatus(ctx, true)                 // true: also without a leader
	}
	if errors.Is(err, tasks.ErrDenied) || errors.Is(err, tasks.ErrInvalid) {
		return nil, nil, errUnauthenticated
	}
	if err != nil {
		return nil, nil, err
	}
	return farm, status.Security.Token, nil
}

// checkRole returns ErrDenied if the role of the token does not permit the change that a route
// makes. A role never changes. The farm would refuse the request too, but only after this node has
// decoded it.
func (c *client) checkRole(rt route) error {
	if c.token == nil {
		return nil
	}
	role := c.token.Role
	if role == tasks.RoleRun || role == tasks.RoleAdmin || (role == tasks.RoleCall && rt.canCall()) {
		return nil
	}
	return fmt.Errorf("%w: token %s has the role %s, but this needs the role run or admin", tasks.ErrDenied, c.token.ID, role)
}

// checkRevoked turns ErrDenied into errUnauthenticated if the token has expired or was revoked. It
// returns other errors unchanged, also the ErrDenied of a valid token that lacks a right.
func (p *clientPool) checkRevoked(ctx context.Context, c *client, err error) error {
	if !errors.Is(err, tasks.ErrDenied) {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, farmTimeout)
	defer cancel()
	if _, statusErr := c.farm.PeekStatus(ctx, false); errors.Is(statusErr, tasks.ErrDenied) {
		p.forget(c)
		return errUnauthenticated
	}
	return err
}

// release ends one use of a client that acquire has returned.
func (p *clientPool) release(c *client) {
	p.mu.Lock()
	defer p.mu.Unlock()
	c.users--
	c.lastUsed = time.Now()
	if p.clients[c.key] != c { // c has left the pool, so its last user closes it
		p.remove(c)
	}
}

// forget makes the next request with the token of c connect again.
func (p *clientPool) forget(c *client) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.remove(c)
}

// remove takes a client out of the pool, and closes it unless it has users. The caller holds the
// lock.
func (p *clientPool) remove(c *client) {
	if p.clients[c.key] == c {
		delete(p.clients, c.key)
	}
	if c.users == 0 {
		c.close()
	}
}

// closeOldest closes the client that has been unused for longest. It returns false if all have
// users. The caller holds the lock.
func (p *clientPool) closeOldest() bool {
	var oldest *client
	for _, c := range p.clients {
		if c.users == 0 && (oldest == nil || c.lastUsed.Before(oldest.lastUsed)) {
			oldest = c
		}
	}
	if oldest != nil {
		p.remove(oldest)
	}
	return oldest != nil
}

// closeIdle closes unused clients until the pool's context ends.
func (p *clientPool) closeIdle() {
	for tick := time.Tick(idleTimeout); ; {
		select {
		case <-p.ctx.Done():
			return
		case <-tick:
		}
		p.mu.Lock()
		for _, c := range p.clients {
			if c.users == 0 && time.Since(c.lastUsed) >= idleTimeout {
				p.remove(c)
			}
		}
		p.mu.Unlock()
	}
}
