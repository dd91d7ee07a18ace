// Package orders has objects that answer each other.
package orders

import (
	"errors"
	"fmt"
	"time"

	"farm"
)

type Ticket struct{ image []byte }

type Seat struct{}

// Reserve returns a ticket of a size. It declines the size 0, and its first attempt panics for the size 13.
func (*Seat) Reserve(size int) (Ticket, error) {
	if size == 0 {
		return Ticket{}, errors.New("sold out")
	}
	if size == 13 && farm.Attempt() == 1 {
		panic("unlucky")
	}
	return Ticket{image: make([]byte, size)}, nil
}

type Order struct {
	Replies int
	Last    error
}

func (o *Order) Place(size int, delay, within time.Duration) string {
	to := farm.To(farm.Namespace() + "-seat").After(delay).With(farm.Task{Within: within, Key: "seats"})
	return to.Reply((*Order).Reserved, size).Send((*Seat).Reserve, size)
}

func (o *Order) Reserved(r farm.Reply[Ticket], size int) string {
	o.Replies++
	o.Last = r.Err
	if r.Unanswered {
		return r.Request + ": no answer"
	}
	return fmt.Sprintf("%s: %d of %d, %v", r.Request, len(r.Value.image), size, r.Err)
}

func (o *Order) Extend(by time.Duration) string {
	return farm.To(farm.Namespace()).Named("expiry").After(by).Send((*Order).Pay)
}

func (o *Order) Pay() int {
	farm.CancelTimer("expiry")
	return o.Replies
}

// Session has other parameters than the struct of that name in the program sample.
type Session struct{}

func (*Session) End(n int) {}

func (o *Order) Tell(to string, asJSON bool) {
	o.Replies++
	if asJSON {
		farm.Submit(farm.Task{Namespace: to, Call: "Session.End", Inputs: []string{"false"}})
		return
	}
	farm.Send(to, "Session.End", false)
}
