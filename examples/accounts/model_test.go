package main

import (
	"errors"
	"maps"
	"sync"

	"farm/examples/accounts/bank"
	"farm/farmtest"
)

// model runs package bank in this process. Its messages arrive at once. A farm orders them differently, so the test makes
// concurrent calls only if their order does not matter.
type model struct {
	mu       sync.Mutex
	accounts map[string]*bank.Account // by namespace
	timers   map[string][]farmtest.Message
}

func newModel() *model {
	return &model{accounts: map[string]*bank.Account{}, timers: map[string][]farmtest.Message{}}
}

// call calls a method, and returns its error.
func (m *model) call(namespace string, method func(*bank.Account) error) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	var err error
	a := m.copyOf(namespace)
	effects := farmtest.Run(namespace, func() { err = method(a) })
	if err != nil {
		return err
	}
	return m.commit(namespace, a, effects)
}

func (m *model) copyOf(namespace string) *bank.Account {
	if a := m.accounts[namespace]; a != nil {
		return new(*a)
	}
	return &bank.Account{}
}

func (m *model) commit(namespace string, a *bank.Account, effects farmtest.Effects) (err error) {
	m.accounts[namespace] = a
	if effects.Removed {
		delete(m.accounts, namespace)
		delete(m.timers, namespace)
	}
	for _, message := range effects.Messages {
		if message.Delay > 0 {
			m.timers[message.Namespace] = append(m.timers[message.Namespace], message)
		} else {
			err = errors.Join(err, m.deliver(message))
		}
	}
	return err
}

func (m *model) deliver(message farmtest.Message) error {
	a := m.copyOf(message.Namespace)
	effects, err := message.Deliver(a)
	if err != nil {
		return err
	}
	return m.commit(message.Namespace, a, effects)
}

// endMonth runs all timers with the code of a version.
func (m *model) endMonth(v version) (err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	defer func(fee int) { bank.Fee = fee }(bank.Fee)
	bank.Fee = v.fee
	due := m.timers
	m.timers = map[string][]farmtest.Message{}
	for namespace, timers := range due {
		for _, timer := range timers {
			err = errors.Join(err, m.deliver(timer))
		}
		if bills := m.accounts[namespace].Bills; v.lacksPaid {
			bills[len(bills)-1].Paid = 0
		}
	}
	return err
}

// state returns the accounts, and the number of timers. Later calls replace an account, and do not change it.
func (m *model) state() (accounts map[string]*bank.Account, timers int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, list := range m.timers {
		timers += len(list)
	}
	return maps.Clone(m.accounts), timers
}
