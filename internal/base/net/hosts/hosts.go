// Package hosts connects to host names whose name server may be slow.
//
// The timeouts of farm's connections are a few seconds at most, but a resolver waits 5 seconds
// before it asks the second name server. So a lookup continues after its caller has given up, and
// the next attempt uses its answer. While the name server is slow or silent, connections use the
// previous answer. That is safe for callers that verify which server they have reached. Other
// callers call Refresh first.
package hosts

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"sync"
	"time"
)

const (
	lookupTimeout = time.Minute
	// freshTime is the age up to which an answer needs no new lookup.
	freshTime = 500 * time.Millisecond
	// patience is how long Dial waits for a new answer before it uses the previous one, and for one
	// address before it also tries the next.
	patience = 200 * time.Millisecond
	// maxNames is the number of names above which the process forgets its answers.
	maxNames = 1024
)

// Dial opens a TCP connection to host:port.
func Dial(ctx context.Context, address string) (net.Conn, error) {
	if n := replacement.Load(); n != nil {
		return (*n).Dial(ctx, address)
	}
	return system.dial(ctx, address)
}

// Await waits until the process has looked up the host of an address once, or until ctx ends. Call
// it before you start a timeout for that host, so that a slow name server does not make the host
// look down.
func Await(ctx context.Context, address string) {
	if replacement.Load() == nil { // a replacement has its own names
		system.await(ctx, address)
	}
}

// Refresh waits for a current answer for the host of an address, and returns the lookup's error.
func Refresh(ctx context.Context, address string) error { return system.refresh(ctx, address) }

// WithTimeout is like context.WithTimeout, but allows for the first lookup of any host name in this
// process: the time does not run out during such a lookup, and begins again when the lookup ends.
func WithTimeout(ctx context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	return system.withTimeout(ctx, d)
}

var system = &book{resolve: func(ctx context.Context, host string) ([]netip.Addr, error) {
	return net.DefaultResolver.LookupNetIP(ctx, "ip", host)
}}

// book remembers the answers of a resolver.
type book struct {
	resolve func(ctx context.Context, host string) ([]netip.Addr, error)

	mu           sync.Mutex
	names        map[string]*name
	firstRunning int       // first lookups that have not ended
	firstEnded   time.Time // when the last one ended
}

// name is the knowledge about a host name. book.mu guards it.
type name struct {
	addrs   []netip.Addr  // newest answer; nil if there is none, or if the name does not exist
	err     error         // error of the newest lookup
	ended   time.Time     // when the newest lookup ended; zero during the first
	running chan struct{} // closed when the running lookup ends; nil if none runs
}

// hostName returns the name in host:port, or "" if the address needs no lookup.
func hostName(address string) string {
	host, _, _ := net.SplitHostPort(address)
	if _, err := netip.ParseAddr(host); err == nil {
		return ""
	}
	return host
}

// begin returns a name, and starts a lookup unless one runs or the answer is fresh.
func (b *book) begin(host string) *name {
	b.mu.Lock()
	defer b.mu.Unlock()
	n := b.names[host]
	if n == nil {
		if b.names == nil {
			b.names = map[string]*name{}
		} else if len(b.names) >= maxNames {
			maps.DeleteFunc(b.names, func(_ string, n *name) bool { return n.running == nil })
		}
		n = &name{}
		b.names[host] = n
		b.firstRunning++
	}
	if n.running == nil && (n.err != nil || time.Since(n.ended) > freshTime) {
		n.running = make(chan struct{})
		go b.lookUp(host, n)
	}
	return n
}

func (b *book) lookUp(host string, n *name) {
	ctx, cancel := context.WithTimeout(context.Background(), lookupTimeout)
	defer cancel()
	addrs, err := b.resolve(ctx, host)
	b.mu.Lock()
	defer b.mu.Unlock()
	// Keep the previous answer after a failure, unless the name server says that the name does not
	// exist.
	if dns, ok := errors.AsType[*net.DNSError](err); err == nil || ok && dns.IsNotFound {
		n.addrs = addrs
	}
	if n.ended.IsZero() {
		b.firstRunning--
		b.firstEnded = time.Now()
	}
	close(n.running)
	n.err, n.ended, n.running = err, time.Now(), nil
}

func (b *book) read(n *name) name {
	b.mu.Lock()
	defer b.mu.Unlock()
	return *n
}

// wait waits for the running lookup of a name, and returns its error.
func (b *book) wait(ctx context.Context, host string, n *name) error {
	if running := b.read(n).running; running != nil {
		select {
		case <-running:
		case <-ctx.Done():
			return fmt.Errorf("lookup %s: the name server has not answered yet: %w", host, ctx.Err())
		}
	}
	return b.read(n).err
}

func (b *book) await(ctx context.Context, address string) {
	host := hostName(address)
	b.mu.Lock()
	n := b.names[host]
	known := n != nil && !n.ended.IsZero()
	b.mu.Unlock()
	if !known {
		_ = b.refresh(ctx, address) // dial reports the error
	}
}

func (b *book) refresh(ctx context.Context, address string) error {
	if host := hostName(address); host != "" {
		return b.wait(ctx, host, b.begin(host))
	}
	return nil
}

// addresses returns the addresses of a host: a current answer if it comes soon, or the previous
// one.
func (b *book) addresses(ctx context.Context, host string) ([]netip.Addr, error) {
	n := b.begin(host)
	if b.read(n).addrs != nil {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, patience)
		defer cancel()
	}
	err := b.wait(ctx, host, n)
	if addrs := b.read(n).addrs; len(addrs) > 0 {
		return addrs, nil
	}
	if err == nil {
		err = fmt.Errorf("lookup %s: the name has no address", host)
	}
	return nil, err
}

func (b *book) dial(ctx context.Context, address string) (net.Conn, error) {
	host := hostName(address)
	if host == "" {
		return new(net.Dialer).DialContext(ctx, "tcp", address)
	}
	addrs, err := b.addresses(ctx, host)
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: err}
	}
	_, port, _ := net.SplitHostPort(address)
	return dialAny(ctx, addrs, port)
}

// dialAny returns the first connection that opens, or the first error. It tries the next address
// as soon as one has failed or is slow.
func dialAny(ctx context.Context, addrs []netip.Addr, port string) (net.Conn, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	opened, failed := make(chan net.Conn), make(chan error, len(addrs))
	try := func(a netip.Addr) {
		c, err := new(net.Dialer).DialContext(ctx, "tcp", net.JoinHostPort(a.Unmap().String(), port))
		if err != nil {
			failed <- err
			return
		}
		select {
		case opened <- c:
		case <-ctx.Done():
			failed <- errors.Join(ctx.Err(), c.Close())
		}
	}
	var errs []error
	for next := 0; len(errs) < len(addrs); {
		var slow <-chan time.Time
		if next < len(addrs) {
			go try(addrs[next])
			next, slow = next+1, time.After(patience)
		}
		select {
		case c := <-opened:
			return c, nil
		case err := <-failed:
			errs = append(errs, err)
		case <-slow:
		}
	}
	return nil, errs[0]
}

func (b *book) withTimeout(parent context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(parent)
	go func() {
		for left := d; left > 0; left = b.timeLeft(d) {
			select {
			case <-time.After(left):
			case <-ctx.Done():
				return
			}
		}
		cancel(context.DeadlineExceeded)
	}()
	return timeoutContext{ctx}, func() { cancel(nil) }
}

// timeLeft returns the rest of a timeout that begins after the first lookups.
func (b *book) timeLeft(d time.Duration) time.Duration {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.firstRunning > 0 {
		return d
	}
	return d - time.Since(b.firstEnded)
}

// timeoutContext reports the end of its time like a context with a deadline.
type timeoutContext struct{ context.Context }

func (c timeoutContext) Err() error {
	if errors.Is(context.Cause(c.Context), context.DeadlineExceeded) {
		return context.DeadlineExceeded
	}
	return c.Context.Err()
}
