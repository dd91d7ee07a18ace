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
	// fallbackDelay is how long Dial waits for a new answer before it uses the previous one, and
	// for one address before it also tries the next.
	fallbackDelay = 200 * time.Millisecond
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
func WithTimeout(ctx context.Context, timeout time.Duration) (context.Context, context.CancelFunc) {
	return system.withTimeout(ctx, timeout)
}

// system is the cache for the resolver of the system.
var system = &dnsCache{resolve: func(ctx context.Context, host string) ([]netip.Addr, error) {
	return net.DefaultResolver.LookupNetIP(ctx, "ip", host)
}}

// dnsCache remembers the answers of a resolver.
type dnsCache struct {
	resolve func(ctx context.Context, host string) ([]netip.Addr, error)

	mu               sync.Mutex
	entries          map[string]*cacheEntry
	firstLookups     int       // number of names whose first lookup still runs
	firstLookupEnded time.Time // when the last one ended
}

// cacheEntry is the knowledge about a host name. dnsCache.mu guards it.
type cacheEntry struct {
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

// startLookup returns the entry of a host, and starts a lookup unless one runs or the answer is
// fresh.
func (c *dnsCache) startLookup(host string) *cacheEntry {
	c.mu.Lock()
	defer c.mu.Unlock()
	entry := c.entries[host]
	if entry == nil {
		if c.entries == nil {
			c.entries = map[string]*cacheEntry{}
		} else if len(c.entries) >= maxNames {
			maps.DeleteFunc(c.entries, func(_ string, entry *cacheEntry) bool { return entry.running == nil })
		}
		entry = &cacheEntry{}
		c.entries[host] = entry
		c.firstLookups++
	}
	if entry.running == nil && (entry.err != nil || time.Since(entry.ended) > freshTime) {
		entry.running = make(chan struct{})
		go c.lookUp(host, entry)
	}
	return entry
}

// lookUp asks the resolver, stores the outcome in the entry, and wakes those who wait for it.
func (c *dnsCache) lookUp(host string, entry *cacheEntry) {
	ctx, cancel := context.WithTimeout(context.Background(), lookupTimeout)
	defer cancel()
	addrs, err := c.resolve(ctx, host)
	c.mu.Lock()
	defer c.mu.Unlock()
	// Keep the previous answer after a failure, unless the name server says that the name does not
	// exist.
	if dns, ok := errors.AsType[*net.DNSError](err); err == nil || (ok && dns.IsNotFound) {
		entry.addrs = addrs
	}
	if entry.ended.IsZero() {
		c.firstLookups--
		c.firstLookupEnded = time.Now()
	}
	close(entry.running)
	entry.running = nil
	entry.err = err
	entry.ended = time.Now()
}

func (c *dnsCache) snapshot(entry *cacheEntry) cacheEntry {
	c.mu.Lock()
	defer c.mu.Unlock()
	return *entry
}

// wait waits for the running lookup of a name, and returns its error.
func (c *dnsCache) wait(ctx context.Context, host string, entry *cacheEntry) error {
	if running := c.snapshot(entry).running; running != nil {
		select {
		case <-running:
		case <-ctx.Done():
			return fmt.Errorf("lookup %s: the name server has not answered yet: %w", host, ctx.Err())
		}
	}
	return c.snapshot(entry).err
}

func (c *dnsCache) await(ctx context.Context, address string) {
	host := hostName(address)
	c.mu.Lock()
	entry := c.entries[host]
	known := entry != nil && !entry.ended.IsZero()
	c.mu.Unlock()
	if !known {
		_ = c.refresh(ctx, address) // dial reports the error
	}
}

func (c *dnsCache) refresh(ctx context.Context, address string) error {
	if host := hostName(address); host != "" {
		return c.wait(ctx, host, c.startLookup(host))
	}
	return nil
}

// addresses returns the addresses of a host: a current answer if it comes soon, or the previous
// one.
func (c *dnsCache) addresses(ctx context.Context, host string) ([]netip.Addr, error) {
	entry := c.startLookup(host)
	if c.snapshot(entry).addrs != nil {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, fallbackDelay)
		defer cancel()
	}
	err := c.wait(ctx, host, entry)
	if addrs := c.snapshot(entry).addrs; len(addrs) > 0 {
		return addrs, nil
	}
	if err == nil {
		err = fmt.Errorf("lookup %s: the name has no address", host)
	}
	return nil, err
}

func (c *dnsCache) dial(ctx context.Context, address string) (net.Conn, error) {
	host := hostName(address)
	if host == "" {
		return new(net.Dialer).DialContext(ctx, "tcp", address)
	}
	addrs, err := c.addresses(ctx, host)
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
			next++
			slow = time.After(fallbackDelay)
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

func (c *dnsCache) withTimeout(parent context.Context, timeout time.Duration) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(parent)
	go func() {
		for left := timeout; left > 0; left = c.timeLeft(timeout) {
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

// timeLeft returns the rest of a timeout that has restarted when the latest first lookup of a name
// ended. While such a lookup runs, the whole timeout is left.
func (c *dnsCache) timeLeft(timeout time.Duration) time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.firstLookups > 0 {
		return timeout
	}
	return timeout - time.Since(c.firstLookupEnded)
}

// timeoutContext reports the end of its time like a context with a deadline.
type timeoutContext struct{ context.Context }

func (c timeoutContext) Err() error {
	if errors.Is(context.Cause(c.Context), context.DeadlineExceeded) {
		return context.DeadlineExceeded
	}
	return c.Context.Err()
}
