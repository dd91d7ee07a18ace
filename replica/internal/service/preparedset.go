package service

import (
	"errors"
	"fmt"

	"farm/internal/api"
	"farm/internal/chunk"
	"farm/internal/chunk/transfer"
	"farm/internal/namespace"
	"farm/internal/namespace/form"
	"farm/replica/internal/errs"
	"farm/replica/internal/values"
	"farm/scheduler/record"
)

// A client encodes a large value itself, as the item that the namespace will store. For that it
// needs a description of the variable's type, the form (package form). So its first call has no
// item, and is answered with the form. Its second call names the uploaded chunks. The leader plans
// that set with the first chunk in place of the value, and stores the manifest as it is.

// otherFormError ends a plan whose call has no item in the right form.
type otherFormError struct{ form form.Form }

func (otherFormError) Error() string { return namespace.ErrOtherForm.Error() }

// planPrepared plans a set whose client makes the item.
func (x *change) planPrepared() (*record.Submit, error) {
	p := x.q.Prepared
	now, release, err := x.loadContent(0)
	if err != nil {
		return nil, err
	}
	release() // the content has no more than the first chunk of the variable, and the check reserves memory too
	given := x.given(&now, p.Types)
	if p.Item == nil {
		return nil, otherFormError{given.Form(now.items, x.q.Key)}
	}
	m, err := transfer.DecodeManifest(p.Item)
	switch {
	case err != nil:
		return nil, errs.Final(api.Code_INVALID, "%v", err)
	case m.Size > record.MaxValueBytes:
		return nil, errs.Final(api.Code_LIMIT, "the value has %d bytes, the limit is %d", m.Size, record.MaxValueBytes)
	}
	given.Prepared = &namespace.Prepared{Form: p.Form}
	given.Prepared.Beginning, err = x.n.values.CheckPrepared(m)
	if err == nil && m.Size < chunk.LargeBytes { // JSON can shrink, and a small variable has no chunks
		given.Prepared.Beginning, err = x.n.values.LoadItem(record.Item{Manifest: m})
		m = nil
	}
	if err != nil {
		return nil, x.uploadError(err)
	}
	return x.planGiven(&now, given, m)
}

// uploadError returns the error that change.plan reports if the chunks of the new value cannot be
// read or are invalid.
func (x *change) uploadError(err error) error {
	switch {
	case errors.Is(err, values.ErrChanged):
		return x.refuse(fmt.Errorf("the value was not sent, or has expired: %w", err))
	case errors.Is(err, namespace.ErrBadValue):
		return x.refuse(err)
	}
	return err
}
