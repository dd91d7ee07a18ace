package dashboard

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"farm/tasks"
)

func emptyAccount(t *testing.T) *account {
	a := &account{isTokenRefused: func() bool { return false }}
	a.ctx, a.close = context.WithCancel(t.Context())
	return a
}

func TestLoginsExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		logins, a := New(t.Context(), Setup{}).logins, emptyAccount(t)
		cookie, _ := logins.redeem(must(logins.addLink("alice", a))(t))
		late := must(logins.addLink("alice", emptyAccount(t)))(t)
		time.Sleep(LinkLifetime + time.Second)
		if _, ok := logins.redeem(late); ok || logins.find(cookie) == nil {
			t.Error("only the link must have expired")
		}
		time.Sleep(LoginLifetime)
		if logins.find(cookie) != nil || a.ctx.Err() == nil {
			t.Error("the login or its account has stayed")
		}
	})
}

func TestLoginsAreLimited(t *testing.T) {
	logins := newLoginTable()
	for i := range MaxTokens {
		must(logins.addLink(fmt.Sprint(i), emptyAccount(t)))(t)
	}
	if _, err := logins.addLink("further", emptyAccount(t)); !errors.Is(err, tasks.ErrLimit) {
		t.Errorf("a further token: %v", err)
	}
	for range 2 * MaxLogins {
		must(logins.addLink("0", emptyAccount(t)))(t)
	}
	if len(logins.accounts) != MaxTokens || len(logins.bySecret) != MaxTokens-1+MaxLogins {
		t.Errorf("%d accounts, %d logins", len(logins.accounts), len(logins.bySecret))
	}
}

func TestPagesShareAnswers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := emptyAccount(t)
		var calls atomic.Int32
		ask := func() error {
			_, err := cached(t.Context(), a, "key", shortTTL, func(context.Context) (int32, error) { return calls.Add(1), nil })
			return err
		}
		for i, outdate := range []func(){func() {}, a.answers.clear, func() { time.Sleep(2 * shortTTL) }} {
			outdate()
			check(t, loadInParallel(ask, ask, ask))
			if int(calls.Load()) != i+1 {
				t.Errorf("round %d: %d calls", i, calls.Load())
			}
		}
	})
}

func TestPanicEndsOnlyItsPage(t *testing.T) {
	_, err := cached(t.Context(), emptyAccount(t), "key", shortTTL, func(context.Context) (int, error) { panic("expected by the test") })
	if err == nil || loadInParallel(func() error { panic("expected by the test") }) == nil {
		t.Error("a panic has not become an error")
	}
}
