package office

import "errors"

// Price is the price of a seat in cents.
const Price = 2500

// LastSeat is the highest number of a seat.
const LastSeat = 1_000_000

// Seat belongs to at most one order. Its namespace is seat-NUMBER.
type Seat struct{ Holder string }

// Reserve gives a free seat to an order, and returns the price.
func (s *Seat) Reserve(order string) (int, error) {
	if s.Holder != "" {
		return 0, errors.New("the seat is taken")
	}
	s.Holder = order
	return Price, nil
}

// Release frees the seat.
func (s *Seat) Release(order string) error {
	if s.Holder != order {
		return errors.New("the order does not hold the seat")
	}
	s.Holder = ""
	return nil
}
