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

// otherFormError ends a plan whose call has no item in the right form, and carries that form.
type otherFormError struct{ form form.Form }

func (otherFormError) Error() string { return namespace.ErrOtherForm.Error() }

// planPrepared plans a set whose client makes the item.
func (c *change) planPrepared() (*record.Submit, error) {
	prepared := c.req.Prepared
	base, release, err := c.loadPlanBase(0 /* extraBytes */)
	if err != nil {
		return nil, err
	}
	// The base has only the first chunk of the variable, and CheckPrepared reserves its own memory.
	release()
	given := c.givenValue(&base, prepared.Types)
	if prepared.Item == nil { // the first call
		return nil, otherFormError{given.Form(base.items, c.req.Key)}
	}
	manifest, err := transfer.DecodeManifest(prepared.Item)
	switch {
	case err != nil:
		return nil, errs.Final(api.Code_INVALID, "%v", err)
	case manifest.Size > record.MaxValueBytes:
		return nil, errs.Final(api.Code_LIMIT, "the value has %d bytes, the limit is %d", manifest.Size, record.MaxValueBytes)
	}
	given.Prepared = &namespace.Prepared{Form: prepared.Form}
	given.Prepared.Beginning, err = c.service.values.CheckPrepared(manifest)
	// A large JSON text can encode to a small item, which the namespace stores without chunks.
	if err == nil && manifest.Size < chunk.LargeBytes {
		given.Prepared.Beginning, err = c.service.values.LoadItem(record.Item{Manifest: manifest})
		manifest = nil
	}
	if err != nil {
		return nil, c.uploadError(err)
	}
	return c.planGiven(&base, given, manifest)
}

// uploadError returns the error that change.plan reports if the chunks of the new value cannot be
// read or are invalid.
func (c *change) uploadError(err error) error {
	switch {
	case errors.Is(err, values.ErrChanged):
		return c.refusal(fmt.Errorf("the value was not sent, or has expired: %w", err))
	case errors.Is(err, namespace.ErrBadValue):
		return c.refusal(err)
	}
	return err
}
