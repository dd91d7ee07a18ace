package farmtest

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"farm"
)

type Seat struct{ Owners []string }

func (s *Seat) Reserve(order string) (price int, err error) {
	s.Owners = append(s.Owners, order)
	if len(s.Owners) > 1 {
		return 0, errors.New("taken")
	}
	return 30, nil
}

type Order struct{ Log []string }

func (o *Order) Place(seat string) {
	farm.To(seat).With(farm.Task{Within: time.Minute}).Reply((*Order).Reserved, seat).Send((*Seat).Reserve, farm.Namespace())
	o.Extend()
}

func (o *Order) Reserved(r farm.Reply[int], seat string) {
	if r.Unanswered {
		r.Err = errors.New("no answer")
	}
	o.Log = append(o.Log, fmt.Sprintf("%s %d %v", seat, r.Value, r.Err))
}

func (o *Order) Extend() {
	farm.To(farm.Namespace()).Named("expiry").After(time.Hour).Send((*Order).Expire)
}
func (o *Order) Expire()                   { o.Log = append(o.Log, "expired") }
func (o *Order) Pay()                      { farm.CancelTimer("expiry") }
func (o *Order) Close()                    { farm.RemoveNamespace() }
func (o *Order) Quoted(farm.Reply[string]) {}

func (o *Order) Remind() {
	farm.To(farm.Namespace()).With(farm.Task{Unique: farm.Unique{Key: "k"}}).After(time.Hour).Send("Order.Remind")
}

type shop struct {
	*Farm
	t *testing.T
}

func newShop(t *testing.T) shop { return shop{Farm: New(t, &Order{}, &Seat{}), t: t} }

func (s shop) call(namespace string, method any, args ...any) {
	s.t.Helper()
	_, err := s.Call(namespace, method, args...)
	wantEqual(s.t, "error", err, nil)
}

func (s shop) wantLog(namespace string, lines ...string) {
	s.t.Helper()
	wantEqual(s.t, namespace, Object[Order](s.Farm, namespace).Log, lines)
}

func TestFarmDeliversReplies(t *testing.T) {
	s := newShop(t)
	s.call("a", (*Order).Place, "s1")
	s.call("b", "Order.Place", "s1")
	s.Pause("s2")
	s.call("b", (*Order).Place, "s2")
	s.Advance(time.Minute)
	s.wantLog("a", "s1 30 <nil>")
	s.wantLog("b", "s1 0 taken", "s2 0 no answer")
	wantEqual(t, "owners after an error", Object[Seat](s.Farm, "s1").Owners, []string{"a"})
	if _, err := s.Call("a", (*Order).Reserved, farm.Reply[int]{}, "s3"); err == nil {
		t.Error("a client has forged a reply")
	}
}

func TestFarmDeliversTimers(t *testing.T) {
	s := newShop(t)
	for _, name := range []string{"kept", "moved", "paid"} {
		s.call(name, (*Order).Extend)
		s.call(name, (*Order).Remind)
	}
	s.Pause("moved")
	s.call("paid", (*Order).Pay)
	s.Advance(time.Hour)
	s.call("moved", (*Order).Extend)
	s.Resume("moved")
	s.wantLog("kept", "expired")
	s.wantLog("moved")
	s.Advance(9 * time.Hour)
	s.wantLog("moved", "expired")
	s.wantLog("paid")
	wantEqual(t, "series with the unique key", len(s.Waiting()), 1)
}

// listener keeps the errors of a test.
type listener struct {
	testing.TB
	errors []string
}

func (l *listener) Errorf(format string, args ...any) {
	l.errors = append(l.errors, fmt.Sprintf(format, args...))
}

func TestRemovedObjectHearsNothing(t *testing.T) {
	l := &listener{TB: t}
	s := shop{Farm: New(l, &Order{}, &Seat{}), t: t}
	s.call("s1", (*Seat).Reserve, "other")
	s.Pause("s1")
	s.call("a", (*Order).Place, "s1")
	s.call("a", (*Order).Close)
	s.Resume("s1")
	s.Advance(time.Hour)
	wantEqual(t, "object", Object[Order](s.Farm, "a"), (*Order)(nil))
	wantEqual(t, "errors", l.errors, []string{"farmtest: a farm would park the message Seat.Reserve from a to s1: taken"})
}

func TestMistakesFailTheSender(t *testing.T) {
	to := farm.To("b")
	for want, send := range map[string]func(){
		"it takes 1, and the call has 0": func() { to.Send((*Seat).Reserve) },
		"argument 1":                     func() { to.Send((*Seat).Reserve, 1) },
		"func(string) (int, error) name": func() { to.Send(new(Seat).Reserve, "a") },
		"func(*farmtest.Seat) names no":  func() { to.Send(func(*Seat) {}) },
		"<nil> names no":                 func() { to.Send(nil) },
		"only the reply":                 func() { to.Send((*Order).Quoted, farm.Reply[string]{}) },
		"needs a farm.Reply":             func() { to.Reply((*Order).Pay).Send((*Seat).Reserve, "a") },
		"must take a farm.Reply[int]":    func() { to.Reply((*Order).Quoted).Send((*Seat).Reserve, "a") },
		"only a method can answer":       func() { to.Reply((*Order).Quoted).Send("quote") },
		"cannot have an ID":              func() { to.With(farm.Task{ID: "x"}).Reply((*Order).Quoted).Send("A.B") },
		"belongs to its sender":          func() { to.Named("x").Send((*Order).Pay) },
	} {
		t.Run(want, func(t *testing.T) {
			defer func() {
				if text := fmt.Sprint(recover()); !strings.Contains(text, want) {
					t.Errorf("the panic is %s", text)
				}
			}()
			Run("a", send)
		})
	}
}
