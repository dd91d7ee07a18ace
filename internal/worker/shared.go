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

// addShared adds the small items of a transaction to its request.
func (req *request) addShared(shared *api.Shared) {
	req.namespace, req.imports = shared.Own, make(namespace.Imports, len(shared.Namespaces))
	for _, n := range shared.Namespaces {
		items := make(map[string][]byte, len(n.Items))
		for _, it := range n.Items {
			items[it.Key] = it.Value
		}
		// Stamp names the namespace and its version.
		if name := n.Stamp.GetNamespace(); name == shared.Own {
			req.items = items
		} else {
			req.imports[name] = items
		}
	}
}

// runShared runs a transaction. exchange sends its request to the child.
func (e *cellExecutor) runShared(p *process, cr *childRequest, exchange func() result) result {
	if why := cr.attempt.Shared.Refusal; why != "" {
		return result{response: &response{failure: &outcome.Failure{Kind: outcome.Limit, Message: why, Permanent: true}}}
	}
	var needed []namespace.ItemName
	deadline := time.Now().Add(cr.timeout)
	var fetchErr error
	fetch := func(m *api.Manifest, whole bool) (item []byte, _ error) {
		item, fetchErr = e.fetchSharedItem(p, deadline, m, whole)
		return item, fetchErr
	}
	for {
		if f := e.fetchShared(cr, needed, fetch); f != nil {
			if headroom.IsRefusal(fetchErr) {
				return p.lackMemory(fetchErr, false)
			}
			return result{response: &response{failure: f}, interruption: p.link.End()}
		}
		res := exchange()
		// The child can ask for values only once.
		if needed != nil || res.interruption != subprocess.NotInterrupted || res.response == nil || len(res.response.neededValues) == 0 {
			return res
		}
		e.Budget.Release(res.response.reservedBytes)
		needed = res.response.neededValues
	}
}

// fetchShared adds the large items to a request: those in needed, and the beginning of the others.
func (e *cellExecutor) fetchShared(cr *childRequest, needed []namespace.ItemName, fetch func(m *api.Manifest, whole bool) ([]byte, error)) *outcome.Failure {
	req, size := cr.request, uint64(0)
	req.omitted = nil
	for _, n := range cr.attempt.Shared.Namespaces {
		items, imported := req.imports[n.Stamp.GetNamespace()]
		if !imported {
			items = req.items
		}
		for _, it := range n.Items {
			if it.Parts == nil { // a small item, which the request has
				continue
			}
			name := namespace.ItemName{Namespace: n.Stamp.GetNamespace(), Key: it.Key}
			whole := !namespace.IsVariable(it.Key) || slices.Contains(needed, name)
			if whole {
				size += it.Parts.Size
			} else {
				req.omitted = append(req.omitted, name)
				if items[it.Key] != nil { // the first pass has fetched its beginning
					continue
				}
			}
			if limit := uint64(min(e.cfg.Limits.DeltaBytes, maxSharedBytes)); size > limit {
				return &outcome.Failure{Kind: outcome.Limit, Message: fmt.Sprintf("the transaction uses more than %d bytes of large values", limit), Permanent: true}
			}
			var err error
			if items[it.Key], err = fetch(it.Parts, whole); err != nil {
				kind, lost := outcome.Timeout, transfer.IsLost(err)
				switch {
				case lost:
					kind = outcome.Internal
				case errors.Is(err, chunk.ErrMismatch):
					kind = outcome.Incomplete
				}
				return &outcome.Failure{Kind: kind, Message: fmt.Sprintf("cannot fetch %s of namespace %s: %v", it.Key, name.Namespace, err), Permanent: lost}
			}
		}
	}
	return nil
}

// fetchSharedItem returns a large item, or only its beginning. It repeats failed transfers until
// the attempt ends. The error is chunk.ErrMismatch if the farm no longer has the value, which can
// happen in a namespace that the transaction only reads.
func (e *cellExecutor) fetchSharedItem(p *process, deadline time.Time, parts *api.Manifest, whole bool) (b []byte, err error) {
	m, err := transfer.DecodeManifest(parts)
	if err != nil || e.cfg.Parts == nil || len(m.Chunks) == 0 {
		return nil, chunk.ErrMismatch
	}
	ctx, cancel := context.WithDeadline(e.runContext, deadline)
	defer cancel()
	get := func(hashes []chunk.Hash, have func(chunk.Hash, []byte)) error {
		return e.cfg.Parts.Get(ctx, hashes, have)
	}
	for delay := agent.TransferDelayMin; ; {
		if whole {
			b, err = transfer.AssembleIfFits(*m, m.Size, get)
		} else if err = get(m.Chunks[:1], func(_ chunk.Hash, first []byte) {
			b = bytes.Clone(first[:min(len(first), len(namespace.VariableHead(first))+headBytes)])
		}); err == nil && b == nil {
			err = chunk.ErrMismatch
		}
		isFinal := err == nil || transfer.IsLost(err) || headroom.IsRefusal(err) || errors.Is(err, chunk.ErrMismatch)
		if isFinal || p.link.End() != subprocess.NotInterrupted || !agent.WaitAndDouble(ctx, &delay) {
			return b, err
		}
	}
}

// addAccess adds the reads and writes of an attempt to its report, and returns the chunks of the
// writes. shared is nil unless the task is a transaction.
func (e *cellExecutor) addAccess(r *api.Complete, shared *api.Shared, resp *response) []chunk.Chunk {
	if r.Ending != api.Ending_INCOMPLETE && (shared == nil || r.Ending != api.Ending_SUCCESS && r.Ending != api.Ending_BLOCKED) {
		return nil
	}
	r.Access = &api.Access{}
	// A read without a version asks the leader for that namespace. Asking for one that the task
	// already has would rerun the task forever.
	for _, name := range resp.neededImports {
		if !slices.ContainsFunc(shared.GetNamespaces(), func(n *api.SharedNamespace) bool { return n.Stamp.GetNamespace() == name }) {
			r.Access.Reads = append(r.Access.Reads, &api.Stamp{Namespace: name})
		}
	}
	var changed []*api.Item
	var smallBytes int64
	for _, n := range shared.GetNamespaces() {
		r.Access.Reads = append(r.Access.Reads, n.Stamp)
		d := resp.imported[n.Stamp.GetNamespace()]
		if n.Stamp.GetNamespace() == shared.Own {
			d = namespace.Delta(resp.delta)
		}
		if d.Empty() {
			continue
		}
		write := &api.NamespaceDelta{Namespace: n.Stamp.GetNamespace(), Delete: d.Delete}
		for _, key := range slices.Sorted(maps.Keys(d.Put)) {
			write.Put = append(write.Put, &api.Item{Key: key, Value: d.Put[key]})
		}
		r.Access.Writes, changed = append(r.Access.Writes, write), append(changed, write.Put...)
		for _, it := range n.Items {
			smallBytes += int64(len(it.Value))
		}
	}
	slices.SortFunc(r.Access.Writes, func(a, b *api.NamespaceDelta) int { return strings.Compare(a.Namespace, b.Namespace) })
	if e.cfg.Parts == nil {
		return nil
	}
	return attempts.ChunkItems(changed, smallBytes)
}

// addCondition adds to a report the condition for which the attempt waits, and its use of channels.
func addCondition(r *api.Complete, resp *response) {
	if r.Ending != api.Ending_SUCCESS && r.Ending != api.Ending_BLOCKED || resp.condition == (nsimport.Condition{}) {
		return
	}
	c := resp.condition
	r.Condition = &api.Condition{Guard: c.Guard, GuardIn: c.GuardIn[:min(len(c.GuardIn), outcome.MaxCause)], Channel: c.Channel, Closes: c.Closes, Room: c.Room, Sent: c.Sent}
}
