package attempts

import (
	"fmt"
	"testing"
)

func TestPinnedWorkingCopiesBorrowFromTheOffer(t *testing.T) {
	m := newMemoryTest(t)
	m.Limits.Own = 17 * mib
	m.Limits.AllowLoan(1<<30, "its machine")
	m.Evict(mib)
	if m.Loan() != 0 {
		t.Errorf("without drafts, the loan is %d", m.Loan())
	}
	for i := range 4 {
		m.wantShortage(m.pin(fmt.Sprint("a", i), 10*mib), "")
		m.Evict(mib)
	}
	var stores []*Attempt
	for i := range 4 {
		name := fmt.Sprint("a", i)
		m.next(name, true)
		stores = append(stores, m.namespaces[name].unsettled...)
	}
	m.Evict(mib)
	if got := m.Loan() / mib; got != 42 || m.TakenFromOffer() != m.Loan() {
		t.Errorf("during the store, the loan is %d MiB, and the offer lacks %d bytes", got, m.TakenFromOffer())
	}
	for _, a := range stores {
		m.settle(a, 0)
	}
	m.Evict(mib)
	if m.Loan() != 0 {
		t.Errorf("after the store, the loan is %d", m.Loan())
	}
}

func TestLoanEndsAtTheLimitOfTheMachine(t *testing.T) {
	for most, want := range map[int64]string{20 * mib: "its --own-memory permits 30 MiB", 35 * mib: "its machine permits 35 MiB"} {
		m := newMemoryTest(t)
		m.Limits.AllowLoan(most, "its machine")
		m.wantShortage(m.pin("a1", 36*mib), "its own process has 36 MiB of unstored variables, but "+want)
	}
}

func TestLoanPrecedesTheNextWorkingCopies(t *testing.T) {
	m := newMemoryTest(t)
	m.Limits.Offered, m.Limits.Own = 1000*mib, 40*mib
	m.Limits.AllowLoan(1<<30, "its machine")
	m.pin("a1", 10*mib)
	m.Evict(mib)
	if got := m.Loan() / mib; got != 48 {
		t.Errorf("the loan is %d MiB", got)
	}
}
