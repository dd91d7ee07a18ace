// Package office sells seats. Each order, each seat and each payment is an object in its own namespace.
package office

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"farm"
)

// The limits of an order.
const (
	MaxSeats = 8
	HoldTime = 15 * time.Minute // for the customer to pay
	PayTime  = 5 * time.Minute  // for the provider to confirm the payment
)

// expiry is the name of an order's timer.
const expiry = "expiry"

// State is the progress of an order.
type State string

// An order passes through the first three states, and ends in one of the others.
const (
	Reserving State = "reserving"
	Held      State = "held"
	Paying    State = "paying"

	Sold        State = "sold"
	Unavailable State = "unavailable" // another order has one of the seats
	Unpaid      State = "unpaid"      // the provider has declined the card, or has given no answer
	Expired     State = "expired"
)

// Ended reports whether the state is final.
func (s State) Ended() bool { return slices.Contains([]State{Sold, Unavailable, Unpaid, Expired}, s) }

// Ticket is a seat that an order holds or has bought.
type Ticket struct{ Seat, Cents int }

// Order buys all of its seats or none. Its namespace is order-NAME.
type Order struct {
	State   State
	Wanted  int // number of seats
	Tickets []Ticket
}

// The error keeps a mistyped name from creating an empty order.
var errNoOrder = errors.New("there is no such order")

// Show returns the order. As a read, it does not wait behind other calls.
//
//farm:read
func (o *Order) Show() (Order, error) {
	if o.State == "" {
		return Order{}, errNoOrder
	}
	return *o, nil
}

// Place asks each seat for a reservation.
func (o *Order) Place(seats []int) error {
	switch {
	case o.State != "":
		return errors.New("the order exists already")
	case len(seats) == 0 || len(seats) > MaxSeats:
		return fmt.Errorf("an order has 1 to %d seats", MaxSeats)
	case slices.Min(seats) < 1 || slices.Max(seats) > LastSeat:
		return fmt.Errorf("the seats have the numbers 1 to %d", LastSeat)
	}
	o.State, o.Wanted = Reserving, len(seats)
	for _, seat := range seats {
		toSeat(seat).Reply((*Order).Reserved, seat).Send((*Seat).Reserve, farm.Namespace())
	}
	expireAfter(HoldTime)
	return nil
}

// Reserved receives the answer of a seat. The order may have ended meanwhile.
func (o *Order) Reserved(price farm.Reply[int], seat int) {
	switch {
	case price.Err != nil:
		o.giveUp(Unavailable)
	case o.State.Ended():
		toSeat(seat).Send((*Seat).Release, farm.Namespace())
	default:
		o.Tickets = append(o.Tickets, Ticket{Seat: seat, Cents: price.Value})
		if len(o.Tickets) == o.Wanted {
			o.State = Held
		}
	}
}

// Pay begins the payment. Another object waits for the provider, so the order can still answer and expire.
func (o *Order) Pay(card string) error {
	if o.State == "" {
		return errNoOrder
	}
	if o.State != Held {
		return fmt.Errorf("the order is %s", o.State)
	}
	cents := 0
	for _, t := range o.Tickets {
		cents += t.Cents
	}
	o.State = Paying
	toPayment(chargeRetries).Reply((*Order).Charged).Send((*Payment).Charge, card, cents)
	expireAfter(PayTime)
	return nil
}

// Charged receives the outcome of the payment.
func (o *Order) Charged(paid farm.Reply[bool]) {
	if paid.Value && o.State == Paying {
		o.State = Sold
		farm.CancelTimer(expiry)
		return
	}
	o.giveUp(Unpaid)
	// After an error the provider may have the money too, because its answers can get lost.
	if paid.Value || paid.Err != nil {
		// This message has no reply, so farm parks it for an operator if all its attempts fail.
		toPayment(refundRetries).Send((*Payment).Refund)
	}
}

// Expire is the timer of the order.
func (o *Order) Expire() { o.giveUp(Expired) }

// giveUp ends the order and gives its seats back, unless it has ended already.
func (o *Order) giveUp(end State) {
	if o.State.Ended() {
		return
	}
	for _, t := range o.Tickets {
		toSeat(t.Seat).Send((*Seat).Release, farm.Namespace())
	}
	o.State, o.Tickets = end, nil
	farm.CancelTimer(expiry)
}

// expireAfter sets the timer, or moves it.
func expireAfter(d time.Duration) {
	farm.To(farm.Namespace()).Named(expiry).After(d).Send((*Order).Expire)
}

func toSeat(number int) farm.Message { return farm.To(fmt.Sprint("seat-", number)) }

func toPayment(retries int) farm.Message {
	name := strings.TrimPrefix(farm.Namespace(), "order-")
	return farm.To("pay-" + name).With(farm.Task{Retries: retries, Backoff: 100 * time.Millisecond, BackoffMax: time.Minute})
}
