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
		accounts, op := state.([ledgerAccounts]Account), input.(*Op)
		if !slices.EqualFunc(op.Accounts, op.Seen, func(a int, seen Account) bool { return accounts[a] == seen }) {
			return false, state
		}
		if op.Kind != opAudit && op.Kind != opPull { // these two only read
			payer, receiver := op.Accounts[0], op.Accounts[1]
			accounts[payer], accounts[receiver] = afterTransfer(op.Seen[0], op.Seen[1], op.Arg)
		}
		return true, accounts
	},
	DescribeOperation: func(input, _ any) string {
		op := input.(*Op)
		return fmt.Sprintf("%s %d in %v: %v", op.Kind, op.Arg, op.Accounts, op.Seen)
	},
}

// onLedger reports whether the call uses a ledger or waits for a call that does.
func (o *Op) onLedger() bool { return o.Accounts != nil || o.Sender != "" }

// checkLedgers checks the calls on ledgers, if the traffic has made any.
func (h *harness) checkLedgers(ctx context.Context, client *tasks.Client, ops []*Op, finalStates map[string]*tasks.Info) error {
	var effective []*Op // the calls that have taken effect
	ledgerNames, effectiveByKind := map[string]bool{}, map[string]int{}
	for _, op := range ops {
		if !op.onLedger() {
			continue
		}
		ledgerNames[op.Namespace] = true
		switch isEffective, err := tookEffect(ctx, client, op, finalStates[op.Task]); {
		case err != nil:
			return fmt.Errorf("call %d: %w", op.N, err)
		case op.Outcome == outcomeRefused:
			h.violate(promiseLive, "farm refused call %d (%s): %s", op.N, op.Kind, op.Error)
		case isEffective:
			effective = append(effective, op)
			effectiveByKind[op.Kind]++
		}
	}
	if len(ledgerNames) == 0 {
		return nil
	}
	for kind := range ledgerMix { // all kinds of calls on ledgers; opAbort always fails
		if effectiveByKind[kind] == 0 && kind != opAbort && h.scenario.Traffic.Mix[kind] > 0 {
			h.violate(promiseLive, "no call of the kind %s succeeded", kind)
		}
	}
	for name := range ledgerNames { // a last read shows the effects of the last transfers
		op := &Op{Kind: opPull, Namespace: name, Accounts: allAccounts()}
		h.load.pullLedger(ctx, client, op)
		if op.Outcome != outcomeAnswered {
			return fmt.Errorf("read %s: %s", name, op.Error)
		}
		effective = append(effective, op)
	}
	if err := errors.Join(h.checkLedgerHistory(effective), h.checkMail(ctx, client, effective)); err != nil {
		return err
	}
	h.recordCheck("%d calls on %d ledgers of %d namespaces are linearizable; the messages of %d senders arrived once and in order, and ended %d waits",
		len(effective), len(ledgerNames), ledgerAccounts, effectiveByKind[opSend], effectiveByKind[opReceive]+effectiveByKind[opReply])
	return nil
}

// tookEffect reports whether a call has taken effect. It completes op.Seen if the answer was lost.
// final is the final state of the call's task, or nil.
func tookEffect(ctx context.Context, client *tasks.Client, op *Op, final *tasks.Info) (bool, error) {
	switch {
	case op.Outcome == outcomeAnswered:
		return true, nil
	case op.Kind == opUpdate: // it has no task, but sets a variable as its receipt
		receipts, key := receiptOf(op)
		if _, err := client.Namespace(receipts).Variable(ctx, key); !errors.Is(err, tasks.ErrNotFound) {
			return true, err
		}
	case hasSucceeded(final):
		return true, final.Decode(&op.Seen)
	}
	return false, nil
}

// checkLedgerHistory searches for an order of the calls that explains all that they have seen. The
// model conserves money, so this also proves that each read of all accounts has seen the right
// total.
func (h *harness) checkLedgerHistory(effective []*Op) error {
	byLedger, byTask := map[string][]porcupine.Operation{}, map[string]*Op{}
	var end int64 // time of the last answer
	for _, op := range effective {
		byTask[op.Task] = op
		end = max(end, int64(op.Return))
	}
	for _, op := range effective {
		p := porcupine.Operation{ClientId: op.Client, Input: op, Call: int64(op.Call), Return: int64(op.Return)}
		if op.Outcome != outcomeAnswered {
			p.Return = end // without an answer, it can have taken effect at any later time
		} else if op.Sender != "" && !canHaveFollowed(op, byTask[op.Sender]) {
			h.violate(promiseWaits, "task %s did not wait for the messages of task %s", op.Task, op.Sender)
		}
		// opReceive uses no account, so it fits everywhere and would only lengthen the search.
		if op.Kind != opReceive {
			byLedger[op.Namespace] = append(byLedger[op.Namespace], p)
		}
	}
	for name, list := range byLedger {
		if err := h.checkModel(ledgerModel, promiseTransaction, name, list); err != nil {
			return err
		}
	}
	return nil
}

// canHaveFollowed reports whether a waiting task can have run after its sender. sender is nil if it
// had no effect. An opReply uses the same accounts as its sender, so it must have seen more
// changes.
func canHaveFollowed(waiter, sender *Op) bool {
	if sender == nil || waiter.Return < sender.Call {
		return false
	}
	return len(waiter.Seen) == 0 || len(sender.Seen) == 0 || waiter.Seen[0].Changes > sender.Seen[0].Changes
}

// checkMail checks that the mailboxes contain exactly the messages of the successful senders.
func (h *harness) checkMail(ctx context.Context, client *tasks.Client, effective []*Op) error {
	sent := map[string]map[string]string{} // the letters by mailbox, and by the ID of their sender
	for _, op := range effective {
		if op.Kind != opSend {
			continue
		}
		if sent[op.To] == nil {
			sent[op.To] = map[string]string{}
		}
		sent[op.To][op.Task] = wholeMail
	}
	for mailbox, want := range sent {
		var got map[string]string
		if err := client.Namespace(mailbox).Get(ctx, "Mail", &got); err != nil {
			return err
		}
		senders := maps.Clone(want) // the expected senders and the actual ones
		maps.Copy(senders, got)
		for id := range senders {
			if got[id] != want[id] {
				h.violate(promiseOnce, "%s has the messages %q of task %s, want %q", mailbox, got[id], id, want[id])
			}
		}
	}
	return nil
}
