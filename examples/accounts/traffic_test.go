package main

import (
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"farm/examples/accounts/bank"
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
	*site
	model  *model
	http   *http.Client
	atOnce int

	// begun and returned count the deployments, so the farm runs one of versions[returned-1 : begun].
	begun, returned atomic.Int64

	keys, answers, repeats atomic.Int64
}

// inPath returns the name of a namespace for the front.
func inPath(namespace string) string { return strings.TrimPrefix(namespace, "acct-") }

// request repeats a request until the front has an answer of the method.
func (c *customers) request(method, path, key string) (status int, body string, err error) {
	err = c.await("an answer to "+path, func() bool {
		status, body = c.send(method, path, key)
		isAnswer := status != 0 && status != http.StatusServiceUnavailable
		if !isAnswer {
			c.repeats.Add(1)
		}
		return isAnswer
	})
	c.answers.Add(1)
	return status, body, err
}

// send returns the status 0 if the front does not answer.
func (c *customers) send(method, path, key string) (status int, body string) {
	r, err := http.NewRequestWithContext(c.life, method, c.url.Load().(string)+path, nil)
	if err != nil {
		return 0, ""
	}
	r.Header.Set("Idempotency-Key", key)
	answer, err := c.http.Do(r)
	if err != nil {
		return 0, ""
	}
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	if err != nil {
		return 0, ""
	}
	return answer.StatusCode, strings.TrimSpace(string(text))
}

// change posts to a path below an account, and compares the answer with the model's answer. It sends every tenth request twice.
func (c *customers) change(namespace, path string, method func(*bank.Account) error) error {
	path = "/" + inPath(namespace) + path
	refusal := c.model.call(namespace, method)
	key, times := c.keys.Add(1), 1
	if key%10 == 0 {
		times = 2
	}
	for range times {
		status, body, err := c.request(http.MethodPost, path, fmt.Sprint(key))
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
	status, body, err := c.request(http.MethodGet, "/"+inPath(namespace), "")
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
	return c.await(fmt.Sprintf("%d bills in %s", bills, namespace), func() bool {
		s, err := c.show(namespace)
		if err != nil {
			c.end(err)
		}
		return s != nil && len(s.Bills) >= bills
	})
}

// each calls a function for all namespaces, in several goroutines.
func (c *customers) each(namespaces []string, do func(namespace string) error) {
	c.t.Helper()
	var next atomic.Int64
	var running sync.WaitGroup
	for range c.atOnce {
		running.Go(func() {
			for i := next.Add(1); i <= int64(len(namespaces)) && c.life.Err() == nil; i = next.Add(1) {
				if err := do(namespaces[i-1]); err != nil {
					c.end(err)
				}
			}
		})
	}
	running.Wait()
	c.must(nil)
}

// startTraffic lets random accounts pay each other and read their statements, until the caller calls stop.
func (c *customers) startTraffic(seed uint64, namespaces []string) (stop func()) {
	var stopped atomic.Bool
	var running sync.WaitGroup
	for i := range uint64(c.atOnce) {
		running.Go(func() {
			random := rand.New(rand.NewPCG(seed, i))
			for !stopped.Load() && c.life.Err() == nil {
				if err := c.visit(random, namespaces); err != nil {
					c.end(err)
				}
			}
		})
	}
	return func() {
		stopped.Store(true)
		running.Wait()
	}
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

// awaitTraffic waits for some further answers, so that the next event meets calls on their way.
func (c *customers) awaitTraffic() {
	c.t.Helper()
	goal := c.answers.Load() + int64(4*c.atOnce)
	c.must(c.await("further answers", func() bool { return c.answers.Load() >= goal }))
}
