package service

import (
	"farm/internal/api"
	"farm/internal/chunk/transfer"
	"farm/internal/namespace"
	"farm/replica/apiconv"
	"farm/replica/internal/route"
	"farm/replica/internal/values"
	"farm/scheduler"
	"farm/scheduler/record"
)

// submitNamespaceTask submits a task that changes a whole namespace, and answers the call with
// the finished task. The scheduler carries out such tasks without a worker.
func (n *Service) submitNamespaceTask(c *route.Call, q interface {
	GetId() string
	GetNamespace() string
}, kind record.Kind, body []byte, timers ...record.RestoredTimer) {
	cmd := &record.Submit{ID: q.GetId(), Namespace: q.GetNamespace(), Kind: kind, Body: body, Timers: timers}
	n.submitAndWait(c, cmd, func(t *record.Task) { n.answerTask(c, apiconv.Task(t)) })
}

// importItems creates a namespace with the given items. The change fits only a namespace that
// does not exist. Clients send the chunks of large items before the request.
func (n *Service) importItems(c *route.Call, q *api.ImportNamespace) {
	loop, level, keepsReceipts := "", uint64(0), false
	n.store.FSM.View(func(s *scheduler.State) {
		level = s.Level
		keepsReceipts, _ = s.Ledgers().AreKept()
		// The namespace exists, and the call is no repetition.
		if versionOf(s, q.GetNamespace()) > 0 && s.Task(q.GetId()) == nil {
			loop = s.Membership(q.GetNamespace()).Loop
		}
	})
	if loop != "" {
		c.Refuse(record.RefuseReplacement(loop, q.GetNamespace()))
		return
	}
	timers, err := apiconv.RestoredTimers(q.GetTimers(), level)
	if err != nil {
		c.Fail(api.Code_INVALID, "%v", err)
		return
	}
	change := record.Delta{At: 1} // At is the required version plus 1
	for _, it := range q.GetItems() {
		m, err := transfer.DecodeManifest(it.GetParts())
		if err != nil {
			c.Fail(api.Code_INVALID, "item %s: %v", it.GetKey(), err)
			return
		}
		x := record.Item{Key: it.GetKey(), Manifest: m}
		if m == nil {
			x.Value = it.GetValue()
		}
		if x.Key != record.ReceiptsItem { // the receipts come only from their own field
			change.Put = append(change.Put, x)
		}
	}
	receipts, err := transfer.DecodeManifest(q.GetReceipts())
	switch {
	case err != nil, receipts != nil && receipts.Size > record.MaxReceiptsBytes:
		c.Fail(api.Code_INVALID, "the receipts of the import are damaged, or have more than %d bytes", record.MaxReceiptsBytes)
		return
	case receipts != nil && keepsReceipts:
		change.Put = append(change.Put, record.Item{Key: record.ReceiptsItem, Manifest: receipts})
	}
	change.Sort()
	if total := change.Total(); total > record.MaxImportBytes {
		c.Fail(api.Code_LIMIT, "the items have %d bytes, the limit of an import is %d", total, record.MaxImportBytes)
		return
	}
	n.life.Go(func() {
		if !n.checkImport(c, q, &change) {
			return
		}
		task, err := n.patchTask(q.GetNamespace(), &change)
		if err != nil {
			n.router.Retry(c, err)
			return
		}
		n.submitNamespaceTask(c, q, task.Kind, task.Body, timers...)
	})
}

// checkImport reports whether the items are valid and can form a namespace. If not, it answers
// the call.
func (n *Service) checkImport(c *route.Call, q *api.ImportNamespace, change *record.Delta) bool {
	items := namespace.Items{}
	for _, it := range change.Put {
		b, err := n.values.LoadHead(it)
		if err != nil {
			if t := n.finishedTask(q.GetId()); t != nil { // the call is a repeated one
				n.answerTask(c, apiconv.Task(t))
				return false
			}
			c.Fail(api.Code_INVALID, "item %s: its chunks were not sent, or have expired", it.Key)
			return false
		}
		items[it.Key] = b
	}
	if err := namespace.Validate(items); err != nil {
		c.FailWith(values.NamespaceError(q.GetNamespace(), "", err))
		return false
	}
	count := len(items)
	if receipts, has := items[record.ReceiptsItem]; has {
		if r := record.CheckReceipts(receipts); r.Code != record.OK {
			n.refuse(c, r)
			return false
		}
		count--
	}
	if len(items) != len(change.Put) || count == 0 {
		c.Fail(api.Code_INVALID, "an import needs at least one item, and must not contain an item twice")
		return false
	}
	return true
}
