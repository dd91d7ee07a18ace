package office

import (
	"fmt"
	"net/http/httptest"
	"testing"
	"time"

	"farm/examples/tickets/provider"
	"farm/farmtest"
)

// sale is a farm in memory with a provider. The tests follow order-ann, which wants the seats 1 and 2.
type sale struct {
	*farmtest.Farm
	t        *testing.T
	provider provider.Mock
}

func newSale(t *testing.T) *sale {
	s := &sale{Farm: farmtest.New(t, &Order{}, &Seat{}, &Payment{}), t: t}
	server := httptest.NewServer(&s.provider)
	t.Cleanup(server.Close)
	s.Args = map[string]string{"provider": server.URL}
	return s
}

func (s *sale) call(namespace string, method, arg any) {
	s.t.Helper()
	if _, err := s.Call(namespace, method, arg); err != nil {
		s.t.Fatal(err)
	}
}

func (s *sale) place()          { s.call("order-ann", (*Order).Place, []int{1, 2}) }
func (s *sale) pay(card string) { s.call("order-ann", (*Order).Pay, card) }

// checkEnd checks the order, its seats and its money, and that no timer is left.
func (s *sale) checkEnd(want State, charge provider.Charge) {
	s.t.Helper()
	if got := farmtest.Object[Order](s.Farm, "order-ann").State; got != want {
		s.t.Errorf("the order is %s, want %s", got, want)
	}
	for seat := 1; seat <= 2; seat++ {
		holder := farmtest.Object[Seat](s.Farm, fmt.Sprint("seat-", seat)).Holder
		if (holder == "order-ann") != (want == Sold) {
			s.t.Errorf("seat %d has the holder %q", seat, holder)
		}
	}
	if got := s.provider.Charge("pay-ann"); got != charge {
		s.t.Errorf("the provider has %+v, want %+v", got, charge)
	}
	for _, m := range s.Waiting() {
		s.t.Errorf("%s still waits in %s", m.Call, m.Namespace)
	}
}

func TestPaymentInTheLastSecond(t *testing.T) {
	s := newSale(t)
	s.place()
	s.Advance(HoldTime - time.Second)
	s.Pause("pay-ann")
	s.pay("visa")
	s.Advance(time.Minute)
	s.Resume("pay-ann")
	s.checkEnd(Sold, provider.Charge{Cents: 2 * Price})
}

func TestTakenSeatFreesTheOther(t *testing.T) {
	for taken := 1; taken <= 2; taken++ {
		s := newSale(t)
		s.call("order-bob", (*Order).Place, []int{taken})
		s.call("order-bob", (*Order).Pay, "visa")
		s.place()
		s.checkEnd(Unavailable, provider.Charge{})
	}
}

func TestAbandonedOrderExpires(t *testing.T) {
	s := newSale(t)
	s.place()
	s.Advance(HoldTime)
	if _, err := s.Call("order-ann", (*Order).Pay, "visa"); err == nil {
		t.Error("the expired order accepts a payment")
	}
	s.checkEnd(Expired, provider.Charge{})
}

func TestDeclinedCard(t *testing.T) {
	s := newSale(t)
	s.place()
	s.pay(provider.EmptyCard)
	s.checkEnd(Unpaid, provider.Charge{})
}

func TestUnconfirmedPaymentIsRefunded(t *testing.T) {
	s := newSale(t)
	s.place()
	s.pay(provider.SilentCard)
	s.checkEnd(Unpaid, provider.Charge{Cents: 2 * Price, Refunded: true})
}

func TestLatePaymentIsRefunded(t *testing.T) {
	s := newSale(t)
	s.place()
	s.Pause("pay-ann")
	s.pay("visa")
	s.Advance(PayTime)
	s.Resume("pay-ann")
	s.checkEnd(Expired, provider.Charge{Cents: 2 * Price, Refunded: true})
}
