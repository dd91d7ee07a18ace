package chaos

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/anishathalye/porcupine"

	"farm/tasks"
)

// This file checks the calls on ledgers. A ledger is a group of accounts, each in a namespace of
// its own. Each call returns the accounts as it has found them (Op.Seen), and package porcupine
// searches for a serial order that explains these answers. Some transfers also send messages to a
// mailbox, for which other tasks wait.

// ledgerModel describes all accounts of a ledger as one object. The input of an operation is an
// *Op.
var ledgerModel = porcupine.Model{
	Init: func() any {
		var accounts [ledgerAccounts]Account
		for i := range accounts {
			accounts[i].Money = firstBalance
		}
		return accounts
	},
	Step: func(state, input, _ any) (bool, any) {
		accounts, o := state.([ledgerAccounts]Account), input.(*Op)
		if !slices.EqualFunc(o.Accounts, o.Seen, func(a int, seen Account) bool { return accounts[a] == seen }) {
			return false, state
		}
		if o.Kind != opAudit && o.Kind != opPull { // these two only read
			accounts[o.Accounts[0]], accounts[o.Accounts[1]] = afterTransfer(o.Seen[0], o.Seen[1], o.Arg)
		}
		return true, accounts
	},
	DescribeOperation: func(input, _ any) string {
		o := input.(*Op)
		return fmt.Sprintf("%s %d in %v: %v", o.Kind, o.Arg, o.Accounts, o.Seen)
	},
}

// onLedger reports whether the call uses a ledger or waits for a call that does.
func (o *Op) onLedger() bool { return o.Accounts != nil || o.Sender != "" }

// checkLedgers checks the calls on ledgers, if the traffic has made any.
func (x *run) checkLedgers(ctx context.Context, cl *tasks.Client, ops []*Op, ends map[string]*tasks.Info) error {
	var effective []*Op
	names, kinds := map[string]bool{}, map[string]int{}
	for _, o := range ops {
		if !o.onLedger() {
			continue
		}
		names[o.Namespace] = true
		switch ok, err := settle(ctx, cl, o, ends[o.Task]); {
		case err != nil:
			return fmt.Errorf("call %d: %w", o.N, err)
		case o.Outcome == refused:
			x.violate(promiseLive, "farm refused call %d (%s): %s", o.N, o.Kind, o.Error)
		case ok:
			effective = append(effective, o)
			kinds[o.Kind]++
		}
	}
	if len(names) == 0 {
		return nil
	}
	for kind := range banking { // all kinds of calls on ledgers; opAbort always fails
		if kinds[kind] == 0 && kind != opAbort && x.scenario.Traffic.Mix[kind] > 0 {
			x.violate(promiseLive, "no call of the kind %s succeeded", kind)
		}
	}
	for name := range names { // a last read shows the effects of the last transfers
		o := &Op{Kind: opPull, Namespace: name, Accounts: allAccounts()}
		x.load.pullLedger(ctx, cl, o)
		if o.Outcome != answered {
			return fmt.Errorf("read %s: %s", name, o.Error)
		}
		effective = append(effective, o)
	}
	if err := errors.Join(x.checkLedgerHistory(effective), x.checkMail(ctx, cl, effective)); err != nil {
		return err
	}
	x.checked("%d calls on %d ledgers of %d namespaces are linearizable; the messages of %d senders arrived once and in order, and ended %d waits",
		len(effective), len(names), ledgerAccounts, kinds[opSend], kinds[opReceive]+kinds[opReply])
	return nil
}

// settle reports whether a call has taken effect. It completes o.Seen if the answer was lost.
func settle(ctx context.Context, cl *tasks.Client, o *Op, end *tasks.Info) (bool, error) {
	switch {
	case o.Outcome == answered:
		return true, nil
	case o.Kind == opUpdate: // it has no task, but sets a variable as its receipt
		receipts, key := receiptOf(o)
		if _, err := cl.Namespace(receipts).Variable(ctx, key); !errors.Is(err, tasks.ErrNotFound) {
			return true, err
		}
	case end != nil && end.State == tasks.Succeeded:
		return true, end.Decode(&o.Seen)
	}
	return false, nil
}

// checkLedgerHistory searches for an order of the calls that explains all that they have seen. The
// model conserves money, so this includes the totals of the observers.
func (x *run) checkLedgerHistory(effective []*Op) error {
	byLedger, byTask := map[string][]porcupine.Operation{}, map[string]*Op{}
	var end int64
	for _, o := range effective {
		byTask[o.Task], end = o, max(end, int64(o.Return))
	}
	for _, o := range effective {
		p := porcupine.Operation{ClientId: o.Client, Input: o, Call: int64(o.Call), Return: int64(o.Return)}
		if o.Outcome != answered {
			p.Return = end // without an answer, it can have taken effect at any later time
		} else if o.Sender != "" && !follows(o, byTask[o.Sender]) {
			x.violate(promiseWaits, "task %s did not wait for the messages of task %s", o.Task, o.Sender)
		}
		// opReceive uses no account, so it fits everywhere and would only lengthen the search.
		if o.Kind != opReceive {
			byLedger[o.Namespace] = append(byLedger[o.Namespace], p)
		}
	}
	for name, list := range byLedger {
		if err := x.checkModel(ledgerModel, promiseTransaction, name, list); err != nil {
			return err
		}
	}
	return nil
}

// follows reports whether a waiting task can have run after its sender. sender is nil if it had no
// effect. An opReply uses the same accounts as its sender, so it must have seen more changes.
func follows(waiter, sender *Op) bool {
	if sender == nil || waiter.Return < sender.Call {
		return false
	}
	return len(waiter.Seen) == 0 || len(sender.Seen) == 0 || waiter.Seen[0].Changes > sender.Seen[0].Changes
}

// checkMail checks that the mailboxes contain exactly the messages of the successful senders.
func (x *run) checkMail(ctx context.Context, cl *tasks.Client, effective []*Op) error {
	sent := map[string]map[string]string{}
	for _, o := range effective {
		if o.Kind != opSend {
			continue
		}
		if sent[o.To] == nil {
			sent[o.To] = map[string]string{}
		}
		sent[o.To][o.Task] = wholeMail
	}
	for mailbox, want := range sent {
		var got map[string]string
		if err := cl.Namespace(mailbox).Get(ctx, "Mail", &got); err != nil {
			return err
		}
		senders := maps.Clone(want)
		maps.Copy(senders, got)
		for id := range senders {
			if got[id] != want[id] {
				x.violate(promiseOnce, "%s has the messages %q of task %s, want %q", mailbox, got[id], id, want[id])
			}
		}
	}
	return nil
}
