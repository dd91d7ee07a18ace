package service

import (
	"farm/internal/api"
	"farm/internal/chunk/transfer"
	"farm/internal/namespace"
	"farm/replica/apiconv"
	"farm/replica/internal/errs"
	"farm/replica/internal/route"
	"farm/replica/internal/values"
	"farm/scheduler"
	"farm/scheduler/record"
)

// namespaceRequest is a request to remove, restore, fork or import a namespace.
type namespaceRequest interface {
	GetId() string
	GetNamespace() string
}

// submitNamespaceTask submits a task that changes a whole namespace, and answers the call with
// the finished task. The scheduler carries out such tasks without a worker.
func (s *Service) submitNamespaceTask(call *route.Call, req namespaceRequest, kind record.Kind, body []byte, timers ...record.RestoredTimer) {
	cmd := &record.Submit{ID: req.GetId(), Namespace: req.GetNamespace(), Kind: kind, Body: body, Timers: timers}
	s.submitAndWait(call, cmd, func(task *record.Task) { s.answerTask(call, apiconv.Task(task)) })
}

// importItems creates a namespace with the given items. The change fits only a namespace that
// does not exist. Clients send the chunks of large items before the request.
func (s *Service) importItems(call *route.Call, req *api.ImportNamespace) {
	var loop string // ID of a loop that uses the namespace
	s.store.FSM.View(func(state *scheduler.State) {
		// An import must not replace the content of a running loop. A repeated call is not refused:
		// it has its task already, and must get the result of that task.
		if versionOf(state, req.GetNamespace()) > 0 && state.Task(req.GetId()) == nil {
			loop = state.Membership(req.GetNamespace()).Loop
		}
	})
	if loop != "" {
		call.Refuse(record.RefuseReplacement(loop, req.GetNamespace()))
		return
	}
	timers, err := apiconv.RestoredTimers(req.GetTimers())
	if err != nil {
		call.Fail(api.Code_INVALID, "%v", err)
		return
	}
	delta, refusal := importDelta(req)
	if refusal != nil {
		call.FailWith(refusal)
		return
	}
	s.life.Go(func() {
		if !s.checkImport(call, req, delta) {
			return
		}
		cmd, err := s.patchTask(req.GetNamespace(), delta)
		if err != nil {
			s.router.Retry(call, err)
			return
		}
		s.submitNamespaceTask(call, req, cmd.Kind, cmd.Body, timers...)
	})
}

// importDelta returns the change that creates the items of an import and its receipts.
func importDelta(req *api.ImportNamespace) (*record.Delta, *api.Error) {
	delta := &record.Delta{At: onlyAtVersion(0)} // a namespace that does not exist has version 0
	for _, given := range req.GetItems() {
		manifest, err := transfer.DecodeManifest(given.GetParts())
		if err != nil {
			return nil, errs.API(api.Code_INVALID, "item %s: %v", given.GetKey(), err)
		}
		item := record.Item{Key: given.GetKey(), Manifest: manifest}
		if manifest == nil {
			item.Value = given.GetValue()
		}
		if item.Key != record.ReceiptsItem { // the receipts come only from their own field
			delta.Put = append(delta.Put, item)
		}
	}
	receipts, err := transfer.DecodeManifest(req.GetReceipts())
	if err != nil || (receipts != nil && receipts.Size > record.MaxReceiptsBytes) {
		return nil, errs.API(api.Code_INVALID, "the receipts of the import are damaged, or have more than %d bytes", record.MaxReceiptsBytes)
	}
	if receipts != nil {
		delta.Put = append(delta.Put, record.Item{Key: record.ReceiptsItem, Manifest: receipts})
	}
	delta.Sort()
	if total := delta.Total(); total > record.MaxImportBytes {
		return nil, errs.API(api.Code_LIMIT, "the items have %d bytes, the limit of an import is %d", total, record.MaxImportBytes)
	}
	return delta, nil
}

// checkImport reports whether the items are valid and can form a namespace. If not, it answers
// the call.
func (s *Service) checkImport(call *route.Call, req *api.ImportNamespace, delta *record.Delta) bool {
	items := namespace.Items{}
	for _, item := range delta.Put {
		head, err := s.values.LoadHead(item)
		if err != nil {
			if task := s.finishedTask(req.GetId()); task != nil { // the call is a repeated one
				s.answerTask(call, apiconv.Task(task))
				return false
			}
			call.Fail(api.Code_INVALID, "item %s: its chunks were not sent, or have expired", item.Key)
			return false
		}
		items[item.Key] = head
	}
	if err := namespace.Validate(items); err != nil {
		call.FailWith(values.NamespaceError(req.GetNamespace(), "", err))
		return false
	}
	count := len(items) // without the receipts
	if receipts, ok := items[record.ReceiptsItem]; ok {
		if result := record.CheckReceipts(receipts); result.Code != record.OK {
			s.refuse(call, result)
			return false
		}
		count--
	}
	hasDuplicates := len(items) != len(delta.Put)
	if hasDuplicates || count == 0 {
		call.Fail(api.Code_INVALID, "an import needs at least one item, and must not contain an item twice")
		return false
	}
	return true
}
