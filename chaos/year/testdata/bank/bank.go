// Package bank has the objects of TestDeadMailWorker.
package bank

import (
	"fmt"
	"time"

	"farm"
)

func mail() {
	farm.Submit(farm.Task{Handler: "mail", Queue: "mail", Input: fmt.Sprintf(`"%0950d"`, 0)})
}

// Account has a monthly fee, and sends receipts.
type Account struct{ Money int }

// Open sets the timer of the account with this name.
func (a *Account) Open(name string) {
	a.Money = 100
	farm.To(name).After(30 * 24 * time.Hour).Named("fee").Send((*Account).Charge)
}

// Charge takes the fee.
func (a *Account) Charge() { a.Money-- }

// Deposit adds money, and sends some mails.
func (a *Account) Deposit(mails int) {
	a.Money++
	for range mails {
		mail()
	}
}

// Cart sends no mail.
type Cart struct{ Items int }

// Add adds items.
func (c *Cart) Add(items int) { c.Items += items }

// Tick adds an item to the cart with this name, ten times a second.
func (c *Cart) Tick(name string) {
	c.Items++
	farm.To(name).After(100*time.Millisecond).Send((*Cart).Tick, name)
}
