// Package provider is a mock of a slow and unreliable payment provider.
package provider

import (
	"math/rand/v2"
	"net/http"
	"strconv"
	"sync"
	"time"
)

// The provider accepts all cards except these.
const (
	EmptyCard  = "empty"  // is declined
	SilentCard = "silent" // is charged, but each answer is an error
)

// Charge is what the provider knows about an idempotency key.
type Charge struct {
	Cents    int
	Refunded bool
}

// Mock serves /charges and /refunds. Its zero value is quick and reliable.
type Mock struct {
	Delay time.Duration // of each request
	Loss  float64       // share of the requests that get lost, and of the answers

	mu      sync.Mutex
	charges map[string]Charge
}

// Charge returns the charge with an idempotency key.
func (m *Mock) Charge(key string) Charge {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.charges[key]
}

// ServeHTTP implements http.Handler.
func (m *Mock) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	status := http.StatusServiceUnavailable
	if r.ParseForm() == nil && rand.Float64() >= m.Loss {
		status = m.book(r)
	}
	time.Sleep(m.Delay)
	if rand.Float64() < m.Loss {
		status = http.StatusGatewayTimeout
	}
	w.WriteHeader(status)
}

// book carries out a request, and returns its status.
func (m *Mock) book(r *http.Request) int {
	m.mu.Lock()
	defer m.mu.Unlock()
	key, card := r.Header.Get("Idempotency-Key"), r.Form.Get("card")
	cents, err := strconv.Atoi(r.Form.Get("cents"))
	charge := m.charges[key]
	switch {
	case r.URL.Path == "/refunds":
		charge.Refunded = true
	case r.URL.Path != "/charges" || err != nil:
		return http.StatusBadRequest
	case card == EmptyCard || charge.Refunded:
		return http.StatusPaymentRequired
	case charge.Cents == 0:
		charge.Cents = cents
	}
	if m.charges == nil {
		m.charges = map[string]Charge{}
	}
	m.charges[key] = charge
	if card == SilentCard {
		return http.StatusGatewayTimeout
	}
	return http.StatusOK
}
