// Package bank has accounts that pay each other. Each namespace "acct-*" is one Account.
package bank

import (
	"errors"
	"fmt"
	"time"

	"farm"
)

const (
	// House is the account of the bank itself, which receives the fees.
	House = "acct-house"
	// Month is the time between two bills.
	Month = 30 * 24 * time.Hour
)

// Fee is the price of a month, in cents.
var Fee = 200

// Account is the state of one namespace.
type Account struct {
	Money int // in cents
	Bills []Bill
	open  bool
}

// Bill is the fee of one month.
type Bill struct {
	Fee  int
	Paid int // less than Fee if the money did not suffice
}

// Statement describes an account to its owner.
type Statement struct {
	Money   int
	Bills   []Bill
	NextFee int
}

var (
	errAmount  = errors.New("the amount must be positive")
	errNotOpen = errors.New("there is no such account")
)

// Deposit adds money, and returns the balance. The first deposit opens the account.
func (a *Account) Deposit(cents int) (int, error) {
	if cents <= 0 {
		return 0, errAmount
	}
	if !a.open && farm.Namespace() != House {
		setTimer()
	}
	a.open = true
	a.Money += cents
	return a.Money, nil
}

// Pay moves money to another account. The message commits together with the new balance, and arrives exactly once.
func (a *Account) Pay(to string, cents int) error {
	switch {
	case cents <= 0:
		return errAmount
	case cents > a.Money:
		return fmt.Errorf("the account has less than %d cents", cents)
	case to == farm.Namespace(): // Close would cancel that message
		return errors.New("an account cannot pay itself")
	}
	a.Money -= cents
	farm.To(to).Send((*Account).Deposit, cents)
	return nil
}

// EndMonth charges the fee, and sets the timer that calls it again.
func (a *Account) EndMonth() error {
	paid := min(Fee, a.Money)
	a.Bills = append(a.Bills, Bill{Fee: Fee, Paid: paid})
	setTimer()
	if paid == 0 {
		return nil
	}
	return a.Pay(House, paid)
}

func setTimer() {
	farm.To(farm.Namespace()).Named("bill").After(Month).Send((*Account).EndMonth)
}

// Close pays the balance to another account, and removes this account with its timer. A later deposit opens a new account.
func (a *Account) Close(heir string) error {
	if !a.open {
		return errNotOpen
	}
	farm.RemoveNamespace() // takes effect only if the call succeeds
	if a.Money == 0 {
		return nil
	}
	return a.Pay(heir, a.Money)
}

// Show returns the statement of the account. As a read, it does not wait behind other calls.
//
//farm:read
func (a *Account) Show() (Statement, error) {
	if !a.open {
		return Statement{}, errNotOpen
	}
	return Statement{Money: a.Money, Bills: a.Bills, NextFee: Fee}, nil
}
