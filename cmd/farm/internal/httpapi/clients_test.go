package httpapi

import (
	"net/http"
	"testing"

	"farm/internal/testutil/tier"
	"farm/localfarm"
	"farm/tasks"
)

// The pool serves a limited number of tokens at once. Another token takes the place of an unused
// one.
func TestLimitOfTokens(t *testing.T) {
	tier.Nightly(t)
	f := startFarm(t, localfarm.ClusterOptions{Nodes: 1})
	pool := newClientPool(t.Context(), f.nodes.Addrs())
	pool.limit = 9
	create := func() string {
		token, _, err := f.CreateToken(t.Context(), tasks.TokenOptions{})
		check(t, err)
		return token
	}
	var held []*client
	for range pool.limit {
		held = append(held, must(pool.acquire(t.Context(), create()))(t))
	}
	further := create()
	if _, err := pool.acquire(t.Context(), further); statusOf(err) != http.StatusTooManyRequests {
		t.Fatalf("a further token: %v", err)
	}
	pool.release(held[7])
	held[7] = must(pool.acquire(t.Context(), further))(t)
	for _, c := range held {
		must(c.farm.PeekStatus(t.Context(), true))(t)
	}
}
