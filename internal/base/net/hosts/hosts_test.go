package hosts

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// slowServer is a name server whose answer a test can change between lookups.
type slowServer struct {
	delay   time.Duration
	answer  string
	err     error
	lookups int
}

func (s *slowServer) resolve(context.Context, string) ([]netip.Addr, error) {
	s.lookups++
	time.Sleep(s.delay)
	if s.err != nil {
		return nil, s.err
	}
	return []netip.Addr{netip.MustParseAddr(s.answer)}, nil
}

// ask returns the addresses or the error for a caller that waits for a second, and the time it
// took.
func ask(b *dnsCache) string {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	began := time.Now()
	addrs, err := b.addresses(ctx, "farm.test")
	if err != nil {
		return fmt.Sprint(err, " after ", time.Since(began))
	}
	return fmt.Sprint(addrs, " after ", time.Since(began))
}

func TestAnswersOfASlowServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var server slowServer
		b := &dnsCache{resolve: server.resolve}
		for i, step := range []struct {
			server slowServer
			want   string
		}{
			{slowServer{delay: 5 * time.Second, answer: "127.0.0.1"}, "has not answered yet"},
			{slowServer{delay: 5 * time.Second, answer: "127.0.0.2"}, "[127.0.0.1] after 200ms"},
			{slowServer{delay: 5 * time.Second, err: &net.DNSError{IsTimeout: true}}, "[127.0.0.2] after 200ms"},
			{slowServer{err: &net.DNSError{IsTemporary: true}}, "[127.0.0.2] after 0s"},
			{slowServer{answer: "127.0.0.3"}, "[127.0.0.3] after 0s"},
			{slowServer{err: &net.DNSError{Err: "no such host", IsNotFound: true}}, "no such host after 0s"},
		} {
			server = step.server
			got, again := ask(b), ask(b)
			time.Sleep(time.Minute)
			synctest.Wait()
			if !strings.Contains(got, step.want) || !strings.Contains(again, step.want) || server.delay > 0 && server.lookups != 1 {
				t.Errorf("step %d: %s, then %s, with %d lookups; want %s", i, got, again, server.lookups, step.want)
			}
		}
	})
}

func TestOnlyRefreshWaitsASecondTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := &dnsCache{resolve: (&slowServer{delay: 5 * time.Second, answer: "127.0.0.1"}).resolve}
		took := func(f func()) time.Duration {
			time.Sleep(time.Minute)
			began := time.Now()
			f()
			return time.Since(began)
		}
		got := fmt.Sprint(took(func() { b.await(t.Context(), "[::1]:1") }), took(func() { b.await(t.Context(), "a:1") }),
			took(func() { b.await(t.Context(), "a:2") }), took(func() { _ = b.refresh(t.Context(), "a:1") }))
		if got != "0s 5s 0s 5s" {
			t.Error(got)
		}
	})
}

// Lookups that fail again and again extend a timeout only once.
func TestTimeoutBeginsAfterFirstLookups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := &dnsCache{resolve: (&slowServer{delay: 10 * time.Second, err: &net.DNSError{IsTimeout: true}}).resolve}
		began := time.Now()
		ctx, cancel := b.withTimeout(t.Context(), 3*time.Second)
		defer cancel()
		for ctx.Err() == nil {
			_ = b.refresh(ctx, "a:1")
		}
		if !errors.Is(ctx.Err(), context.DeadlineExceeded) || time.Since(began) != 13*time.Second {
			t.Errorf("%v after %v", ctx.Err(), time.Since(began))
		}
		time.Sleep(time.Minute) // the last lookup ends
	})
}

func TestNamesAreBounded(t *testing.T) {
	b := &dnsCache{resolve: (&slowServer{answer: "127.0.0.1"}).resolve}
	for i := range 2*maxNames + 1 {
		b.await(t.Context(), fmt.Sprintf("n%d:1", i))
	}
	if len(b.entries) > maxNames {
		t.Errorf("%d names", len(b.entries))
	}
}

func TestDialTriesEachAddress(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	b := &dnsCache{resolve: func(context.Context, string) ([]netip.Addr, error) {
		return []netip.Addr{netip.MustParseAddr("127.0.0.2"), netip.MustParseAddr("::ffff:127.0.0.1")}, nil
	}}
	c, err := b.dial(t.Context(), fmt.Sprint("farm.test:", l.Addr().(*net.TCPAddr).Port))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if c.RemoteAddr().String() != l.Addr().String() {
		t.Error(c.RemoteAddr())
	}
}
