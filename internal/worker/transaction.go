package worker

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"farm/internal/agent"
	"farm/internal/agent/attempts"
	"farm/internal/api"
	"farm/internal/base/memory/headroom"
	"farm/internal/chunk"
	"farm/internal/chunk/transfer"
	"farm/internal/namespace"
	"farm/internal/work/nsimport"
	"farm/internal/worker/internal/outcome"
	"farm/internal/worker/internal/subprocess"
)

// A transaction is a cell that uses several namespaces at once (api.Shared). It gets the items of
// all its namespaces from the leader or from the previous transaction, and the worker keeps none of
// them. Of a large variable, the child first gets only the beginning, which has the types. It asks
// for the values that its code can reach before it runs anything.

// headBytes is the size of the beginning of a large value, after the header of its item.
const headBytes = 16 << 10

// maxSharedBytes is the greatest size of the large values that a transaction uses.
const maxSharedBytes = 256 << 20

// addTransactionItems adds the small items of a transaction to its request.
func (req *request) addTransactionItems(shared *api.Shared) {
	req.namespace, req.imports = shared.Own, make(namespace.Imports, len(shared.Namespaces))
	for _, ns := range shared.Namespaces {
		items := make(map[string][]byte, len(ns.Items))
		for _, item := range ns.Items {
			items[item.Key] = item.Value
		}
		// Stamp names the namespace and its content version. Own is the namespace in which the code
		// runs.
		if name := ns.Stamp.GetNamespace(); name == shared.Own {
			req.items = items
		} else {
			req.imports[name] = items
		}
	}
}

// runTransaction runs a transaction. exchange sends its request to the child.
func (e *cellExecutor) runTransaction(p *process, cr *childRequest, exchange func() result) result {
	if why := cr.attempt.Shared.Refusal; why != "" {
		return result{response: &response{failure: &outcome.Failure{Kind: outcome.Limit, Message: why, Permanent: true}}}
	}
	var needed []namespace.ItemName // the values that the child has asked for; nil in the first pass
	deadline := time.Now().Add(cr.timeout)
	var fetchErr error // the cause of a failure that addLargeItems returns
	fetch := func(m *api.Manifest, whole bool) (item []byte, _ error) {
		item, fetchErr = e.fetchLargeItem(p, deadline, m, whole)
		return item, fetchErr
	}
	for {
		if f := e.addLargeItems(cr, needed, fetch); f != nil {
			if headroom.IsRefusal(fetchErr) {
				return p.failForMemory(fetchErr, beforeCode)
			}
			return result{response: &response{failure: f}, interruption: p.link.End()}
		}
		res := exchange()
		asksForValues := res.response != nil && len(res.response.neededValues) > 0
		hasAskedBefore := needed != nil // the child can ask only once
		if !asksForValues || hasAskedBefore || res.interruption != subprocess.NotInterrupted {
			return res
		}
		e.Budget.Release(res.response.reservedBytes)
		needed = res.response.neededValues
	}
}

// addLargeItems adds the large items of a transaction to its request. It adds declarations and the
// needed variables whole, and only the beginning of the other variables.
func (e *cellExecutor) addLargeItems(cr *childRequest, needed []namespace.ItemName, fetch func(m *api.Manifest, whole bool) ([]byte, error)) *outcome.Failure {
	req := cr.request
	var wholeBytes uint64
	req.omitted = nil
	for _, ns := range cr.attempt.Shared.Namespaces {
		items, imported := req.imports[ns.Stamp.GetNamespace()]
		if !imported {
			items = req.items
		}
		for _, item := range ns.Items {
			if item.Parts == nil { // a small item, which the request has
				continue
			}
			name := namespace.ItemName{Namespace: ns.Stamp.GetNamespace(), Key: item.Key}
			whole := !namespace.IsVariable(item.Key) || slices.Contains(needed, name)
			if whole {
				wholeBytes += item.Parts.Size
			} else {
				req.omitted = append(req.omitted, name)
				if items[item.Key] != nil { // the first pass has fetched its beginning
					continue
				}
			}
			if limit := uint64(min(e.cfg.Limits.DeltaBytes, maxSharedBytes)); wholeBytes > limit {
				return &outcome.Failure{Kind: outcome.Limit, Message: fmt.Sprintf("the transaction uses more than %d bytes of large values", limit), Permanent: true}
			}
			var err error
			if items[item.Key], err = fetch(item.Parts, whole); err != nil {
				return fetchFailure(name, err)
			}
		}
	}
	return nil
}

// fetchFailure returns the failure of a transaction for an error of fetchLargeItem.
func fetchFailure(name namespace.ItemName, err error) *outcome.Failure {
	message := fmt.Sprintf("cannot fetch %s of namespace %s: %v", name.Key, name.Namespace, err)
	switch {
	case transfer.IsLost(err):
		return &outcome.Failure{Kind: outcome.Internal, Message: message, Permanent: true}
	case errors.Is(err, chunk.ErrMismatch): // the task runs again, with the newer value
		return &outcome.Failure{Kind: outcome.Incomplete, Message: message}
	}
	return &outcome.Failure{Kind: outcome.Timeout, Message: message}
}

// fetchLargeItem returns a large item, or only its beginning. It repeats failed transfers until
// the attempt ends. The error is chunk.ErrMismatch if the farm no longer has the value, which can
// happen in a namespace that the transaction only reads. A worker without Parts, and an invalid or
// empty manifest, cause that error too.
func (e *cellExecutor) fetchLargeItem(p *process, deadline time.Time, parts *api.Manifest, whole bool) (item []byte, err error) {
	manifest, err := transfer.DecodeManifest(parts)
	if err != nil || e.cfg.Parts == nil || len(manifest.Chunks) == 0 {
		return nil, chunk.ErrMismatch
	}
	ctx, cancel := context.WithDeadline(e.runContext, deadline)
	defer cancel()
	get := func(hashes []chunk.Hash, have func(chunk.Hash, []byte)) error {
		return e.cfg.Parts.Get(ctx, hashes, have)
	}
	keepHead := func(_ chunk.Hash, first []byte) {
		size := len(namespace.VariableHead(first)) + headBytes
		item = bytes.Clone(first[:min(len(first), size)])
	}
	delay := agent.TransferDelayMin
	for {
		if whole {
			item, err = transfer.AssembleIfFits(*manifest, manifest.Size, get)
		} else {
			err = get(manifest.Chunks[:1], keepHead)
			if err == nil && item == nil { // the farm lacks the first chunk
				err = chunk.ErrMismatch
			}
		}
		isFinal := err == nil || transfer.IsLost(err) || headroom.IsRefusal(err) || errors.Is(err, chunk.ErrMismatch)
		if isFinal || p.link.End() != subprocess.NotInterrupted || !agent.WaitAndDouble(ctx, &delay) {
			return item, err
		}
	}
}

// addAccess adds the reads and writes of an attempt to its report, and returns the chunks of the
// writes. shared is nil unless the task is a transaction.
func (e *cellExecutor) addAccess(complete *api.Complete, shared *api.Shared, resp *response) []chunk.Chunk {
	// Any cell can turn out to import namespaces. It then ends as incomplete, and asks for them
	// here.
	isIncomplete := complete.Ending == api.Ending_INCOMPLETE
	if !isIncomplete && (shared == nil || !succeededOrBlocked(complete)) {
		return nil
	}
	complete.Access = &api.Access{}
	// A read without a version asks the leader for that namespace. Asking for one that the task
	// already has would rerun the task forever.
	for _, name := range resp.neededImports {
		hasName := func(ns *api.SharedNamespace) bool { return ns.Stamp.GetNamespace() == name }
		if !slices.ContainsFunc(shared.GetNamespaces(), hasName) {
			complete.Access.Reads = append(complete.Access.Reads, &api.Stamp{Namespace: name})
		}
	}
	var changed []*api.Item
	var smallBytes int64 // size of the items outside chunks in the changed namespaces
	for _, ns := range shared.GetNamespaces() {
		complete.Access.Reads = append(complete.Access.Reads, ns.Stamp)
		changes := resp.imported[ns.Stamp.GetNamespace()]
		if ns.Stamp.GetNamespace() == shared.Own {
			changes = namespace.Delta(resp.delta)
		}
		if changes.Empty() {
			continue
		}
		write := &api.NamespaceDelta{Namespace: ns.Stamp.GetNamespace(), Delete: changes.Delete}
		for _, key := range slices.Sorted(maps.Keys(changes.Put)) {
			write.Put = append(write.Put, &api.Item{Key: key, Value: changes.Put[key]})
		}
		complete.Access.Writes = append(complete.Access.Writes, write)
		changed = append(changed, write.Put...)
		for _, item := range ns.Items {
			smallBytes += int64(len(item.Value))
		}
	}
	slices.SortFunc(complete.Access.Writes, func(a, b *api.NamespaceDelta) int { return strings.Compare(a.Namespace, b.Namespace) })
	if e.cfg.Parts == nil {
		return nil
	}
	return attempts.ChunkItems(changed, smallBytes)
}

// addCondition adds to a report the condition for which the attempt waits, and its use of channels.
func addCondition(complete *api.Complete, resp *response) {
	if !succeededOrBlocked(complete) || resp.condition == (nsimport.Condition{}) {
		return
	}
	c := resp.condition
	complete.Condition = &api.Condition{Guard: c.Guard, GuardIn: c.GuardIn[:min(len(c.GuardIn), outcome.MaxCause)], Channel: c.Channel, Closes: c.Closes, Room: c.Room, Sent: c.Sent}
}

func succeededOrBlocked(complete *api.Complete) bool {
	return complete.Ending == api.Ending_SUCCESS || complete.Ending == api.Ending_BLOCKED
}
