package bank

import (
	"slices"
	"testing"

	"farm/farmtest"
)

// open returns a new account, and its timer.
func open(t *testing.T, name string, cents int) (*Account, farmtest.Message) {
	t.Helper()
	var a Account
	var err error
	effects := farmtest.Run(name, func() { _, err = a.Deposit(cents) })
	if err != nil {
		t.Fatal(err)
	}
	if len(effects.Messages) != 1 {
		t.Fatalf("the first deposit sends %+v, want a timer", effects.Messages)
	}
	return &a, effects.Messages[0]
}

func TestPaymentArrives(t *testing.T) {
	ann, _ := open(t, "acct-ann", 100)
	bob, _ := open(t, "acct-bob", 100)
	var err error
	effects := farmtest.Run("acct-ann", func() { err = ann.Pay("acct-bob", 30) })
	if err != nil {
		t.Fatal(err)
	}
	deposit := effects.Messages[0]
	if deposit.Namespace != "acct-bob" {
		t.Errorf("the money goes to %s", deposit.Namespace)
	}
	if _, err := deposit.Deliver(bob); err != nil {
		t.Fatal(err)
	}
	if ann.Money != 70 || bob.Money != 130 {
		t.Errorf("the balances are %d and %d, want 70 and 130", ann.Money, bob.Money)
	}
}

func TestRefusedPayments(t *testing.T) {
	ann, _ := open(t, "acct-ann", 100)
	for to, cents := range map[string]int{"acct-bob": 101, "acct-eve": -1, "acct-ann": 1} {
		var err error
		farmtest.Run("acct-ann", func() { err = ann.Pay(to, cents) })
		if err == nil {
			t.Errorf("the account has paid %d cents to %s", cents, to)
		}
	}
}

func TestTimerRepeats(t *testing.T) {
	ann, timer := open(t, "acct-ann", 250)
	for range 3 {
		if timer.Delay != Month {
			t.Fatalf("the timer waits for %v", timer.Delay)
		}
		effects, err := timer.Deliver(ann)
		if err != nil {
			t.Fatal(err)
		}
		timer = effects.Messages[0]
	}
	if want := []Bill{{200, 200}, {200, 50}, {200, 0}}; !slices.Equal(ann.Bills, want) {
		t.Errorf("the bills are %v, want %v", ann.Bills, want)
	}
}

func TestCloseHandsOverTheMoney(t *testing.T) {
	ann, _ := open(t, "acct-ann", 100)
	var err error
	effects := farmtest.Run("acct-ann", func() { err = ann.Close("acct-bob") })
	if err != nil {
		t.Fatal(err)
	}
	if !effects.Removed {
		t.Error("the namespace stays")
	}
	if got := effects.Messages[0].Arguments; !slices.Equal(got, []any{100}) {
		t.Errorf("the heir gets %v, want 100", got)
	}
}
