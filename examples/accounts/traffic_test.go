package main

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"

	"farm/examples/accounts/bank"
	"farm/examples/internal/site"
)

const (
	// deposited is the first balance of each account. Fees and payments of up to maxPayment never exhaust it.
	deposited  = 100_000_000
	maxPayment = 1000
	// tooMuch is more than any account has.
	tooMuch = 2_000_000_000
)

// customers use the web front, and repeat each request in the model.
type customers struct {
	*site.Site
	model *model

	// begun and returned count the deployments, so the farm runs one of versions[returned-1 : begun].
	begun, returned atomic.Int64

	keys atomic.Int64
}

// inPath returns the name of a namespace for the front.
func inPath(namespace string) string { return strings.TrimPrefix(namespace, "acct-") }

// change posts to a path below an account, and compares the answer with the model's answer. It sends every tenth request twice.
func (c *customers) change(namespace, path string, method func(*bank.Account) error) error {
	path = "/" + inPath(namespace) + path
	refusal := c.model.call(namespace, method)
	key, times := c.keys.Add(1), 1
	if key%10 == 0 {
		times = 2
	}
	for range times {
		status, body, err := c.Request(http.MethodPost, path, fmt.Sprint(key))
		switch {
		case err != nil:
			return err
		case refusal == nil && status != http.StatusOK:
			return fmt.Errorf("%s: status %d, %s", path, status, body)
		case refusal != nil && body != refusal.Error():
			return fmt.Errorf("%s: status %d, %s; want the error %q", path, status, body, refusal.Error())
		}
	}
	return nil
}

func (c *customers) open(namespace string) error {
	return c.change(namespace, fmt.Sprint("/deposit/", deposited), func(a *bank.Account) error {
		_, err := a.Deposit(deposited)
		return err
	})
}

func (c *customers) pay(from, to string, cents int) error {
	return c.change(from, fmt.Sprintf("/pay/%s/%d", inPath(to), cents), func(a *bank.Account) error { return a.Pay(to, cents) })
}

func (c *customers) close(namespace, heir string) error {
	return c.change(namespace, "/close/"+inPath(heir), func(a *bank.Account) error { return a.Close(heir) })
}

// show returns the statement of an account, or nil if it is not open. It checks which version has answered.
func (c *customers) show(namespace string) (*bank.Statement, error) {
	oldest := c.returned.Load()
	status, body, err := c.Request(http.MethodGet, "/"+inPath(namespace), "")
	if err != nil || body == "there is no such account" {
		return nil, err
	}
	var s bank.Statement
	if err := json.Unmarshal([]byte(body), &s); err != nil {
		return nil, fmt.Errorf("%s: status %d, %s", namespace, status, body)
	}
	if !slices.ContainsFunc(versions[oldest-1:c.begun.Load()], func(v version) bool { return v.fee == s.NextFee }) {
		return nil, fmt.Errorf("%s: code with the fee %d has answered after the deployment of version %d", namespace, s.NextFee, oldest)
	}
	return &s, nil
}

// awaitBills waits until an account is open, and has at least a number of bills.
func (c *customers) awaitBills(namespace string, bills int) error {
	return c.Await(fmt.Sprintf("%d bills in %s", bills, namespace), func() bool {
		s, err := c.show(namespace)
		if err != nil {
			c.End(err)
		}
		return s != nil && len(s.Bills) >= bills
	})
}

func (c *customers) visit(random *rand.Rand, namespaces []string) error {
	from, to := namespaces[random.IntN(len(namespaces))], namespaces[random.IntN(len(namespaces))]
	switch choice := random.IntN(10); {
	case choice == 0:
		return c.pay(from, to, tooMuch)
	case choice < 7:
		return c.pay(from, to, 1+random.IntN(maxPayment))
	}
	s, err := c.show(from)
	if err == nil && s == nil {
		return fmt.Errorf("%s has vanished", from)
	}
	return err
}
